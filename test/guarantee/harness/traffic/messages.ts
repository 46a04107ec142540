import type { Freshness, Revision } from "@coatcheck/client";

import type { Carried, Operation, Ticket } from "../history.js";

/** The arguments of a service process. */
export interface ServiceOptions {
  readonly name: string;
  readonly target: string;
  readonly watchTarget: string;
  readonly seed: number;
  /** The folder of the run, for its history. */
  readonly folder: string;
}

/** The arguments of a listener process. */
export interface ListenerOptions {
  readonly name: string;
  readonly targets: readonly string[];
  readonly folder: string;
}

/** A ticket with its token, on its way to the other services. */
export interface Issued {
  readonly ticket: Ticket;
  readonly token: string;
}

/** The place of a revocation in the log, once it was answered. */
export interface Revoked {
  readonly ticket: string;
  readonly revision: Revision;
  readonly revokedMs: number;
}

/** The news that one service has for the others. */
export type Shared =
  | { readonly kind: "issued"; readonly issued: Issued }
  | { readonly kind: "revoked"; readonly revoked: Revoked };

/** News of a service for the harness. */
export type ServiceNews = Shared | ({ readonly kind: "report" } & Report);

/** The state of a service, and the kinds of calls that succeeded since its last report. */
export interface Report {
  readonly state: Freshness;
  readonly isStreaming: boolean;
  readonly succeeded: readonly Success[];
  /** The time of its wall clock. */
  readonly wallMs: number;
  readonly carried: Carried;
}

/** A call that succeeded. */
export type Success = Operation | "validate";

/** An order of the harness to a service or a listener. */
export type Order = Shared | { readonly kind: "stop" };
