import type { Span } from "@opentelemetry/api";

import type { SessionAuthorityError } from "../base/errors.ts";
import type { GapReason, SyncReply, WatchMessage } from "../base/event.ts";
import type { Revision } from "../base/revision.ts";
import type {
  AttributeVersion,
  BindingField,
  Device,
  ImportOutcome,
  InitiatingEntity,
  Propagation,
  ProviderLogin,
  RevocationReason,
  RotationTrigger,
  Session,
  SessionEnd,
  ValidationOutcome,
  ValidationReply,
} from "../base/session.ts";
import type { Token } from "../base/token.ts";

/** The deadline of a call, and the signal that may end it sooner. */
export interface CallOptions {
  /** The time from now until the call fails with `timeout`, in ms, retries included. */
  readonly deadlineMs: number;
  readonly signal?: AbortSignal | undefined;
  /** The parent spans of a call that is shared or sent later. Defaults to the active span. */
  readonly parents?: readonly Span[] | undefined;
}

/** A touch: activity on a session that was validated from the cache. */
export interface SessionUse {
  /** The tenant that the session must belong to. */
  readonly tenantId: string;
  readonly sessionId: string;
  /** SHA-256 of the token, lower-case hex. */
  readonly digest: string;
  /** The time since the activity, in ms. */
  readonly idleForMs: number;
}

/** The outcomes of `touch`, and when each session's next touch is due. */
type TouchReply = readonly ValidationOutcome[] & {
  readonly touchDueInMs?: readonly number[] | undefined;
};

/** The binding mismatches that the SDK detected locally for one session. */
export interface FoundRefusal {
  readonly sessionId: string;
  readonly outcome: "binding-mismatch";
  readonly count: number;
  /** The enforced fields of the binding that differed. */
  readonly bindingFields: readonly BindingField[];
}

/** The outcomes of routine local rejections, which are reported only as counts. */
export type RoutineRefusal = Exclude<ValidationOutcome, "valid" | "binding-mismatch">;

/** A report of the validations that the SDK rejected locally. */
export interface ReportCall {
  readonly tenantId: string;
  /** The binding mismatches of at most 64 sessions. */
  readonly refusals: readonly FoundRefusal[];
  /** The number of binding mismatches of sessions that did not fit in `refusals`. */
  readonly omitted: number;
  /** The number of routine refusals of each outcome. */
  readonly counts: ReadonlyMap<RoutineRefusal, number>;
}

/** Limits that shorten a new session's lifetime. An undefined limit leaves the policy's value. */
export interface LifetimeCall {
  readonly idleTimeoutMs: number | undefined;
  readonly absoluteTimeoutMs: number | undefined;
  readonly notAfterMs: number | undefined;
  readonly maxIdleTimeoutMs?: number | undefined;
}

/** The data of a new session. */
export interface SessionDataCall {
  readonly attributes: ReadonlyMap<string, string>;
  readonly privateAttributes: ReadonlyMap<string, string>;
  readonly provider?: ProviderLogin | undefined;
  readonly label?: string | undefined;
  readonly loginMarker?: string | undefined;
  readonly loginStart?: LoginStartCall | undefined;
}

interface LoginStartCall {
  readonly position: readonly Revision[];
  readonly ageMs: number;
  readonly ownCalls?: readonly Revision[];
}

/** The session that a new one continues. */
interface PredecessorCall {
  readonly token: string;
  readonly baseVersion?: number | undefined;
  readonly continuesLogin?: boolean | undefined;
  readonly replacedAt?: Revision | undefined;
  readonly ownRevocations?: readonly Revision[] | undefined;
  readonly keepsDeadline?: boolean | undefined;
}

/** A session to create. */
export interface CreateCall extends LifetimeCall, SessionDataCall {
  readonly tenantId: string;
  readonly subject: string;
  readonly policy: string;
  readonly clientId: string;
  readonly device: Device;
  readonly origin: string;
  readonly aal: number;
  readonly amr: readonly string[];
  readonly authenticatedAtMs: number | undefined;
  readonly actor: string;
  readonly requestId: string;
  readonly retrySecret: Buffer;
  readonly predecessor?: PredecessorCall | undefined;
}

/** The reply to a creation. */
export interface CreateReply {
  readonly session: Session;
  readonly token: string;
  /** Empty if the policy does not allow recovery. */
  readonly recoveryToken: string;
  /** The sessions that were ended to keep the subject within its limit. */
  readonly evicted: readonly string[];
  readonly revision: Revision | undefined;
}

/** The owner that a session must have. Any other session is treated as not found. */
interface OwnerCall {
  readonly tenantId: string;
  /** An empty string requires an anonymous session, and undefined accepts any subject. */
  readonly subject: string | undefined;
}

/** A session to read. */
export interface GetCall extends OwnerCall {
  readonly sessionId: string;
  readonly keys?: readonly string[] | undefined;
  readonly prefix?: string | undefined;
}

/** A request for a page of a subject's live sessions. */
interface ListCall {
  readonly tenantId: string;
  readonly subject: string;
  /** The device to filter by, or an empty string for all devices. */
  readonly deviceId: string;
  readonly pageSize: number;
  readonly pageToken: string;
}

/** A page of live sessions, oldest first. */
export interface ListReply {
  readonly sessions: readonly Session[];
  /** Empty on the last page. */
  readonly nextPageToken: string;
}

/** A request for the sessions that have a label. */
interface LookupCall {
  readonly tenantId: string;
  readonly clientId: string;
  readonly label: string;
}

/** The sessions that have a label, live ones first. */
export interface LookupReply {
  readonly sessions: readonly Session[];
  readonly wasImported: boolean;
  readonly isTruncated: boolean;
}

/** A change of a session's attributes or idle timeout. */
export interface UpdateCall extends OwnerCall, Pick<ValidateCall, "headerAudiences"> {
  readonly sessionId: string;
  readonly set: ReadonlyMap<string, string>;
  readonly remove: readonly string[];
  readonly setPrivate: ReadonlyMap<string, string>;
  readonly removePrivate: readonly string[];
  readonly idleTimeoutMs?: number | undefined;
  readonly expectedVersion: number | undefined;
  readonly baseVersion?: number | undefined;
  readonly invalidateCaches: boolean | "any-change" | undefined;
  readonly requestId: string;
  /** The digest of the session's cached token, in hex. It requests the response's `validation`. */
  readonly tokenDigest?: string | undefined;
  /** The token with that digest, which the authority needs for `headerAudiences`. */
  readonly token?: string | undefined;
}

/** The changed session. */
export interface UpdateReply {
  /** The idle timeout now in effect, if the call had one. */
  readonly idleTimeoutMs?: number | undefined;
  readonly session: Session;
  readonly revision: Revision | undefined;
  /** The result of validating `tokenDigest` together with the update, if the authority did. */
  readonly validation?: ValidateReply | undefined;
}

/** A change of the attributes of all of a subject's sessions. */
export interface UpdateSubjectCall extends Pick<
  UpdateCall,
  "tenantId" | "set" | "remove" | "requestId"
> {
  readonly subject: string;
  readonly propagation: Propagation;
}

/** The number of changed sessions, and how far the change has spread. */
export interface UpdateSubjectReply extends Omit<RevokeSubjectReply, "revokedCountEstimate"> {
  readonly updatedCount: number;
}

/** A token to replace, and the reason. */
export interface RotateCall extends LifetimeCall, SessionDataCall {
  /** The tenant that the session must belong to. */
  readonly tenantId: string;
  readonly token: string;
  readonly trigger: RotationTrigger;
  /**
   * The subject to log an anonymous session in as, or an empty string to leave the subject
   * unchanged.
   */
  readonly bindSubject: string;
  /**
   * The new session's policy if `bindSubject` is set. If empty, the anonymous session's policy
   * chooses it.
   */
  readonly policy: string;
  readonly device: Device | undefined;
  readonly removeAttributes: readonly string[];
  readonly aal: number;
  readonly amr: readonly string[];
  readonly authenticatedAtMs: number | undefined;
  readonly requestId: string;
}

/** The response to a rotation: the new token, or the outcome that prevented it. */
export interface RotateReply {
  readonly outcome: ValidationOutcome;
  readonly session: Session | undefined;
  readonly token: string;
  readonly recoveryToken: string;
  readonly previousValidForMs: number;
  readonly revision: Revision | undefined;
  /** The revision at which the replaced anonymous session ended. */
  readonly replacedRevision: Revision | undefined;
  readonly ended: SessionEnd | undefined;
}

/** A session to recover. */
export interface RecoverCall {
  /** The tenant that the session must belong to. */
  readonly tenantId: string;
  readonly recoveryToken: string;
  readonly requestId: string;
  readonly restoreVersion?: number | undefined;
}

/** The response to a recovery: the new session, or the outcome that prevented it. */
export interface RecoverReply extends Omit<CreateReply, "session"> {
  readonly outcome: ValidationOutcome;
  readonly session: Session | undefined;
  readonly ended: SessionEnd | undefined;
  readonly restoredVersion?: number | undefined;
}

/** A request that names a session by its id in the store it was imported from. */
export interface ForeignCall {
  readonly tenantId: string;
  readonly foreignId: string;
  readonly requestId: string;
  /** Only for an exchange: if true, a late exchange must not revoke the session. */
  readonly harmlessIfLate?: boolean;
}

/** How an import is checked against the revocations since its tenant was registered (P-172). */
export interface MoveCall {
  /** The `marksDigest` of a refusal after which the user has logged in, or empty. */
  readonly marksDigest: string;
  /** If true, the import only returns the refusal that it would get. */
  readonly isDryRun?: boolean;
}

export interface ImportCall extends CreateCall, Pick<ForeignCall, "foreignId"> {
  readonly move: MoveCall | undefined;
}

export interface MoveRefusal {
  /** Identifies the revocations and updates that cover the session. */
  readonly marksDigest: string;
  /** True if the authority could not store one of the tenant's marks. */
  readonly overLimit: boolean;
}

export interface ImportReply {
  readonly outcome: ImportOutcome;
  readonly refusal: MoveRefusal | undefined;
}

/** A response with the id of the imported session; undefined if the old id is unknown. */
type ForeignReply<Reply> = (Reply & { readonly sessionId: string }) | undefined;

/** The fields that all revocation requests share. */
export interface RevocationWords {
  readonly reason: RevocationReason;
  readonly initiatingEntity: InitiatingEntity;
  readonly reasonAdmin: string;
  readonly reasonUser: string;
  readonly propagation: Propagation;
  readonly requestId: string;
}

/** A session to end. */
export interface RevokeCall extends RevocationWords, OwnerCall {
  readonly target:
    | { readonly kind: "session-id"; readonly sessionId: string }
    | { readonly kind: "token"; readonly token: string };
  /** A session that the caller has itself just ended, whose successor must stay. */
  readonly ownPredecessorId?: string | undefined;
}

/** The reply to a revocation. */
export interface RevokeReply {
  readonly found: boolean;
  readonly alreadyRevoked: boolean;
  readonly revision: Revision | undefined;
  /** How far the revocation was confirmed to have spread. */
  readonly achieved: Propagation;
  /** The time after which no cache can accept the session, in ms. */
  readonly effectiveWithinMs: number;
  /**
   * If the named session had been recovered or continued: the id of its successor, which was revoked instead.
   */
  readonly recoveredAs?: string | undefined;
}

/** A subject's sessions to end. */
export interface RevokeSubjectCall extends RevocationWords {
  readonly tenantId: string;
  readonly subject: string;
  readonly scope:
    | { readonly kind: "all" }
    | { readonly kind: "except"; readonly sessionId: string }
    | { readonly kind: "device"; readonly deviceId: string };
}

/** The reply to the revocation of a subject's sessions. */
export interface RevokeSubjectReply {
  readonly revokedCountEstimate: number;
  readonly revision: Revision | undefined;
  readonly achieved: Propagation;
  readonly effectiveWithinMs: number;
}

/** A logout at an OpenID Connect provider. */
export interface RevokeProviderCall extends Omit<RevocationWords, "propagation" | "requestId"> {
  readonly tenantId: string;
  readonly logout: ProviderLogin;
}

/** A session that a provider's logout matched, and the revision of its revocation. */
export interface RevokedSession {
  readonly sessionId: string;
  readonly revision: Revision | undefined;
}

/** The sessions of a tenant to end, or to count. */
export interface RevokeTenantCall extends RevocationWords {
  readonly tenantId: string;
  /** The client id to filter by, or an empty string for all sessions. */
  readonly clientId: string;
  readonly createdBeforeMs: number | undefined;
  readonly dryRun: boolean;
}

/** The reply to the revocation of a tenant's sessions. */
export interface RevokeTenantReply {
  readonly matchedEstimate: number;
  /** True if a dry run estimated the count from a sample. */
  readonly sampled: boolean;
  /** The revision of the cutoff in each partition. */
  readonly revisions: readonly Revision[];
  readonly achieved: Propagation;
  readonly effectiveWithinMs: number;
}

/**
 * A request to follow the revocation log: the client's identity and the position to resume from.
 */
export interface WatchCall {
  readonly position: readonly Revision[];
  readonly tenantIds: readonly string[];
  /** The deployment the position comes from; empty without a position. */
  readonly deploymentId: string;
  readonly clientName: string;
  readonly instanceId: string;
  readonly sdkVersion: string;
  /** True if the client also sends Syncs, and so needs few progress messages on a stream. */
  readonly sparseProgress?: boolean;
}

/** A request for all events after a log position. */
export interface SyncCall extends WatchCall {
  /** True if any caller has passed `maxStaleOnErrorMs`. */
  readonly staleAllowed: boolean;
  /** The number of stale results that were returned since the previous Sync. */
  readonly staleAccepts: number;
  /** True for a routine renewal, which may wait briefly to share a read of the log with others. */
  readonly mayWait?: boolean;
  /** The id of the client's keys for signed sessions, or an empty string if it has none. */
  readonly signedSessionKeysId?: string;
  /** Asks for the events before these floors, and before the head if a partition has no position. */
  readonly lookBack?: readonly Revision[] | undefined;
}

/** A request for the expiries after the cursors. */
export interface ExpiriesCall {
  /** The last cursor of each partition. With an empty one, a partition starts from now. */
  readonly cursors: readonly string[];
  readonly tenantIds: readonly string[];
}

/** The next expiries of one partition, as in the gRPC message of the same name. */
export interface ExpiryPage {
  readonly partition: number;
  readonly gap: GapReason | undefined;
  readonly startCursor: string;
  readonly expiries: readonly {
    readonly sessionId: string;
    readonly tenantId: string;
    readonly idle: boolean;
    readonly recordedAtMs: number | undefined;
    readonly cursor: string;
  }[];
  readonly endCursor: string;
  readonly more: boolean;
}

/** The callbacks of a watch stream. None is called after `onEnd`. */
export interface WatchListener {
  onMessage(message: WatchMessage): void;
  /** Called once, however the stream ended; the error says why. */
  onEnd(error: SessionAuthorityError): void;
}

/** An open stream. */
export interface WatchStream {
  /** Cancels the stream. No callback is called afterwards, not even `onEnd`. */
  cancel(): void;
  /** Makes later streams use a new connection, because this one may be dead. */
  redial?(): void;
}

/**
 * The SDK's interface to the authority, in the SDK's own types instead of protobuf messages.
 *
 * Promises reject only with a `SessionAuthorityError`. An implementation retries only calls that
 * failed with UNAVAILABLE, using the same request id, within the deadline, and on another authority
 * instance if there is one.
 */
export interface Transport {
  /** Validates one token, or checks one session by id on behalf of `follow`. */
  validate(call: ValidateCall, options: CallOptions): Promise<ValidationReply>;
  /** Validates one token over a stream. It is absent if `batching` is off. */
  readonly streamValidation?: (outgoing: OutgoingValidation) => Promise<ValidationReply>;
  /** Reports activity on up to 1,000 sessions. Returns their outcomes in the same order. */
  touch(uses: readonly SessionUse[], options: CallOptions): Promise<TouchReply>;
  /**
   * Reports validations that the SDK rejected locally. It is not idempotent: a retry counts them
   * again.
   */
  reportRefusals(call: ReportCall, options: CallOptions): Promise<void>;
  /** Returns a login marker. */
  beginLogin(call: { readonly tenantId: string }, options: CallOptions): Promise<string>;
  /** Exchanges a session token for a delegation token. */
  delegate(call: DelegateCall, options: CallOptions): Promise<DelegateReply>;
  /** Creates a session. */
  create(call: CreateCall, options: CallOptions): Promise<CreateReply>;
  get(call: GetCall, options: CallOptions): Promise<Session>;
  /** Reads earlier versions of a session's attributes, newest first. */
  history(call: GetCall, options: CallOptions): Promise<readonly AttributeVersion[]>;
  /** Reads a session's private attributes. */
  getPrivate(call: GetCall, options: CallOptions): Promise<ReadonlyMap<string, string>>;
  /** Returns one page of a subject's live sessions. */
  list(call: ListCall, options: CallOptions): Promise<ListReply>;
  /** Returns the live and ended sessions that have a label. */
  lookup(call: LookupCall, options: CallOptions): Promise<LookupReply>;
  /** Changes a session's attributes or idle timeout. */
  update(call: UpdateCall, options: CallOptions): Promise<UpdateReply>;
  /** Changes attributes in all of a subject's sessions. */
  updateSubject(call: UpdateSubjectCall, options: CallOptions): Promise<UpdateSubjectReply>;
  /** Replaces a session's token. */
  rotate(call: RotateCall, options: CallOptions): Promise<RotateReply>;
  /** Continues a session that expired through inactivity as a new session. */
  recover(call: RecoverCall, options: CallOptions): Promise<RecoverReply>;
  /** Imports one session from another store. */
  importSession(call: ImportCall, options: CallOptions): Promise<ImportReply>;
  /** Makes the authority mark the revocations of tenants that have sessions in another store. */
  registerMigration(
    call: { readonly tenantIds: readonly string[] },
    options: CallOptions,
  ): Promise<void>;
  /** Issues the first token of an imported session. Resolves with `undefined` for an unknown id. */
  exchange(call: ForeignCall, options: CallOptions): Promise<ForeignReply<RotateReply>>;
  /** Revokes an imported session by its old id. Resolves with `undefined` for an unknown id. */
  revokeImported(call: ForeignCall, options: CallOptions): Promise<ForeignReply<RevokeReply>>;
  /** Revokes one session. */
  revoke(call: RevokeCall, options: CallOptions): Promise<RevokeReply>;
  /** Revokes a subject's sessions. */
  revokeSubject(call: RevokeSubjectCall, options: CallOptions): Promise<RevokeSubjectReply>;
  /** Revokes the sessions that match a logout at an OpenID Connect provider. */
  revokeProvider(
    call: RevokeProviderCall,
    options: CallOptions,
  ): Promise<readonly RevokedSession[]>;
  /** Revokes a tenant's sessions, or counts them in a dry run. */
  revokeTenant(call: RevokeTenantCall, options: CallOptions): Promise<RevokeTenantReply>;
  /**
   * Sends one Sync request. The transport must not retry it, because the SDK measures its cache
   * lease from the moment at which the successful request was sent.
   */
  sync(call: SyncCall, options: CallOptions): Promise<SyncReply>;
  /** Opens the watch stream, and passes its messages and its end to `listener`. */
  watch(call: WatchCall, listener: WatchListener): WatchStream;
  /** Reads the next expiries of each readable partition, without retries. */
  listExpiries(call: ExpiriesCall, options: CallOptions): Promise<readonly ExpiryPage[]>;
  /** Starts connecting in the background, so that the first call does not wait for a handshake. */
  connect(): void;
  /** Closes the transport. Calls that are in flight reject. */
  close(): void;
}

/**
 * Identifies a session by its id and token family, which stay the same through periodic rotations.
 */
export interface FollowedSession {
  readonly sessionId: string;
  readonly tokenFamily: Revision;
}

/** A request about one token, or about a followed session. */
export interface ValidateCall {
  /**
   * The session's tenant. It is empty if `anyTenant` lists the tenants to search (an empty list
   * means all).
   */
  readonly tenantId: string;
  readonly anyTenant?: readonly string[] | undefined;
  /** The token, or an empty string if `followed` or `delegationToken` is set. */
  readonly token: string;
  readonly delegationToken?: string | undefined;
  /** An earlier response's proof for `token`, which then outlasts a periodic rotation. */
  readonly tokenProof?: string | undefined;
  readonly followed?: FollowedSession | undefined;
  /** True if a successful validation counts as activity. */
  readonly touch: boolean;
  readonly minRevision: Revision | undefined;
  /** The audiences whose header tokens the response should carry (P-175). */
  readonly headerAudiences?: readonly Audience[] | undefined;
}

/** The sorted names of the callers that may validate a delegation token. */
export type Audience = readonly string[];

export interface ValidateReply extends ValidationReply {
  /** The results for the call's `headerAudiences` in order, if the authority has issued any. */
  readonly delegations?: readonly (DelegateReply | undefined)[] | undefined;
}

export interface DelegateCall extends Pick<ValidateCall, "tokenProof"> {
  readonly tenantId: string;
  readonly token: string;
  readonly audience: Audience;
  readonly lifetimeMs: number | undefined;
  readonly forHeader?: boolean | undefined;
}

/** A signed session, and what its issuer needs to tell whether it is out of date. */
export interface SignedSessionReply {
  readonly value: Token;
  readonly asOf: Revision;
  readonly version: number;
  readonly validForMs: number;
}

export interface DelegateReply extends Pick<
  ValidationReply,
  "outcome" | "ended" | "validForMs" | "delegationKey"
> {
  /** The time until the next header token is issued, in ms. */
  readonly renewInMs?: number | undefined;
  /** The delegation token, if `outcome` is `valid`. */
  readonly token: string;
  readonly signedSession?: SignedSessionReply | undefined;
  /** Why there is no signed session, if another exchange would not change that. */
  readonly omission?: "too-long" | "no-recipient" | undefined;
  /** True if the exchange was an item of a stream, which a proxy's rule for the method misses. */
  readonly isStreamed?: boolean;
}

/** A cache miss to send to the authority. */
export interface OutgoingValidation {
  readonly call: ValidateCall;
  readonly partition: number;
  /** The time from now until it fails with `timeout`, in ms, including queueing and retries. */
  readonly deadlineMs: number;
  /** Returns false if the cache can now serve the request. It is then rejected instead of sent. */
  readonly isNeeded: () => boolean;
  /** Called just before each attempt is written. The response belongs to the last one (P-112). */
  readonly onSend: () => void;
  /** Called with a response that arrives after the request has failed with `timeout`. */
  readonly onLate: (reply: ValidationReply) => void;
}
