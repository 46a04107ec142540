/*
 * The JSON that the page and the console's server exchange. It is private to the console. Times are
 * ms since the epoch, and names of enum values are in lower case with spaces.
 */

/** The operations. Each is a POST to `/api/<name>`. */
export interface Api {
  info: Operation<object, Info>;
  health: Operation<object, { target: string }>;
  status: Operation<object, Status>;
  caller: Operation<{ tenant: string }, { caller: string }>;
  recent: Operation<{ tenant: string }, Excerpt<ListedRow>>;
  address: Operation<{ tenant: string; address: string } & Paged, Page<ListedRow>>;
  ended: Operation<User, Excerpt<EndRow>>;
  sessions: Operation<User & Paged, Page<SessionRow>>;
  session: Operation<{ sessionId: string }, SessionRow>;
  revoke: Operation<RevokeRequest, Revoked>;
  revocations: Operation<object, Feed>;
  watchers: Operation<{ target: string } & Paged, Page<WatcherRow> & { total: number }>;
  counts: Operation<{ tenant: string; days: number }, Counts>;
  audit: Operation<
    User & Paged & { sessionId: string; maxAgeMs: number; routine?: boolean | undefined },
    Page<AuditRow>
  >;
  incident: Operation<Incident, { effectiveWithinMs: number | undefined }>;
}

interface Operation<Request, Response> {
  request: Request;
  response: Response;
}

/** The body of every response that is not 200. */
export interface Failure {
  /**
   * `locked` means that the console refused the browser, and `denied` that the authority did. An
   * `unavailable` authority responds, but cannot serve.
   */
  kind: "locked" | "denied" | "invalid" | "not-found" | "disconnected" | "unavailable" | "failed";
  /** Empty if the caller lacks a role or a tenant. The view names what it needs. */
  message: string;
  /** True if the request may have taken effect. */
  uncertain: boolean;
  /** The console's caller, if a denial names it. */
  caller?: string | undefined;
}

/** A subject of a tenant. */
export interface User {
  tenant: string;
  subject: string;
}

interface Paged {
  cursor: string;
}

/** Part of a list. `next` is the next page's cursor, and is empty on the last page. */
export interface Page<Row> {
  rows: Row[];
  next: string;
}

/** The newest rows of a search with a bounded cost. */
export interface Excerpt<Row> {
  rows: Row[];
  /** True if the search stopped at its limit, so that rows may be missing. */
  isPartial: boolean;
}

/** How the console was started. */
export interface Info {
  targets: string[];
  /** The tenant that forms start with. */
  tenant: string;
  /** The users of the demo. Empty for a real authority. */
  sampleUsers: string[];
}

/** The state of one authority instance. */
export interface Status {
  caller: string;
  version: string;
  store: string;
  maxStalenessMs: number;
  incident: Incident | undefined;
}

/** The restrictions of incident mode, and the time until they end. */
export interface Incident {
  lastsMs: number;
  maxStalenessMs?: number | undefined;
  stopCaching: boolean;
  stopCreating: boolean;
}

/** A session, without the values of its attributes. */
export interface SessionRow extends User {
  sessionId: string;
  state: string;
  endReason: string;
  browser: string;
  userAgent: string;
  deviceName: string;
  deviceId: string;
  address: string;
  clientId: string;
  origin: string;
  policy: string;
  actor: string;
  aal: number;
  amr: string[];
  attributeNames: string[];
  createdAtMs: number | undefined;
  lastSeenAtMs: number | undefined;
  idleExpiresAtMs: number | undefined;
  expiresAtMs: number | undefined;
  endedAtMs: number | undefined;
}

/** A session in a list of several users. */
export interface ListedRow extends User {
  sessionId: string;
  atMs: number;
  /** The session's record, or why it is missing. */
  record: SessionRow | "deleted" | "unreadable";
}

/** The end of one session or, with an empty `sessionId`, a revocation of all of a user's sessions. */
export interface EndRow {
  sessionId: string;
  atMs: number;
  /** Undefined if the end is not recorded. `atMs` is then the session's last audit entry. */
  reason: string | undefined;
  /** The caller that revoked the session and its note, if the audit trail has them. */
  caller: string;
  note: string;
  /** Undefined after the policy's `retention`. */
  record: SessionRow | undefined;
  /**
   * Set for a revocation of all sessions. Its audit entry has no count, so this says whether the
   * history has a session that it may have ended. It is `unknown` if the history may be incomplete.
   */
  candidates?: "some" | "none" | "unknown";
}

/** Revokes one session or, without `sessionId`, all sessions of the user. */
export interface RevokeRequest extends User {
  sessionId?: string | undefined;
  reason: "ADMIN" | "CREDENTIAL_CHANGE" | "ACCOUNT_DISABLED" | "SECURITY_POLICY" | "USER_LOGOUT";
  note: string;
  requestId: string;
}

export interface Revoked {
  outcome: "revoked" | "already-revoked" | "not-found";
  /** The authority's estimate, if all sessions of a user were revoked. */
  count?: number;
  /** Undefined if there is no bound. */
  effectiveWithinMs: number | undefined;
}

/** The latest revocations, newest first. */
export interface Feed {
  /** Set while the watch is reconnecting, or its instance is not ready. */
  failure: Failure | undefined;
  rows: FeedRow[];
  /** The number of older rows that were discarded. */
  discarded: number;
  /** The time on the console's clock, which can differ from the browser's. */
  nowMs: number;
}

/** A revocation, a change that may include revocations, or a gap in the log. */
export interface FeedRow extends User {
  number: number;
  atMs: number;
  expiresAtMs: number;
  kind: "revoked" | "changed" | "gap";
  scope: "session" | "subject" | "tenant" | "all";
  sessionId: string;
  /** Narrows the scope, as in "except 1 session". */
  detail: string;
  reason: string;
  initiator: string;
}

/** A caching client of one authority instance. */
export interface WatcherRow {
  name: string;
  instanceId: string;
  caller: string;
  sdkVersion: string;
  lagEvents: number;
  lastSyncAgeMs: number | undefined;
  streaming: boolean;
  staleAccepts: number | undefined;
}

export interface Counts {
  active: number;
  /** Oldest first. */
  samples: Sample[];
  sampleEveryMs: number;
  days: Day[];
}

/** The number of active sessions at one time. */
export interface Sample {
  atMs: number;
  value: number;
}

/** The statistics of one UTC day. */
export interface Day {
  atMs: number;
  peak: number;
  created: number;
  revoked: number;
  expired: number;
  users: number;
  partial: boolean;
}

export interface AuditRow extends User {
  eventId: string;
  atMs: number | undefined;
  action: string;
  /** What the call did, in words. Empty if it failed, or if `action` says it all. */
  result: string;
  caller: string;
  sessionId: string;
  reason: string;
  note: string;
  status: string;
}
