import type { Freshness, Validation } from "@coatcheck/client";

/** The IPC calls from the parent process to a service. */
export interface ServiceCalls {
  /** Validates each token once per round, with limited concurrency. */
  validateAll: {
    readonly request: { readonly tokens: readonly string[]; readonly rounds: number };
    readonly result: {
      readonly validations: number;
      readonly fromCache: number;
      readonly seconds: number;
    };
  };
  validate: { readonly request: { readonly token: string }; readonly result: ValidationSummary };
  /** Resolves once the service's cache stops accepting the session. */
  reportDrop: {
    readonly request: { readonly sessionId: string; readonly token: string };
    readonly result: Instant;
  };
  /** Resolves once the SDK is in this state. */
  awaitState: {
    readonly request: { readonly state: Freshness; readonly streaming?: boolean };
    readonly result: Instant;
  };
}

/** An instant of the machine's monotonic clock. */
interface Instant {
  readonly atMs: number;
}

/** The outcome of a validation, without the session. */
export interface ValidationSummary {
  readonly kind: Validation["kind"];
  readonly source: string;
  readonly outcome: string;
}

export type CallName = keyof ServiceCalls;

export interface CallMessage<Name extends CallName = CallName> {
  readonly id: number;
  readonly name: Name;
  readonly request: ServiceCalls[Name]["request"];
}

export interface ReplyMessage {
  readonly id: number;
  readonly result?: unknown;
  readonly error?: string;
}
