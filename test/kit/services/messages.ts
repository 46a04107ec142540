import type { Freshness, Validation } from "@coatcheck/client";

/** The questions of the parent process to a service, and the answers. */
export interface ServiceCalls {
  /** Validates each token once, some at a time. */
  validateAll: {
    readonly ask: { readonly tokens: readonly string[]; readonly rounds: number };
    readonly answer: {
      readonly validations: number;
      readonly fromCache: number;
      readonly seconds: number;
    };
  };
  /** Validates one token. */
  validate: { readonly ask: { readonly token: string }; readonly answer: ValidationSummary };
  /** Reports the moment the session is gone from this service's cache. */
  reportDrop: {
    readonly ask: { readonly sessionId: string; readonly token: string };
    readonly answer: Instant;
  };
  /** Resolves once the SDK is in one of these states. */
  awaitState: {
    readonly ask: { readonly state: Freshness; readonly streaming?: boolean };
    readonly answer: Instant;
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

/** The name of a call. */
export type CallName = keyof ServiceCalls;

/** One call on its way to a service. */
export interface CallMessage<Name extends CallName = CallName> {
  readonly id: number;
  readonly name: Name;
  readonly ask: ServiceCalls[Name]["ask"];
}

/** The reply of a service: the answer, or the reason for none. */
export interface AnswerMessage {
  readonly id: number;
  readonly answer?: unknown;
  readonly problem?: string;
}
