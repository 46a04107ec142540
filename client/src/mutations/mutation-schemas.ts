import { PARTITION_COUNT, type Revision } from "../base/revision.ts";
import type { ProviderLogin } from "../base/session.ts";
import type { TokenLike } from "../base/token.ts";
import {
  bytes,
  flag,
  fromPredicate,
  header,
  instant,
  type OptionValidator,
  authMethods,
  name,
  notUndefined,
  oneOf,
  signal,
  subjectLike,
  text,
  stringList,
  stringMap,
  token,
  integer,
  numberInRange,
} from "../options/option-validators.ts";
import { withRequired, nested, type Schema } from "../options/read-options.ts";
import { ENTITIES, PROPAGATIONS, REASONS, TRIGGERS } from "../transport/wire-enums.ts";
import type {
  AuthenticationFacts,
  BeginLoginOptions,
  CreateOptions,
  DeviceOptions,
  ExchangeOptions,
  GetOptions,
  GuardedLogin,
  ImportOptions,
  LifetimeOptions,
  ListOptions,
  LoginStart,
  LookupOptions,
  Predecessor,
  RecoverOptions,
  RequestOptions,
  RevocationOptions,
  RevokeOptions,
  RevokeProviderOptions,
  RevokeSubjectOptions,
  RevokeTenantOptions,
  RotateOptions,
  SessionData,
  UpdateOptions,
  UpdateSubjectOptions,
} from "./mutation-options.ts";
import type { OwnerCondition } from "./owner.ts";

/*
 * The validators for the options of all calls that read or change sessions. String lengths are left
 * to the authority, which responds with `invalid-field`, because a string may be user input rather
 * than a programming mistake.
 */

const DEADLINE_MS_MAX = 3_600_000;
const PAGE_SIZE_MAX = 500;
const KEYS_MAX = 64;
/** No policy allows more attributes than this. */
const ATTRIBUTES_MAX = 256;
/**
 * The longest timeout that a policy may have: 400 days, which is also the browsers' limit for
 * cookies.
 */
const TIMEOUT_MS_MAX = 34_560_000_000;

const REQUEST: Schema<RequestOptions> = {
  requestId: text,
  deadlineMs: numberInRange(1, DEADLINE_MS_MAX, "ms"),
  signal,
};

const AUTHENTICATION: Schema<AuthenticationFacts> = {
  aal: integer(0, 3),
  amr: authMethods,
  authenticatedAtMs: instant,
};

const LIFETIME: Schema<LifetimeOptions> = {
  idleTimeoutMs: notUndefined(numberInRange(1_000, TIMEOUT_MS_MAX, "ms")),
  maxIdleTimeoutMs: notUndefined(numberInRange(1_000, TIMEOUT_MS_MAX, "ms")),
  absoluteTimeoutMs: notUndefined(numberInRange(1_000, TIMEOUT_MS_MAX, "ms")),
  notAfterMs: notUndefined(instant),
};

const OWNER: Schema<OwnerCondition> = { subject: subjectLike, anonymous: notUndefined(flag) };

const DEVICE: Schema<DeviceOptions> = {
  id: header,
  name: header,
  ipAddress: header,
  userAgent: header,
};

/** The validator for the claims that identify a login at an OpenID Connect provider. */
export const providerClaims: OptionValidator<ProviderLogin> = withRequired<ProviderLogin>(
  ["issuer", "clientId", "issuedAtMs"],
  { issuer: name, clientId: name, subject: name, sessionId: name, issuedAtMs: instant },
);

export const label: OptionValidator<string> = bytes(1, 1_024);

export const SESSION_DATA: Schema<SessionData> = {
  attributes: stringMap,
  privateAttributes: stringMap,
  provider: notUndefined(providerClaims),
  label,
};

export const REVOKE_PROVIDER: Schema<RevokeProviderOptions> = {
  deadlineMs: REQUEST.deadlineMs,
  signal,
  reason: oneOf(REASONS),
  initiatingEntity: oneOf(ENTITIES),
  reasonAdmin: text,
  reasonUser: text,
};

const REVOCATION: Schema<RevocationOptions> = {
  ...REQUEST,
  ...REVOKE_PROVIDER,
  propagation: oneOf(PROPAGATIONS),
};

export const IMPORT: Schema<ImportOptions> = {
  ...REQUEST,
  ...AUTHENTICATION,
  ...LIFETIME,
  ...OWNER,
  subject: name,
  policy: text,
  clientId: text,
  device: nested(DEVICE),
  origin: text,
  attributes: stringMap,
  actor: text,
};

export const BEGIN_LOGIN: Schema<BeginLoginOptions> = { deadlineMs: REQUEST.deadlineMs, signal };

const position = integer(0, Number.MAX_SAFE_INTEGER);
const revision = withRequired<Revision>(["partition", "generation", "sequence"], {
  partition: integer(0, PARTITION_COUNT - 1),
  generation: position,
  sequence: position,
});
const revisions: OptionValidator<readonly Revision[]> = (input, option) =>
  [input].flat().map((each) => revision(each, option));
const version = notUndefined(integer(0, Number.MAX_SAFE_INTEGER));

const GUARDED_LOGIN: Schema<GuardedLogin> = {
  loginMarker: notUndefined(bytes(1, 1_024)),
  loginStart: notUndefined(
    withRequired<LoginStart>(["position", "ageMs"], {
      position: revisions,
      ageMs: numberInRange(0, Number.MAX_SAFE_INTEGER, "ms"),
      ownCalls: revisions,
    }),
  ),
};

export const CREATE: Schema<CreateOptions> = {
  ...SESSION_DATA,
  ...IMPORT,
  ...GUARDED_LOGIN,
  predecessor: withRequired<Predecessor>(["token"], {
    token,
    baseVersion: version,
    continuesLogin: flag,
    replacedAt: revision,
    ownRevocations: revisions,
    keepsDeadline: flag,
  }),
};

/** The validators for the options of `get`, `getPrivate` and `history`. */
export const GET: Schema<GetOptions> = {
  ...OWNER,
  keys: notUndefined(stringList(1, KEYS_MAX)),
  prefix: notUndefined(name),
  signal,
};

export const LIST: Schema<ListOptions> = {
  pageSize: integer(0, PAGE_SIZE_MAX),
  pageToken: text,
  deviceId: notUndefined(name),
  signal,
};

export const LOOKUP: Schema<LookupOptions> = { clientId: text, signal };

export const UPDATE: Schema<UpdateOptions> = {
  ...REQUEST,
  ...OWNER,
  set: stringMap,
  remove: stringList(0, ATTRIBUTES_MAX),
  setPrivate: stringMap,
  removePrivate: stringList(0, ATTRIBUTES_MAX),
  idleTimeoutMs: LIFETIME.idleTimeoutMs,
  expectedVersion: version,
  baseVersion: version,
  invalidateCaches: fromPredicate(
    'true, false or "any-change"',
    (input): input is boolean | "any-change" =>
      typeof input === "boolean" || input === "any-change",
  ),
};

export const UPDATE_SUBJECT: Schema<UpdateSubjectOptions> = {
  ...REQUEST,
  set: stringMap,
  remove: UPDATE.remove,
  propagation: REVOCATION.propagation,
};

export const ROTATE: Schema<RotateOptions> = {
  ...REQUEST,
  ...AUTHENTICATION,
  ...LIFETIME,
  trigger: oneOf(TRIGGERS),
  bindSubject: notUndefined(name),
  policy: text,
  device: nested(DEVICE),
  ...SESSION_DATA,
  removeAttributes: stringList(0, ATTRIBUTES_MAX),
  ...GUARDED_LOGIN,
};

export const RECOVER: Schema<RecoverOptions> = {
  ...REQUEST,
  restoreVersion: notUndefined(integer(1, Number.MAX_SAFE_INTEGER)),
};

export const REVOKE_IMPORTED: Schema<RequestOptions> = { ...REQUEST };

export const EXCHANGE: Schema<ExchangeOptions> = { ...REQUEST, harmlessIfLate: flag };

/** The two ways to name the session for `revoke`. Exactly one must be used. */
export const TARGET: Schema<{ sessionId?: string; token?: TokenLike }> = { sessionId: text, token };

export const REVOKE: Schema<RevokeOptions> = { ...REVOCATION, ...OWNER };

export const REVOKE_SUBJECT: Schema<RevokeSubjectOptions> = {
  ...REVOCATION,
  exceptSessionId: text,
  deviceId: notUndefined(name),
};

export const REVOKE_TENANT: Schema<RevokeTenantOptions> = {
  ...REVOCATION,
  clientId: notUndefined(name),
  createdBeforeMs: notUndefined(instant),
  dryRun: notUndefined(flag),
};
