import type { Freshness, Revision } from "@coatcheck/client";

import type { TransportCounts, Operation, TokenRef } from "../history.ts";

export interface ServiceOptions {
  readonly name: string;
  readonly target: string;
  readonly watchTarget: string;
  readonly seed: number;
  /** The folder of the run, for its history. */
  readonly folder: string;
}

export interface ListenerOptions {
  readonly name: string;
  readonly targets: readonly string[];
  readonly folder: string;
}

/** A new token, which is sent to the other services. */
export interface IssuedToken {
  readonly ticket: TokenRef;
  readonly token: string;
  /** It is never renewed, so every later validation replays an old one. */
  readonly signedSession?: string | undefined;
}

/** An acknowledged revocation. */
export interface RevokedToken {
  readonly sessionId: string;
  readonly revision: Revision;
  readonly revokedMs: number;
}

/** A message that the harness relays from one service to the others. */
export type Broadcast =
  | { readonly kind: "issued"; readonly issued: IssuedToken }
  | { readonly kind: "revoked"; readonly revoked: RevokedToken };

export type ServiceMessage = Broadcast | ({ readonly kind: "report" } & Report);

/** The state of a service, and the kinds of calls that succeeded since its last report. */
export interface Report {
  readonly state: Freshness;
  readonly isStreaming: boolean;
  readonly succeeded: readonly Success[];
  readonly wallMs: number;
  readonly transportCounts: TransportCounts;
}

export type Success = Operation | "validate";

/** A message from the harness to a service or the listener. */
export type Command = Broadcast | { readonly kind: "issue-exempt" | "stop" };
