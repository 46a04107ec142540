import type { ValidateReply } from "./validate-session.ts";

/** A touch: a client's report that it validated a session from its cache. */
export interface SessionTouch {
  readonly sessionId: string;
  /**
   * The tenant that the session must belong to. If undefined, any tenant that the caller may access
   * is accepted.
   */
  readonly tenantId?: string | undefined;
  readonly tokenDigest: string;
  readonly idleForMs: number;
}

export type TouchResult = Pick<ValidateReply, "outcome" | "touchDueInMs">;
