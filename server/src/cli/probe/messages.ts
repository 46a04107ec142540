import type { SessionClientOptions } from "@coatcheck/client";

/** The options of every SDK client that the probe makes. */
export type ServiceOptions = Pick<
  SessionClientOptions,
  "target" | "credentials" | "serviceKey" | "clientName"
> & { readonly tenantId: string };

/** The requests to an instance, each with its answer. */
export interface InstanceCalls {
  /** Validates a token until memory answers by itself, then goes on looking into memory. */
  readonly hold: {
    readonly ask: { readonly token: string };
    readonly answer: Held;
  };
  /** Goes on looking until memory knows that the session has ended, at most until then. */
  readonly release: {
    readonly ask: { readonly untilMs: number };
    readonly answer: Sighting;
  };
}

/** A session that memory answers for. */
export interface Held {
  /** The staleness bound L as the authority told it to this instance, in ms. */
  readonly boundMs: number;
}

/** The last acceptance of a token from memory. Instants are the machine's. */
export interface Sighting {
  /** The instant before the last look that found the token accepted. */
  readonly acceptedAtMs: number;
  /**
   * The state of memory at the last look: it knows that the session has ended, it still accepts
   * the token, or it has no answer and would ask the authority.
   */
  readonly memory: "knows" | "accepts" | "silent";
}

/** A request on its way to an instance. */
export type CallMessage = {
  readonly [Name in keyof InstanceCalls]: {
    readonly id: number;
    readonly name: Name;
    readonly ask: InstanceCalls[Name]["ask"];
  };
}[keyof InstanceCalls];

/** The first message to an instance. */
export interface OpenMessage {
  readonly name: "open";
  readonly options: ServiceOptions;
}

/** The answer to the request with the same id, or the reason for which there is none. */
export interface AnswerMessage {
  readonly id: number;
  readonly answer?: unknown;
  readonly why?: string;
}
