import type { TokenLike } from "../base/token.js";
import {
  flag,
  header,
  instant,
  methods,
  name,
  narrowing,
  oneOf,
  signal,
  text,
  texts,
  textsByName,
  token,
  whole,
  within,
} from "../options/kinds.js";
import { nested, type Shape } from "../options/read-options.js";
import { ENTITIES, PROPAGATIONS, REASONS, TRIGGERS } from "../transport/wire-enums.js";
import type {
  AuthenticationFacts,
  CreateDetails,
  DeviceOptions,
  GetOptions,
  LifetimeOptions,
  ListOptions,
  RecoverOptions,
  RequestOptions,
  RevocationOptions,
  RevokeOptions,
  RevokeSubjectOptions,
  RevokeTenantOptions,
  RotateOptions,
  UpdateOptions,
} from "./mutation-options.js";
import type { OwnerCondition } from "./owner.js";

/*
 * The kinds of all options of the calls that change and read sessions. Bounds of texts are
 * the authority's, which answers `invalid-field`: a text may come from a user.
 */

const DEADLINE_MS_MAX = 3_600_000;
const PAGE_SIZE_MAX = 500;
const ATTRIBUTES_MAX = 64;
/** The longest timeout of a policy: 400 days, as browsers allow a cookie. */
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
  absoluteTimeoutMs: narrowing(within(1_000, TIMEOUT_MS_MAX, "ms")),
  notAfterMs: narrowing(instant),
};

const OWNER: Shape<OwnerCondition> = { subject: name, anonymous: narrowing(flag) };

const DEVICE: Shape<DeviceOptions> = {
  id: header,
  name: header,
  ipAddress: header,
  userAgent: header,
};

const REVOCATION: Shape<RevocationOptions> = {
  ...REQUEST,
  reason: oneOf(REASONS),
  initiatingEntity: oneOf(ENTITIES),
  reasonAdmin: text,
  reasonUser: text,
  propagation: oneOf(PROPAGATIONS),
};

/** The options of `create`. */
export const CREATE: Shape<OwnerCondition & CreateDetails> = {
  ...REQUEST,
  ...AUTHENTICATION,
  ...LIFETIME,
  ...OWNER,
  policy: text,
  clientId: text,
  device: nested(DEVICE),
  origin: text,
  attributes: textsByName,
  actor: text,
};

/** The options of `get` and `history`. */
export const GET: Shape<GetOptions> = {
  ...OWNER,
  keys: narrowing(texts(1, ATTRIBUTES_MAX)),
  prefix: narrowing(name),
  signal,
};

/** The options of `list`. */
export const LIST: Shape<ListOptions> = {
  pageSize: whole(0, PAGE_SIZE_MAX),
  pageToken: text,
  deviceId: narrowing(name),
  signal,
};

/** The options of `update`. */
export const UPDATE: Shape<UpdateOptions> = {
  ...REQUEST,
  ...OWNER,
  set: textsByName,
  remove: texts(0, ATTRIBUTES_MAX),
  expectedVersion: whole(0, Number.MAX_SAFE_INTEGER),
  invalidateCaches: flag,
};

/** The options of `rotate`. */
export const ROTATE: Shape<RotateOptions> = {
  ...REQUEST,
  ...AUTHENTICATION,
  ...LIFETIME,
  trigger: oneOf(TRIGGERS),
  bindSubject: narrowing(name),
  policy: text,
  device: nested(DEVICE),
};

/** The options of `recover`. */
export const RECOVER: Shape<RecoverOptions> = {
  ...REQUEST,
  restoreVersion: narrowing(whole(1, Number.MAX_SAFE_INTEGER)),
};

/** The options of `exchange` and `revokeImported`. */
export const FOREIGN: Shape<RequestOptions> = { ...REQUEST };

/** The ways to name the session that `revoke` ends: one of them. */
export const TARGET: Shape<{ sessionId?: string; token?: TokenLike }> = { sessionId: text, token };

/** The options of `revoke`. */
export const REVOKE: Shape<RevokeOptions> = { ...REVOCATION, ...OWNER };

/** The options of `revokeSubject`. */
export const REVOKE_SUBJECT: Shape<RevokeSubjectOptions> = {
  ...REVOCATION,
  exceptSessionId: text,
  deviceId: narrowing(name),
};

/** The options of `revokeTenant`. */
export const REVOKE_TENANT: Shape<RevokeTenantOptions> = {
  ...REVOCATION,
  clientId: narrowing(name),
  createdBeforeMs: narrowing(instant),
  dryRun: narrowing(flag),
};
