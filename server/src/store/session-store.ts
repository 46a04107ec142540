import type { EraseResult, SweepResult } from "./commands/cleanup.ts";
import type { Precondition } from "./commands/common.ts";
import type { CreateCommand, CreateResult } from "./commands/create-session.ts";
import type {
  ImportMappingCommand,
  ProviderIndexCommand,
  ProviderIndexResult,
} from "./commands/external-ids.ts";
import type { MoveMarks, MoveMarksQuery, RegisterMigrationCommand } from "./commands/move-marks.ts";
import type {
  FindQuery,
  FindStep,
  LabelQuery,
  ListPage,
  ListQuery,
  SubjectScanQuery,
  SubjectScanStep,
} from "./commands/read-sessions.ts";
import type {
  RevokeCommand,
  RevokeDeviceCommand,
  RevokeDeviceResult,
  RevokeResult,
  RevokeScopeCommand,
  RevokeScopeResult,
} from "./commands/revoke-sessions.ts";
import type {
  ReplaceCommand,
  ReplaceResult,
  RotateCommand,
  RotateResult,
} from "./commands/rotate-session.ts";
import type { HeldRecord, ReadOptions, SessionRecord } from "./commands/session-record.ts";
import type { SessionTouch, TouchResult } from "./commands/touch-sessions.ts";
import type {
  AnnounceCommand,
  AnnounceResult,
  RewriteCommand,
  RewriteResult,
  UpdateCommand,
  UpdateResult,
} from "./commands/update-session.ts";
import type { ValidateCommand, ValidateReply } from "./commands/validate-session.ts";

/**
 * The storage interface for sessions.
 *
 * Each method is one atomic step in one partition, so a reader sees all of its effects or none.
 * Methods that handle many sessions take several such steps. Calls in the same event loop turn may
 * be batched, which does not affect their results.
 *
 * An unknown, expired or revoked session is a normal result, and a promise rejects only with an
 * error from `store-error.ts`. If `StoreUnavailableError.applied` is `"unknown"`, the change may or
 * may not have happened, and a retry with the same `request` is safe and returns the outcome.
 *
 * The store has its own time, which never moves backwards. A session is *live* if it exists, has
 * not ended, is not covered by a cutoff, and has reached neither deadline. Mutations require a live
 * session, except that `revoke` accepts any unrevoked record and `rewrite` any record.
 *
 * `commands/` defines the arguments and results of each operation. `test/store/contract/` tests
 * this contract against every implementation.
 */
export interface SessionStore {
  /**
   * Creates a session. The same step removes ended sessions from the subject's index and enforces
   * its session limit. If many sessions must be evicted, that takes extra steps first, which stop
   * once `isAwaited` returns false.
   */
  create(command: CreateCommand, isAwaited?: () => boolean): Promise<CreateResult>;
  /** Validates one token, and records activity if it is valid and `touch` is set. */
  validate(command: ValidateCommand): Promise<ValidateReply>;
  /**
   * Records activity for sessions of one partition, and returns their outcomes in order. If
   * `tenantIds` or a touch names a tenant, a session of another tenant is reported as not found.
   * Like `list`, it works in several short steps, so that it does not block other calls.
   */
  touch(
    partition: number,
    touches: readonly SessionTouch[],
    tenantIds?: readonly string[],
  ): Promise<readonly TouchResult[]>;
  /**
   * Reads a live or ended session without changing it. Returns undefined if it does not exist or
   * does not meet the precondition.
   */
  read(
    sessionId: string,
    precondition?: Precondition,
    options?: ReadOptions,
  ): Promise<SessionRecord | undefined>;
  /**
   * Returns a session's data without a read, if this instance has seen it recently. It checks no
   * precondition and may be outdated, so use it only for an `update` that names its `basis`. A store
   * whose reads cost nothing holds no records.
   */
  held?(sessionId: string): HeldRecord | undefined;
  /** True if the partition has an unexpired `IdempotentRequest` with this key. Writes nothing. */
  hasRequest(partition: number, key: string): Promise<boolean>;
  /**
   * Reads, creates or extends an import mapping. Returns its session id, an empty string if it is
   * void, or undefined if it does not exist. A mapping's value never changes until it expires.
   */
  upsertImportMapping(command: ImportMappingCommand): Promise<string | undefined>;
  /** Starts or extends the time in which one partition marks tenants' revocations and subject updates. */
  registerMigration(command: RegisterMigrationCommand): Promise<void>;
  /** Reads the marks that cover a session which is still in an old store. */
  readMoveMarks(query: MoveMarksQuery): Promise<MoveMarks>;
  /** Runs one step on the index of the sessions that an OpenID Connect logout ends. */
  indexProvider(command: ProviderIndexCommand): Promise<ProviderIndexResult>;
  /** Reads one page of a subject's live sessions, oldest first. */
  list(query: ListQuery): Promise<ListPage>;
  /** Reads one page of a partition's live and ended sessions that have a label, oldest first. */
  listLabeled(query: LabelQuery): Promise<ListPage>;
  /**
   * Runs one step of a search through all sessions of a partition. A session that matches
   * throughout the search is always found, unless it ends meanwhile. After a failover or restore,
   * it may be returned more than once.
   */
  find(query: FindQuery): Promise<FindStep>;
  /**
   * Runs one step of a scan for a subject's live and ended sessions. It misses no
   * session that exists throughout the scan, and may return one twice.
   */
  scanSubject(query: SubjectScanQuery): Promise<SubjectScanStep>;
  /** Deletes the record of an ended session, and any copy that is waiting to be archived. */
  erase(sessionId: string): Promise<EraseResult>;
  /** Replaces the data or idle timeout of a live session, if its version is the expected one. */
  update(command: UpdateCommand): Promise<UpdateResult>;
  /** Appends the event that precedes a change of a subject's sessions, or records its completion. */
  announceChange(command: AnnounceCommand): Promise<AnnounceResult>;
  /**
   * Replaces only the stored bytes of a session's data and earlier versions, even if the session
   * has ended.
   */
  rewrite(command: RewriteCommand): Promise<RewriteResult>;
  /** Replaces a session's token, or returns the result of the rotation that already replaced it. */
  rotate(command: RotateCommand): Promise<RotateResult>;
  /**
   * Ends a live or expired session because the session `successorId` replaces it. A session can be
   * replaced only once.
   */
  replace(command: ReplaceCommand): Promise<ReplaceResult>;
  revoke(command: RevokeCommand): Promise<RevokeResult>;
  /** Revokes a group of sessions in one partition with a cutoff, in constant time. */
  revokeScope(command: RevokeScopeCommand): Promise<RevokeScopeResult>;
  /** Revokes one bounded batch of a subject's sessions on one device. */
  revokeDevice(command: RevokeDeviceCommand): Promise<RevokeDeviceResult>;
  /**
   * Runs one step of the sweep that marks the sessions covered by a cutoff as revoked, so that they
   * no longer count as live. The partition then skips further steps for `pauseMs`, except those run
   * by a creation at its tenant's session limit.
   */
  sweep(partition: number, pauseMs: number): Promise<SweepResult>;
  /**
   * Deletes session records and audit entries whose retention has ended, at most `limit` of each.
   * Returns the larger of the two numbers that it processed.
   */
  reap(partition: number, limit: number): Promise<number>;
}
