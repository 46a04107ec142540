import {
  type BatchValidateSessionsRequest,
  type BeginLoginRequest,
  type CreateSessionRequest,
  type DelegateSessionRequest,
  type GetSessionRequest,
  type ListSessionsRequest,
  type LookupSessionsRequest,
  type RotateSessionRequest,
  Propagation,
  RotationTrigger,
  type TouchSessionsRequest,
  type TouchSessionsRequest_Item,
  TouchMode,
  type UpdateSessionRequest,
  type UpdateSubjectSessionsRequest,
  type ValidateSessionRequest,
  type RecoverSessionRequest,
} from "@coatcheck/proto";

import { ATTRIBUTES_MAX } from "../../session/policy.ts";
import {
  amr,
  duration,
  entryDetail,
  type FieldRule,
  freeText,
  identifier,
  inRange,
  itemCount,
  knownEnum,
  pastInstant,
  mustBe,
  requestId,
  revision,
  rulesOf,
  type RuleTable,
  sessionId,
  sizeDetail,
  utf8Bytes,
  withDetail,
} from "./field-rules.ts";
import {
  device,
  lifetime,
  LOGIN_MARKER_RULE,
  LOGIN_START_RULES,
  PREDECESSOR_RULES,
  onlyForNewSession,
  timeout,
} from "./new-session-rules.ts";
import {
  ownedSessionId,
  owner,
  optionalTenantId,
  optionalSessionId,
  SUBJECT_BYTES_MAX,
} from "./owner-rules.ts";
import { providerLogin } from "./provider-rules.ts";
import { TENANTS_MAX } from "./watch-rules.ts";

/** The maximum batch size. */
const BATCH_ITEMS_MAX = 256;
/** The maximum number of touches per request: 71 kB, which is below the message limit (S-40). */
const TOUCH_ITEMS_MAX = 1000;
/** The maximum page size of ListSessions. */
const PAGE_SIZE_MAX = 500;
/** The maximum size of an attribute key, in UTF-8 bytes. */
const ATTRIBUTE_KEY_BYTES_MAX = 128;
/** The maximum size of a label, in UTF-8 bytes. */
const LABEL_BYTES_MAX = 1024;
/** The size limits of a required tenant id. */
export const TENANT_ID_BOUNDS = { bytesMin: 1, bytesMax: 128 };
/** The size limit of a client id, device id or origin. */
export const NAME_BOUNDS = { bytesMax: 128 };
/** The size limit of an IP address string. */
export const IP_ADDRESS_BOUNDS = { bytesMax: 64 };
const LABEL_BOUNDS = { bytesMax: LABEL_BYTES_MAX };
const USER_AGENT_BOUNDS = { bytesMax: 512 };
const AAL_RANGE = { min: 0, max: 3 };

/** The rule tables that compare timestamps with the current time. */
interface ClockDependentRules {
  readonly create: RuleTable<CreateSessionRequest>;
  readonly rotate: RuleTable<RotateSessionRequest>;
}

const ROTATE_CROSS_FIELD_RULES: RuleTable<RotateSessionRequest> = [
  onlyForNewSession("policy", (req) => req.policy === ""),
  onlyForNewSession("lifetime", (req) => req.lifetime === undefined),
  onlyForNewSession("device", (req) => req.device === undefined),
  onlyForNewSession("attributes", (req) => req.attributes.size === 0),
  onlyForNewSession("remove_attributes", (req) => req.removeAttributes.length === 0),
  onlyForNewSession("private_attributes", (req) => req.privateAttributes.size === 0),
  onlyForNewSession("provider", (req) => req.provider === undefined),
  onlyForNewSession("label", (req) => req.label === ""),
  onlyForNewSession("login_marker", (req) => req.loginMarker === ""),
  onlyForNewSession("login_start", (req) => req.loginStart === undefined),
  forbiddenIfPeriodic("bind_subject", (req) => req.bindSubject === ""),
  forbiddenIfPeriodic("aal", (req) => req.aal === 0),
  forbiddenIfPeriodic("amr", (req) => req.amr.length === 0),
  forbiddenIfPeriodic("authenticated_at", (req) => req.authenticatedAt === undefined),
];

/** Builds the rules of CreateSession and RotateSession, which check timestamps against `nowMs`. */
export function clockDependentRules(nowMs: () => number): ClockDependentRules {
  return {
    create: rulesOf<CreateSessionRequest>({
      tenantId: [identifier("tenant_id", (req) => req.tenantId, TENANT_ID_BOUNDS)],
      subject: [identifier("subject", (req) => req.subject, { bytesMax: SUBJECT_BYTES_MAX })],
      policy: [identifier("policy", (req) => req.policy, NAME_BOUNDS)],
      clientId: [identifier("client_id", (req) => req.clientId, NAME_BOUNDS)],
      device: device<CreateSessionRequest>(),
      origin: [identifier("origin", (req) => req.origin, NAME_BOUNDS)],
      aal: [inRange("aal", (req) => req.aal, AAL_RANGE)],
      amr: amr("amr", (req) => req.amr),
      authenticatedAt: [pastInstant("authenticated_at", (req) => req.authenticatedAt, nowMs)],
      attributes: attributeRules("attributes", (req) => req.attributes),
      actor: [identifier("actor", (req) => req.actor, { bytesMax: SUBJECT_BYTES_MAX })],
      requestId: [requestId((req) => req.requestId)],
      retrySecret: [
        withDetail(
          mustBe("retry_secret", "empty or exactly 32 bytes", ({ retrySecret }) =>
            [0, 32].includes(retrySecret.length),
          ),
          (req) => sizeDetail(req.retrySecret.length),
        ),
      ],
      lifetime: lifetime<CreateSessionRequest>(nowMs),
      privateAttributes: attributeRules("private_attributes", (req) => req.privateAttributes),
      provider: providerLogin<CreateSessionRequest>("provider", (req) => req.provider),
      label: [freeText("label", (req) => req.label, LABEL_BOUNDS)],
      loginMarker: [LOGIN_MARKER_RULE],
      loginStart: LOGIN_START_RULES,
      predecessor: PREDECESSOR_RULES,
    }),
    rotate: rulesOf<RotateSessionRequest>(
      {
        // A malformed token is not an error. The response has the outcome MALFORMED.
        token: [],
        trigger: [knownEnum("trigger", (req) => req.trigger, withoutUnspecified(RotationTrigger))],
        bindSubject: [
          identifier("bind_subject", (req) => req.bindSubject, { bytesMax: SUBJECT_BYTES_MAX }),
        ],
        aal: [inRange("aal", (req) => req.aal, AAL_RANGE)],
        amr: amr("amr", (req) => req.amr),
        authenticatedAt: [pastInstant("authenticated_at", (req) => req.authenticatedAt, nowMs)],
        requestId: [requestId((req) => req.requestId)],
        tenantId: [optionalTenantId("tenant_id", (req) => req.tenantId)],
        policy: [identifier("policy", (req) => req.policy, NAME_BOUNDS)],
        lifetime: lifetime<RotateSessionRequest>(nowMs),
        device: device<RotateSessionRequest>(),
        attributes: attributeRules("attributes", (req) => req.attributes),
        removeAttributes: removedKeysRule("remove_attributes", (req) => req.removeAttributes, {
          field: "attributes",
          read: (req) => req.attributes,
        }),
        privateAttributes: attributeRules("private_attributes", (req) => req.privateAttributes),
        provider: providerLogin<RotateSessionRequest>("provider", (req) => req.provider),
        label: [freeText("label", (req) => req.label, LABEL_BOUNDS)],
        loginMarker: [LOGIN_MARKER_RULE],
        loginStart: LOGIN_START_RULES,
      },
      ROTATE_CROSS_FIELD_RULES,
    ),
  };
}

export const BEGIN_LOGIN_RULES = rulesOf<BeginLoginRequest>({
  tenantId: [identifier("tenant_id", (req) => req.tenantId, TENANT_ID_BOUNDS)],
});

/** Bounds the signatures that one request can ask for. */
const HEADER_AUDIENCES_MAX = 4;
const AUDIENCE = "1 to 16 caller names of 1 to 64 characters from A-Z a-z 0-9 _ . -";

function isAudience(names: readonly string[]): boolean {
  return (
    names.length > 0 && names.length <= 16 && names.every((name) => /^[\w.-]{1,64}$/.test(name))
  );
}

function headerAudiences<
  Request extends Pick<ValidateSessionRequest, "headerAudiences">,
>(): RuleTable<Request> {
  return [
    itemCount("header_audiences", (req) => req.headerAudiences, HEADER_AUDIENCES_MAX),
    mustBe("header_audiences.callers", AUDIENCE, (req) =>
      req.headerAudiences.every(({ callers }) => isAudience(callers)),
    ),
  ];
}

export const DELEGATE_RULES = rulesOf<DelegateSessionRequest>({
  tenantId: [identifier("tenant_id", (req) => req.tenantId, TENANT_ID_BOUNDS)],
  token: [],
  audience: [mustBe("audience", AUDIENCE, ({ audience }) => isAudience(audience))],
  lifetime: [duration("lifetime", (req) => req.lifetime)],
  forHeader: [],
  wantsSignedSession: [],
  tokenProof: [],
});

/** The rules of ValidateSession, and of each item of a batch. */
export const VALIDATE_RULES = rulesOf<ValidateSessionRequest>(
  {
    // With `any_tenant`, skip this check. A cross-field rule below requires an empty tenant_id.
    tenantId: [
      identifier("tenant_id", (req) => (req.anyTenant ? "any" : req.tenantId), TENANT_ID_BOUNDS),
    ],
    anyTenant: {
      tenantIds: [
        itemCount("any_tenant.tenant_ids", (req) => req.anyTenant?.tenantIds ?? [], TENANTS_MAX),
        withDetail(
          mustBe(
            "any_tenant.tenant_ids",
            "a list of tenant ids of 1 to 128 bytes each",
            ({ anyTenant }) =>
              anyTenant?.tenantIds.every(
                (id) => id !== "" && utf8Bytes(id) <= TENANT_ID_BOUNDS.bytesMax,
              ) ?? true,
          ),
          (req) => entryDetail(req.anyTenant?.tenantIds ?? [], TENANT_ID_BOUNDS.bytesMax),
        ),
      ],
    },
    // A malformed token is not an error. The response has the outcome MALFORMED.
    token: [],
    delegationToken: [
      mustBe("delegation_token", "empty if token or followed is set", (req) => {
        return req.delegationToken === "" || (req.token === "" && req.followed === undefined);
      }),
    ],
    wantsProof: [],
    // A proof that cannot be verified is ignored.
    tokenProof: [],
    headerAudiences: headerAudiences(),
    touch: [knownEnum("touch", (req) => req.touch, TouchMode)],
    audienceClientIds: [
      itemCount("audience_client_ids", (req) => req.audienceClientIds, 16),
      withDetail(
        mustBe("audience_client_ids", "a list of client ids of 1 to 128 bytes each", (req) =>
          req.audienceClientIds.every((id) => id !== "" && utf8Bytes(id) <= NAME_BOUNDS.bytesMax),
        ),
        (req) => entryDetail(req.audienceClientIds, NAME_BOUNDS.bytesMax),
      ),
    ],
    binding: {
      ipAddress: [
        freeText("binding.ip_address", (req) => req.binding?.ipAddress ?? "", IP_ADDRESS_BOUNDS),
      ],
      userAgent: [
        freeText("binding.user_agent", (req) => req.binding?.userAgent ?? "", USER_AGENT_BOUNDS),
      ],
      deviceId: [
        identifier("binding.device_id", (req) => req.binding?.deviceId ?? "", NAME_BOUNDS),
      ],
    },
    requirements: {
      minAal: [inRange("requirements.min_aal", (req) => req.requirements?.minAal ?? 0, AAL_RANGE)],
      maxAuthAge: [duration("requirements.max_auth_age", (req) => req.requirements?.maxAuthAge)],
      requiredAmr: amr("requirements.required_amr", (req) => req.requirements?.requiredAmr ?? []),
    },
    minRevision: [revision("min_revision", (req) => req.minRevision)],
    followed: {
      sessionId: [optionalSessionId("followed.session_id", (req) => req.followed?.sessionId)],
      tokenFamily: [
        revision("followed.token_family", (req) => req.followed?.tokenFamily),
        mustBe("followed.token_family", "copied from an earlier VALID response", ({ followed }) => {
          return followed === undefined || followed.tokenFamily !== undefined;
        }),
      ],
    },
  },
  [
    mustBe("any_tenant", "unset if tenant_id or followed is set", (req) => {
      return req.anyTenant === undefined || (req.tenantId === "" && req.followed === undefined);
    }),
    mustBe(
      "token",
      "empty if followed is set",
      (req) => req.followed === undefined || req.token === "",
    ),
    mustBe("touch", "PEEK if followed is set", (req) => {
      return req.followed === undefined || req.touch === TouchMode.PEEK;
    }),
  ],
);

/** The rules of a whole batch. Each item is checked by `VALIDATE_RULES` and fails on its own. */
export const BATCH_RULES = rulesOf<BatchValidateSessionsRequest>({
  items: [itemCount("items", (req) => req.items, BATCH_ITEMS_MAX)],
});

export const TOUCH_RULES = rulesOf<TouchSessionsRequest>({
  items: [itemCount("items", (req) => req.items, TOUCH_ITEMS_MAX)],
});

export const TOUCH_ITEM_RULES = rulesOf<TouchSessionsRequest_Item>({
  sessionId: [sessionId("items.session_id", (req) => req.sessionId)],
  tokenSha256: [
    withDetail(
      mustBe("items.token_sha256", "32 bytes", (req) => req.tokenSha256.length === 32),
      (req) => sizeDetail(req.tokenSha256.length),
    ),
  ],
  idleFor: [duration("items.idle_for", (req) => req.idleFor)],
  tenantId: [optionalTenantId("items.tenant_id", (req) => req.tenantId)],
});

export const GET_RULES = rulesOf<GetSessionRequest>({
  sessionId: [sessionId("session_id", (req) => req.sessionId)],
  ...owner<GetSessionRequest>(),
  attributeKeys: [
    itemCount("attribute_keys", (req) => req.attributeKeys, ATTRIBUTES_MAX),
    attributeKeysRule("attribute_keys", (req) => req.attributeKeys),
  ],
  attributePrefix: [
    freeText("attribute_prefix", (req) => req.attributePrefix, {
      bytesMax: ATTRIBUTE_KEY_BYTES_MAX,
    }),
  ],
  // Both true and false are valid.
  includeHistory: [],
  // The handler checks the caller's role.
  includePrivate: [],
});

export const LIST_RULES = rulesOf<ListSessionsRequest>({
  tenantId: [identifier("tenant_id", (req) => req.tenantId, TENANT_ID_BOUNDS)],
  subject: [
    identifier("subject", (req) => req.subject, { bytesMin: 1, bytesMax: SUBJECT_BYTES_MAX }),
  ],
  pageSize: [inRange("page_size", (req) => req.pageSize, { min: 0, max: PAGE_SIZE_MAX })],
  // The handler validates the page token when it parses it.
  pageToken: [],
  deviceId: [identifier("device_id", (req) => req.deviceId, NAME_BOUNDS)],
});

export const LOOKUP_RULES = rulesOf<LookupSessionsRequest>({
  tenantId: [identifier("tenant_id", (req) => req.tenantId, TENANT_ID_BOUNDS)],
  clientId: [identifier("client_id", (req) => req.clientId, NAME_BOUNDS)],
  label: [freeText("label", (req) => req.label, { ...LABEL_BOUNDS, bytesMin: 1 })],
});

export const UPDATE_RULES = rulesOf<UpdateSessionRequest>({
  sessionId: [
    optionalSessionId("session_id", (req) =>
      req.ownedSessionId === "" ? req.sessionId : undefined,
    ),
  ],
  ownedSessionId: [
    ...ownedSessionId<UpdateSessionRequest>((req) =>
      req.ownedSessionId === "" ? undefined : req.ownedSessionId,
    ),
    mustBe("owned_session_id", "empty if session_id is set", (req) => {
      return req.ownedSessionId === "" || req.sessionId === "";
    }),
  ],
  set: attributeRules("set", (req) => req.set),
  remove: removedKeysRule("remove", (req) => req.remove, { field: "set", read: (req) => req.set }),
  setPrivate: attributeRules("set_private", (req) => req.setPrivate),
  removePrivate: removedKeysRule("remove_private", (req) => req.removePrivate, {
    field: "set_private",
    read: (req) => req.setPrivate,
  }),
  idleTimeout: timeout("idle_timeout", (req) => req.idleTimeout),
  tokenSha256: [
    mustBe("token_sha256", "empty or 32 bytes", (req) => [0, 32].includes(req.tokenSha256.length)),
  ],
  expectedVersion: [
    mustBe(
      "expected_version",
      "below 2^53",
      (req) => req.expectedVersion === undefined || req.expectedVersion < 2n ** 53n,
    ),
  ],
  // Any version is valid.
  baseVersion: [],
  // Both true and false are valid.
  invalidateCaches: [],
  writeEvent: [],
  headerAudiences: headerAudiences(),
  // A token with another digest is ignored.
  token: [],
  requestId: [requestId((req) => req.requestId)],
  ...owner<UpdateSessionRequest>(),
});

export const UPDATE_SUBJECT_RULES = rulesOf<UpdateSubjectSessionsRequest>({
  tenantId: [identifier("tenant_id", (req) => req.tenantId, TENANT_ID_BOUNDS)],
  subject: [
    identifier("subject", (req) => req.subject, { bytesMin: 1, bytesMax: SUBJECT_BYTES_MAX }),
  ],
  set: attributeRules("set", (req) => req.set),
  remove: removedKeysRule("remove", (req) => req.remove, { field: "set", read: (req) => req.set }),
  propagation: [knownEnum("propagation", (req) => req.propagation, Propagation)],
  requestId: [requestId((req) => req.requestId)],
});

/** The rules of a map of attributes. The handler checks its size against the session's policy. */
function attributeRules<Message>(
  field: string,
  read: (message: Message) => ReadonlyMap<string, string>,
): RuleTable<Message> {
  function findInvalidKey(message: Message): string | undefined {
    return [...read(message).keys()].find((key) => !isAttributeKey(key));
  }
  const constraint = `a map with keys of 1 to ${ATTRIBUTE_KEY_BYTES_MAX} bytes`;
  return [
    withDetail(
      mustBe(field, constraint, (req) => findInvalidKey(req) === undefined),
      (req) => `one key has ${utf8Bytes(findInvalidKey(req) ?? "")} bytes; rename that attribute`,
    ),
  ];
}

/** The rules of a list of attributes to remove, given the field with the attributes to set. */
function removedKeysRule<Message>(
  field: string,
  read: (message: Message) => readonly string[],
  attributesToSet: {
    readonly field: string;
    readonly read: (message: Message) => ReadonlyMap<string, string>;
  },
): RuleTable<Message> {
  return [
    itemCount(field, read, ATTRIBUTES_MAX),
    attributeKeysRule(field, read),
    mustBe(
      field,
      `a list of keys that do not also appear in the ${attributesToSet.field} field`,
      (req) => {
        return !read(req).some((key) => attributesToSet.read(req).has(key));
      },
    ),
  ];
}

function attributeKeysRule<Message>(
  field: string,
  read: (message: Message) => readonly string[],
): FieldRule<Message> {
  const constraint = `a list of keys of 1 to ${ATTRIBUTE_KEY_BYTES_MAX} bytes each`;
  return withDetail(
    mustBe(field, constraint, (req) => read(req).every(isAttributeKey)),
    (req) => entryDetail(read(req), ATTRIBUTE_KEY_BYTES_MAX),
  );
}

function isAttributeKey(key: string): boolean {
  return key !== "" && utf8Bytes(key) <= ATTRIBUTE_KEY_BYTES_MAX;
}

function forbiddenIfPeriodic(
  field: string,
  isAbsent: (message: RotateSessionRequest) => boolean,
): FieldRule<RotateSessionRequest> {
  return mustBe(
    field,
    "unset if trigger is PERIODIC",
    (message) => message.trigger !== RotationTrigger.PERIODIC || isAbsent(message),
  );
}

function withoutUnspecified(enumValues: Readonly<Record<string, number>>): Record<string, number> {
  return Object.fromEntries(Object.entries(enumValues).filter(([name]) => name !== "UNSPECIFIED"));
}

export const RECOVER_RULES = rulesOf<RecoverSessionRequest>({
  // A malformed token is not an error. The response has the outcome MALFORMED.
  recoveryToken: [],
  requestId: [requestId((req) => req.requestId)],
  tenantId: [optionalTenantId("tenant_id", (req) => req.tenantId)],
  // The handler checks the version against those stored with the session.
  restoreVersion: [],
});
