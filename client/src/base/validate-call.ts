import type { SessionAuthorityError } from "./errors.js";
import type { Revision } from "./revision.js";
import type { ValidationReply } from "./session.js";

/** A session named by its id and token family: a name that no PERIODIC rotation takes away. */
export interface FollowedSession {
  readonly sessionId: string;
  readonly tokenFamily: Revision;
}

/** A question about one token, or about a followed session. */
export interface ValidateCall {
  /** Empty where `anyTenant` is given: the tenants to look among, or none for all. */
  readonly tenantId: string;
  readonly anyTenant?: readonly string[] | undefined;
  /** Empty where `followed` is given. */
  readonly token: string;
  readonly followed?: FollowedSession | undefined;
  /** True if a VALID answer counts as a use. */
  readonly touch: boolean;
  readonly minRevision: Revision | undefined;
}

/** The answer to each question of a batch, or its own failure, in the order of the questions. */
export type BatchReply = readonly (ValidationReply | SessionAuthorityError)[];
