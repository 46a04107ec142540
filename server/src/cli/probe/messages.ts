import type { SessionClientOptions } from "@coatcheck/client";

/** The options of every SDK client that the probe makes. */
export type ServiceOptions = Pick<
  SessionClientOptions,
  "target" | "credentials" | "serviceKey" | "serviceKeyFile" | "clientName"
> & { readonly tenantId: string };

/** The requests that an SDK process accepts, with their responses. */
export interface SdkProcessCalls {
  /** Validates a token until it is cached, and then starts polling the cache. */
  readonly hold: {
    readonly ask: { readonly token: string };
    readonly answer: HoldResponse;
  };
  /** Keeps polling until the cache reports the session as invalid, or until `untilMs`. */
  readonly release: {
    readonly ask: { readonly untilMs: number };
    readonly answer: PollResult;
  };
}

/** The response to `hold`, sent once the session is cached. */
export interface HoldResponse {
  /** The staleness bound L that the authority granted to this SDK client, in ms. */
  readonly boundMs: number;
}

/** When the cache last accepted a token. Times come from `machineNowMs`. */
export interface PollResult {
  /** The time just before the last poll in which the cache accepted the token. */
  readonly acceptedAtMs: number;
  /**
   * The result of the last poll: the session is invalid (`knows`), it is still valid (`accepts`),
   * or the cache has no usable entry (`silent`).
   */
  readonly memory: "knows" | "accepts" | "silent";
}

/** A request to an SDK process. */
export type RequestMessage = {
  readonly [Name in keyof SdkProcessCalls]: {
    readonly id: number;
    readonly name: Name;
    readonly ask: SdkProcessCalls[Name]["ask"];
  };
}[keyof SdkProcessCalls];

/** The first message to an SDK process, with the options for its client. */
export interface OpenMessage {
  readonly name: "open";
  readonly options: ServiceOptions;
}

/** The response to the request with the same id, or the reason why that request failed. */
export interface ResponseMessage {
  readonly id: number;
  readonly answer?: unknown;
  readonly why?: string;
}
