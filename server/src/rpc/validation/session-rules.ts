import {
  type BatchValidateSessionsRequest,
  type CreateSessionRequest,
  type GetSessionRequest,
  type ListSessionsRequest,
  type LookupSessionsRequest,
  type RotateSessionRequest,
  RotationTrigger,
  type TouchSessionsRequest,
  type TouchSessionsRequest_Item,
  TouchMode,
  type UpdateSessionRequest,
  type ValidateSessionRequest,
  type RecoverSessionRequest,
} from "@coatcheck/proto";

import { ATTRIBUTES_MAX } from "../../session/policy.js";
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
} from "./field-rules.js";
import { device, lifetime, onlyForNewSession, timeout } from "./new-session-rules.js";
import {
  ownedSessionId,
  owner,
  optionalTenantId,
  optionalSessionId,
  SUBJECT_BYTES_MAX,
} from "./owner-rules.js";
import { providerLogin } from "./provider-rules.js";
import { TENANTS_MAX } from "./watch-rules.js";

/** The maximum batch size. `ATTRIBUTE_BYTES_MAX` keeps the response within the message limit. */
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
export const TENANT_BYTES = { bytesMin: 1, bytesMax: 128 };
/** The size limit of a client id, device id or origin. */
export const NAME_BYTES = { bytesMax: 128 };
/** The size limit of an IP address string. */
export const IP_BYTES = { bytesMax: 64 };
const LABEL_BYTES = { bytesMax: LABEL_BYTES_MAX };
const USER_AGENT_BYTES = { bytesMax: 512 };
const AAL = { min: 0, max: 3 };

/** The rule tables that compare timestamps with the current time. */
interface ClockDependentRules {
  readonly create: RuleTable<CreateSessionRequest>;
  readonly rotate: RuleTable<RotateSessionRequest>;
}

/** Builds the rules of CreateSession and RotateSession, which check timestamps against `nowMs`. */
export function clockDependentRules(nowMs: () => number): ClockDependentRules {
  return {
    create: rulesOf<CreateSessionRequest>({
      tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_BYTES)],
      subject: [identifier("subject", (m) => m.subject, { bytesMax: SUBJECT_BYTES_MAX })],
      policy: [identifier("policy", (m) => m.policy, NAME_BYTES)],
      clientId: [identifier("client_id", (m) => m.clientId, NAME_BYTES)],
      device: device<CreateSessionRequest>(),
      origin: [identifier("origin", (m) => m.origin, NAME_BYTES)],
      aal: [inRange("aal", (m) => m.aal, AAL)],
      amr: amr("amr", (m) => m.amr),
      authenticatedAt: [pastInstant("authenticated_at", (m) => m.authenticatedAt, nowMs)],
      attributes: attributes("attributes", (m) => m.attributes),
      actor: [identifier("actor", (m) => m.actor, { bytesMax: SUBJECT_BYTES_MAX })],
      requestId: [requestId((m) => m.requestId)],
      retrySecret: [
        withDetail(
          mustBe("retry_secret", "empty or exactly 32 bytes", ({ retrySecret }) =>
            [0, 32].includes(retrySecret.length),
          ),
          (m) => sizeDetail(m.retrySecret.length),
        ),
      ],
      lifetime: lifetime<CreateSessionRequest>(nowMs),
      privateAttributes: attributes("private_attributes", (m) => m.privateAttributes),
      provider: providerLogin<CreateSessionRequest>("provider", (m) => m.provider),
      label: [freeText("label", (m) => m.label, LABEL_BYTES)],
    }),
    rotate: rulesOf<RotateSessionRequest>(
      {
        // A malformed token is not an error. The response has the outcome MALFORMED.
        token: [],
        trigger: [knownEnum("trigger", (m) => m.trigger, withoutUnspecified(RotationTrigger))],
        bindSubject: [
          identifier("bind_subject", (m) => m.bindSubject, { bytesMax: SUBJECT_BYTES_MAX }),
        ],
        aal: [inRange("aal", (m) => m.aal, AAL)],
        amr: amr("amr", (m) => m.amr),
        authenticatedAt: [pastInstant("authenticated_at", (m) => m.authenticatedAt, nowMs)],
        requestId: [requestId((m) => m.requestId)],
        tenantId: [optionalTenantId("tenant_id", (m) => m.tenantId)],
        policy: [identifier("policy", (m) => m.policy, NAME_BYTES)],
        lifetime: lifetime<RotateSessionRequest>(nowMs),
        device: device<RotateSessionRequest>(),
        attributes: attributes("attributes", (m) => m.attributes),
        removeAttributes: removedKeysRule("remove_attributes", (m) => m.removeAttributes, {
          field: "attributes",
          read: (m) => m.attributes,
        }),
        privateAttributes: attributes("private_attributes", (m) => m.privateAttributes),
        provider: providerLogin<RotateSessionRequest>("provider", (m) => m.provider),
        label: [freeText("label", (m) => m.label, LABEL_BYTES)],
      },
      [
        onlyForNewSession("policy", (m) => m.policy === ""),
        onlyForNewSession("lifetime", (m) => m.lifetime === undefined),
        onlyForNewSession("device", (m) => m.device === undefined),
        onlyForNewSession("attributes", (m) => m.attributes.size === 0),
        onlyForNewSession("remove_attributes", (m) => m.removeAttributes.length === 0),
        onlyForNewSession("private_attributes", (m) => m.privateAttributes.size === 0),
        onlyForNewSession("provider", (m) => m.provider === undefined),
        onlyForNewSession("label", (m) => m.label === ""),
        unsetIfPeriodic("bind_subject", (m) => m.bindSubject === ""),
        unsetIfPeriodic("aal", (m) => m.aal === 0),
        unsetIfPeriodic("amr", (m) => m.amr.length === 0),
        unsetIfPeriodic("authenticated_at", (m) => m.authenticatedAt === undefined),
      ],
    ),
  };
}

/** The rules of ValidateSession, and of each item of a batch. */
export const VALIDATE_RULES = rulesOf<ValidateSessionRequest>(
  {
    // With `any_tenant`, skip this check. A cross-field rule below requires an empty tenant_id.
    tenantId: [identifier("tenant_id", (m) => (m.anyTenant ? "any" : m.tenantId), TENANT_BYTES)],
    anyTenant: {
      tenantIds: [
        itemCount("any_tenant.tenant_ids", (m) => m.anyTenant?.tenantIds ?? [], TENANTS_MAX),
        withDetail(
          mustBe(
            "any_tenant.tenant_ids",
            "a list of tenant ids of 1 to 128 bytes each",
            ({ anyTenant }) =>
              anyTenant?.tenantIds.every(
                (id) => id !== "" && utf8Bytes(id) <= TENANT_BYTES.bytesMax,
              ) ?? true,
          ),
          (m) => entryDetail(m.anyTenant?.tenantIds ?? [], TENANT_BYTES.bytesMax),
        ),
      ],
    },
    // A malformed token is not an error. The response has the outcome MALFORMED.
    token: [],
    touch: [knownEnum("touch", (m) => m.touch, TouchMode)],
    audienceClientIds: [
      itemCount("audience_client_ids", (m) => m.audienceClientIds, 16),
      withDetail(
        mustBe("audience_client_ids", "a list of client ids of 1 to 128 bytes each", (m) =>
          m.audienceClientIds.every((id) => id !== "" && utf8Bytes(id) <= NAME_BYTES.bytesMax),
        ),
        (m) => entryDetail(m.audienceClientIds, NAME_BYTES.bytesMax),
      ),
    ],
    binding: {
      ipAddress: [freeText("binding.ip_address", (m) => m.binding?.ipAddress ?? "", IP_BYTES)],
      userAgent: [
        freeText("binding.user_agent", (m) => m.binding?.userAgent ?? "", USER_AGENT_BYTES),
      ],
      deviceId: [identifier("binding.device_id", (m) => m.binding?.deviceId ?? "", NAME_BYTES)],
    },
    requirements: {
      minAal: [inRange("requirements.min_aal", (m) => m.requirements?.minAal ?? 0, AAL)],
      maxAuthAge: [duration("requirements.max_auth_age", (m) => m.requirements?.maxAuthAge)],
      requiredAmr: amr("requirements.required_amr", (m) => m.requirements?.requiredAmr ?? []),
    },
    minRevision: [revision("min_revision", (m) => m.minRevision)],
    followed: {
      sessionId: [optionalSessionId("followed.session_id", (m) => m.followed?.sessionId)],
      tokenFamily: [
        revision("followed.token_family", (m) => m.followed?.tokenFamily),
        mustBe("followed.token_family", "copied from an earlier VALID response", ({ followed }) => {
          return followed === undefined || followed.tokenFamily !== undefined;
        }),
      ],
    },
  },
  [
    mustBe("any_tenant", "unset if tenant_id or followed is set", (m) => {
      return m.anyTenant === undefined || (m.tenantId === "" && m.followed === undefined);
    }),
    mustBe("token", "empty if followed is set", (m) => m.followed === undefined || m.token === ""),
    mustBe("touch", "PEEK if followed is set", (m) => {
      return m.followed === undefined || m.touch === TouchMode.PEEK;
    }),
  ],
);

/** The rules of a whole batch. Each item is checked by `VALIDATE_RULES` and fails on its own. */
export const BATCH_RULES = rulesOf<BatchValidateSessionsRequest>({
  items: [itemCount("items", (m) => m.items, BATCH_ITEMS_MAX)],
});

export const TOUCH_RULES = rulesOf<TouchSessionsRequest>({
  items: [itemCount("items", (m) => m.items, TOUCH_ITEMS_MAX)],
});

export const TOUCH_ITEM_RULES = rulesOf<TouchSessionsRequest_Item>({
  sessionId: [sessionId("items.session_id", (m) => m.sessionId)],
  tokenSha256: [
    withDetail(
      mustBe("items.token_sha256", "32 bytes", (m) => m.tokenSha256.length === 32),
      (m) => sizeDetail(m.tokenSha256.length),
    ),
  ],
  idleFor: [duration("items.idle_for", (m) => m.idleFor)],
  tenantId: [optionalTenantId("items.tenant_id", (m) => m.tenantId)],
});

export const GET_RULES = rulesOf<GetSessionRequest>({
  sessionId: [sessionId("session_id", (m) => m.sessionId)],
  ...owner<GetSessionRequest>(),
  attributeKeys: [
    itemCount("attribute_keys", (m) => m.attributeKeys, ATTRIBUTES_MAX),
    attributeKeys("attribute_keys", (m) => m.attributeKeys),
  ],
  attributePrefix: [
    freeText("attribute_prefix", (m) => m.attributePrefix, { bytesMax: ATTRIBUTE_KEY_BYTES_MAX }),
  ],
  // Both true and false are valid.
  includeHistory: [],
  // The handler checks the caller's role.
  includePrivate: [],
});

export const LIST_RULES = rulesOf<ListSessionsRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_BYTES)],
  subject: [identifier("subject", (m) => m.subject, { bytesMin: 1, bytesMax: SUBJECT_BYTES_MAX })],
  pageSize: [inRange("page_size", (m) => m.pageSize, { min: 0, max: PAGE_SIZE_MAX })],
  // The handler validates the page token when it parses it.
  pageToken: [],
  deviceId: [identifier("device_id", (m) => m.deviceId, NAME_BYTES)],
});

export const LOOKUP_RULES = rulesOf<LookupSessionsRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_BYTES)],
  clientId: [identifier("client_id", (m) => m.clientId, NAME_BYTES)],
  label: [freeText("label", (m) => m.label, { ...LABEL_BYTES, bytesMin: 1 })],
});

export const UPDATE_RULES = rulesOf<UpdateSessionRequest>({
  sessionId: [
    optionalSessionId("session_id", (m) => (m.ownedSessionId === "" ? m.sessionId : undefined)),
  ],
  ownedSessionId: [
    ...ownedSessionId<UpdateSessionRequest>((m) =>
      m.ownedSessionId === "" ? undefined : m.ownedSessionId,
    ),
    mustBe("owned_session_id", "empty if session_id is set", (m) => {
      return m.ownedSessionId === "" || m.sessionId === "";
    }),
  ],
  set: attributes("set", (m) => m.set),
  remove: removedKeysRule("remove", (m) => m.remove, { field: "set", read: (m) => m.set }),
  setPrivate: attributes("set_private", (m) => m.setPrivate),
  removePrivate: removedKeysRule("remove_private", (m) => m.removePrivate, {
    field: "set_private",
    read: (m) => m.setPrivate,
  }),
  idleTimeout: timeout("idle_timeout", (m) => m.idleTimeout),
  expectedVersion: [
    mustBe(
      "expected_version",
      "below 2^53",
      (m) => m.expectedVersion === undefined || m.expectedVersion < 2n ** 53n,
    ),
  ],
  // Both true and false are valid.
  invalidateCaches: [],
  requestId: [requestId((m) => m.requestId)],
  ...owner<UpdateSessionRequest>(),
});

/** The rules of a map of attributes. The handler checks its size against the session's policy. */
function attributes<Message>(
  field: string,
  read: (message: Message) => ReadonlyMap<string, string>,
): RuleTable<Message> {
  function badKey(message: Message): string | undefined {
    return [...read(message).keys()].find((key) => !isAttributeKey(key));
  }
  const constraint = `a map with keys of 1 to ${ATTRIBUTE_KEY_BYTES_MAX} bytes`;
  return [
    withDetail(
      mustBe(field, constraint, (m) => badKey(m) === undefined),
      (m) => `one key has ${utf8Bytes(badKey(m) ?? "")} bytes; rename that attribute`,
    ),
  ];
}

/** The rules of a list of attributes to remove, given the field with the attributes to set. */
function removedKeysRule<Message>(
  field: string,
  read: (message: Message) => readonly string[],
  set: {
    readonly field: string;
    readonly read: (message: Message) => ReadonlyMap<string, string>;
  },
): RuleTable<Message> {
  return [
    itemCount(field, read, ATTRIBUTES_MAX),
    attributeKeys(field, read),
    mustBe(field, `a list of keys that do not also appear in the ${set.field} field`, (m) => {
      return !read(m).some((key) => set.read(m).has(key));
    }),
  ];
}

function attributeKeys<Message>(
  field: string,
  read: (message: Message) => readonly string[],
): FieldRule<Message> {
  const constraint = `a list of keys of 1 to ${ATTRIBUTE_KEY_BYTES_MAX} bytes each`;
  return withDetail(
    mustBe(field, constraint, (m) => read(m).every(isAttributeKey)),
    (m) => entryDetail(read(m), ATTRIBUTE_KEY_BYTES_MAX),
  );
}

function isAttributeKey(key: string): boolean {
  return key !== "" && utf8Bytes(key) <= ATTRIBUTE_KEY_BYTES_MAX;
}

function unsetIfPeriodic(
  field: string,
  isAbsent: (message: RotateSessionRequest) => boolean,
): FieldRule<RotateSessionRequest> {
  return mustBe(
    field,
    "unset if trigger is PERIODIC",
    (message) => message.trigger !== RotationTrigger.PERIODIC || isAbsent(message),
  );
}

function withoutUnspecified(values: Readonly<Record<string, number>>): Record<string, number> {
  return Object.fromEntries(Object.entries(values).filter(([name]) => name !== "UNSPECIFIED"));
}

export const RECOVER_RULES = rulesOf<RecoverSessionRequest>({
  // A malformed token is not an error. The response has the outcome MALFORMED.
  recoveryToken: [],
  requestId: [requestId((m) => m.requestId)],
  tenantId: [optionalTenantId("tenant_id", (m) => m.tenantId)],
  // The handler checks the version against those stored with the session.
  restoreVersion: [],
});
