import type { ValidationOutcome } from "../session/outcome.js";
import type { CreateCommand, CreateResult } from "./commands/create-session.js";
import type { FindQuery, FindStep } from "./commands/find-sessions.js";
import type { ImportMappingCommand } from "./commands/keep-ticket.js";
import type { ListPage, ListQuery } from "./commands/list-sessions.js";
import type { Precondition } from "./commands/precondition.js";
import type { ReplaceCommand, ReplaceResult } from "./commands/replace-session.js";
import type { RevokeDeviceCommand, RevokeDeviceResult } from "./commands/revoke-device.js";
import type { RevokeScopeCommand, RevokeScopeResult } from "./commands/revoke-scope.js";
import type { RevokeCommand, RevokeResult } from "./commands/revoke-session.js";
import type { RewriteCommand, RewriteResult } from "./commands/rewrite-session.js";
import type { RotateCommand, RotateResult } from "./commands/rotate-session.js";
import type { ReadOptions, SessionRecord } from "./commands/session-record.js";
import type { SettleResult } from "./commands/settle-sessions.js";
import type { SessionUse } from "./commands/touch-sessions.js";
import type { UpdateCommand, UpdateResult } from "./commands/update-session.js";
import type { ValidateCommand, ValidateReply } from "./commands/validate-session.js";

/**
 * Durable session state.
 *
 * Every method is one atomic step in one partition, but those about many sessions, which
 * take some: a reader sees all of a step's effects or none of them. An unknown, expired or revoked session is an
 * answer. A promise rejects only with an error of `store-error.ts`; with
 * `StoreUnavailableError.applied === "unknown"` the effect may or may not have
 * happened, and a repeat with the same `request` settles it.
 *
 * Time is the store's own and never goes back. `live(s)` = exists, not ended,
 * issued at or after every cutoff that covers it, and before both deadlines.
 * Every mutation requires it, except that `revoke` takes any unrevoked record.
 *
 * `commands/` has the arguments and results of each operation, and
 * `test/contract/` states this contract as tests; every implementation runs them.
 */
export interface SessionStore {
  /**
   * Creates a session; prunes and applies the subject's limit in the same step. Where many
   * sessions have to go, steps before it end them; none follows once `isAwaited` is false.
   */
  create(command: CreateCommand, isAwaited?: () => boolean): Promise<CreateResult>;
  /**
   * Answers one token and, for a VALID one in touch mode, records the use. Calls in one turn of the
   * event loop may share a step; each is answered as if it were alone.
   */
  validate(command: ValidateCommand): Promise<ValidateReply>;
  /**
   * Records uses of sessions of one partition; outcomes in order. Where tenants are
   * given, here or in a use, a session of another one is not found. It takes as many
   * steps as it has to, and so does `list`: others wait for neither.
   */
  touch(
    partition: number,
    uses: readonly SessionUse[],
    tenantIds?: readonly string[],
  ): Promise<readonly ValidationOutcome[]>;
  /**
   * Reads the record, live or ended; undefined where there is none, or it does not meet the
   * precondition. Writes nothing.
   */
  read(
    sessionId: string,
    precondition?: Precondition,
    options?: ReadOptions,
  ): Promise<SessionRecord | undefined>;
  /** True if the partition has an unexpired `RequestRecord` with this key. Writes nothing. */
  hasRequest(partition: number, key: string): Promise<boolean>;
  /**
   * Returns what an import mapping holds after the command: a session id, the empty text where it
   * is void, undefined where there is no mapping. It holds what it was given first, for as long as
   * it is kept.
   */
  keepTicket(command: ImportMappingCommand): Promise<string | undefined>;
  /** Reads one page of a subject's live sessions, oldest first. */
  list(query: ListQuery): Promise<ListPage>;
  /**
   * Takes a step of a search through all sessions of a partition. One that matches from the first
   * step to the last is found, and where the store's history changes meanwhile more than once.
   */
  find(query: FindQuery): Promise<FindStep>;
  /** Replaces the facts of a live session under a version check. */
  update(command: UpdateCommand): Promise<UpdateResult>;
  /** Replaces the bytes of facts and history, of an ended session too, and nothing else. */
  rewrite(command: RewriteCommand): Promise<RewriteResult>;
  /** Installs a successor token, or hands out the one that was installed. */
  rotate(command: RotateCommand): Promise<RotateResult>;
  /** Ends a live session because `successorId` took over, once. */
  replace(command: ReplaceCommand): Promise<ReplaceResult>;
  /** Ends one session. */
  revoke(command: RevokeCommand): Promise<RevokeResult>;
  /** Ends many sessions of one partition by a cutoff, in O(1). */
  revokeScope(command: RevokeScopeCommand): Promise<RevokeScopeResult>;
  /** Ends one bounded batch of a subject's sessions on one device. */
  revokeDevice(command: RevokeDeviceCommand): Promise<RevokeDeviceResult>;
  /**
   * Takes a step in writing the ends of sessions that a cutoff ended, which makes them count no
   * more. No caller takes the next step of the partition for `pauseMs`; a creation at the cap of
   * its tenant does.
   */
  settle(partition: number, pauseMs: number): Promise<SettleResult>;
  /**
   * Deletes records whose retention is over, and entries of the audit trail, at most `limit` of
   * each; returns how many it looked at of what was more.
   */
  reap(partition: number, limit: number): Promise<number>;
}
