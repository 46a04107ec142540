import type { ProviderLogin } from "../base/session.js";
import type { TokenLike } from "../base/token.js";
import {
  bytes,
  flag,
  header,
  instant,
  type Kind,
  methods,
  name,
  narrowing,
  oneOf,
  signal,
  subjectLike,
  text,
  texts,
  textsByName,
  token,
  whole,
  within,
} from "../options/option-validators.js";
import { having, nested, type Shape } from "../options/read-options.js";
import { ENTITIES, PROPAGATIONS, REASONS, TRIGGERS } from "../transport/wire-enums.js";
import type {
  AuthenticationFacts,
  CreateDetails,
  DeviceOptions,
  ExchangeOptions,
  GetOptions,
  LifetimeOptions,
  ListOptions,
  LookupOptions,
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
} from "./mutation-options.js";
import type { OwnerCondition } from "./owner.js";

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

const REQUEST: Shape<RequestOptions> = {
  requestId: text,
  deadlineMs: within(1, DEADLINE_MS_MAX, "ms"),
  signal,
};

const AUTHENTICATION: Shape<AuthenticationFacts> = {
  aal: whole(0, 3),
  amr: methods,
  authenticatedAtMs: instant,
};

const LIFETIME: Shape<LifetimeOptions> = {
  idleTimeoutMs: narrowing(within(1_000, TIMEOUT_MS_MAX, "ms")),
  maxIdleTimeoutMs: narrowing(within(1_000, TIMEOUT_MS_MAX, "ms")),
  absoluteTimeoutMs: narrowing(within(1_000, TIMEOUT_MS_MAX, "ms")),
  notAfterMs: narrowing(instant),
};

const OWNER: Shape<OwnerCondition> = { subject: subjectLike, anonymous: narrowing(flag) };

const DEVICE: Shape<DeviceOptions> = {
  id: header,
  name: header,
  ipAddress: header,
  userAgent: header,
};

/** The validator for the claims that identify a login at an OpenID Connect provider. */
export const providerClaims: Kind<ProviderLogin> = having<ProviderLogin>(
  ["issuer", "clientId", "issuedAtMs"],
  { issuer: name, clientId: name, subject: name, sessionId: name, issuedAtMs: instant },
);

/** The validator for a label. */
export const label: Kind<string> = bytes(1, 1_024);

/** The validators for the data of a new session. */
export const SESSION_DATA: Shape<SessionData> = {
  attributes: textsByName,
  privateAttributes: textsByName,
  provider: narrowing(providerClaims),
  label,
};

/** The validators for the options of `revokeProviderSessions`. */
export const REVOKE_PROVIDER: Shape<RevokeProviderOptions> = {
  deadlineMs: REQUEST.deadlineMs,
  signal,
  reason: oneOf(REASONS),
  initiatingEntity: oneOf(ENTITIES),
  reasonAdmin: text,
  reasonUser: text,
};

const REVOCATION: Shape<RevocationOptions> = {
  ...REQUEST,
  ...REVOKE_PROVIDER,
  propagation: oneOf(PROPAGATIONS),
};

/** The validators for the options of `importSession`. */
export const IMPORT: Shape<
  OwnerCondition & Omit<CreateDetails, "privateAttributes" | "provider" | "label">
> = {
  ...REQUEST,
  ...AUTHENTICATION,
  ...LIFETIME,
  ...OWNER,
  subject: name,
  policy: text,
  clientId: text,
  device: nested(DEVICE),
  origin: text,
  attributes: textsByName,
  actor: text,
};

/** The validators for the options of `create`. */
export const CREATE: Shape<OwnerCondition & CreateDetails> = { ...SESSION_DATA, ...IMPORT };

/** The validators for the options of `get`, `getPrivate` and `history`. */
export const GET: Shape<GetOptions> = {
  ...OWNER,
  keys: narrowing(texts(1, KEYS_MAX)),
  prefix: narrowing(name),
  signal,
};

/** The validators for the options of `list`. */
export const LIST: Shape<ListOptions> = {
  pageSize: whole(0, PAGE_SIZE_MAX),
  pageToken: text,
  deviceId: narrowing(name),
  signal,
};

/** The validators for the options of `lookup`. */
export const LOOKUP: Shape<LookupOptions> = { clientId: text, signal };

/** The validators for the options of `update`. */
export const UPDATE: Shape<UpdateOptions> = {
  ...REQUEST,
  ...OWNER,
  set: textsByName,
  remove: texts(0, ATTRIBUTES_MAX),
  setPrivate: textsByName,
  removePrivate: texts(0, ATTRIBUTES_MAX),
  idleTimeoutMs: LIFETIME.idleTimeoutMs,
  expectedVersion: whole(0, Number.MAX_SAFE_INTEGER),
  invalidateCaches: flag,
};

/** The validators for the options of `rotate`. */
export const ROTATE: Shape<RotateOptions> = {
  ...REQUEST,
  ...AUTHENTICATION,
  ...LIFETIME,
  trigger: oneOf(TRIGGERS),
  bindSubject: narrowing(name),
  policy: text,
  device: nested(DEVICE),
  ...SESSION_DATA,
  removeAttributes: texts(0, ATTRIBUTES_MAX),
};

/** The validators for the options of `recover`. */
export const RECOVER: Shape<RecoverOptions> = {
  ...REQUEST,
  restoreVersion: narrowing(whole(1, Number.MAX_SAFE_INTEGER)),
};

/** The validators for the options of `revokeImported`. */
export const FOREIGN: Shape<RequestOptions> = { ...REQUEST };

/** The validators for the options of `exchange`. */
export const EXCHANGE: Shape<ExchangeOptions> = { ...REQUEST, harmlessIfLate: flag };

/** The two ways to name the session for `revoke`. Exactly one must be used. */
export const TARGET: Shape<{ sessionId?: string; token?: TokenLike }> = { sessionId: text, token };

/** The validators for the options of `revoke`. */
export const REVOKE: Shape<RevokeOptions> = { ...REVOCATION, ...OWNER };

/** The validators for the options of `revokeSubject`. */
export const REVOKE_SUBJECT: Shape<RevokeSubjectOptions> = {
  ...REVOCATION,
  exceptSessionId: text,
  deviceId: narrowing(name),
};

/** The validators for the options of `revokeTenant`. */
export const REVOKE_TENANT: Shape<RevokeTenantOptions> = {
  ...REVOCATION,
  clientId: narrowing(name),
  createdBeforeMs: narrowing(instant),
  dryRun: narrowing(flag),
};
