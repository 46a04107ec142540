import { FIND_RULES } from "#server/rpc/validation/admin-rules.ts";
import {
  findViolation,
  CLOCK_SKEW_MS,
  enforceRules,
  type RuleTable,
} from "#server/rpc/validation/field-rules.ts";
import {
  REVOKE_RULES,
  REVOKE_SUBJECT_RULES,
  revokeTenantRules,
} from "#server/rpc/validation/revoke-rules.ts";
import {
  BATCH_RULES,
  BEGIN_LOGIN_RULES,
  DELEGATE_RULES,
  GET_RULES,
  LIST_RULES,
  LOOKUP_RULES,
  clockDependentRules,
  TOUCH_ITEM_RULES,
  TOUCH_RULES,
  UPDATE_RULES,
  UPDATE_SUBJECT_RULES,
  VALIDATE_RULES,
} from "#server/rpc/validation/session-rules.ts";
import {
  type InitiatingEntity,
  TouchSessionsRequest_Item,
  CreateSessionRequest,
  FindSessionsRequest,
  GetSessionRequest,
  ListSessionsRequest,
  RevocationReason,
  RevokeSessionRequest,
  RevokeSubjectSessionsRequest,
  RevokeTenantSessionsRequest,
  RotateSessionRequest,
  RotationTrigger,
  TouchSessionsRequest,
  UpdateSessionRequest,
  UpdateSubjectSessionsRequest,
  ValidateSessionRequest,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

const NOW_MS = 1_800_000_000_000;
const SESSION_ID = `0f${"a".repeat(22)}`;
const timed = clockDependentRules(() => NOW_MS);
const provider = {
  issuer: "i",
  clientId: "c",
  subject: "s",
  sessionId: "s",
  issuedAt: { seconds: 1n, nanos: 0 },
};

interface RuleCase {
  readonly name: string;
  readonly table: RuleTable<never>;
  readonly valid: object;
}

/** Each table of field rules, with a message that satisfies all of its rules. */
const RULE_CASES: readonly RuleCase[] = [
  { name: "CreateSession", table: timed.create, valid: createRequest({ provider }) },
  {
    name: "RotateSession",
    table: timed.rotate,
    valid: rotateRequest({ bindSubject: "s", provider }),
  },
  {
    name: "ValidateSession",
    table: VALIDATE_RULES,
    valid: ValidateSessionRequest.create({ tenantId: "t", binding: {}, requirements: {} }),
  },
  { name: "BatchValidateSessions", table: BATCH_RULES, valid: { items: [] } },
  { name: "TouchSessions", table: TOUCH_RULES, valid: TouchSessionsRequest.create() },
  { name: "TouchSessions item", table: TOUCH_ITEM_RULES, valid: touchItem() },
  {
    name: "GetSession",
    table: GET_RULES,
    valid: GetSessionRequest.create({ sessionId: SESSION_ID, tenantId: "t" }),
  },
  {
    name: "ListSessions",
    table: LIST_RULES,
    valid: ListSessionsRequest.create({ tenantId: "t", subject: "s" }),
  },
  {
    name: "LookupSessions",
    table: LOOKUP_RULES,
    valid: { tenantId: "t", clientId: "", label: "l" },
  },
  {
    name: "UpdateSession",
    table: UPDATE_RULES,
    valid: UpdateSessionRequest.create({ sessionId: SESSION_ID, tenantId: "t" }),
  },
  { name: "DelegateSession", table: DELEGATE_RULES, valid: { tenantId: "t", audience: ["a"] } },
  { name: "BeginLogin", table: BEGIN_LOGIN_RULES, valid: { tenantId: "t" } },
  {
    name: "UpdateSubjectSessions",
    table: UPDATE_SUBJECT_RULES,
    valid: UpdateSubjectSessionsRequest.create({ tenantId: "t", subject: "s" }),
  },
  { name: "RevokeSession", table: REVOKE_RULES, valid: revokeRequest() },
  {
    name: "RevokeSubjectSessions",
    table: REVOKE_SUBJECT_RULES,
    valid: RevokeSubjectSessionsRequest.create({ tenantId: "t", subject: "s" }),
  },
  {
    name: "RevokeTenantSessions",
    table: revokeTenantRules(() => NOW_MS),
    valid: RevokeTenantSessionsRequest.create({ tenantId: "t" }),
  },
  { name: "FindSessions", table: FIND_RULES, valid: FindSessionsRequest.create() },
];

describe.each(RULE_CASES)("the rules of $name", ({ table, valid }) => {
  it("accept a valid message", () => {
    expect(brokenField(table, valid)).toBeUndefined();
  });

  const limited = table.flatMap(({ field, limit }) =>
    limit === undefined ? [] : [{ field, limit }],
  );

  // S-43: the cases are generated from the rule table, so that every field with a limit is tested.
  it.each(limited)(
    "accept $field at its limits and reject it just beyond them",
    ({ field, limit }) => {
      const values = {
        bytes: (size: number) => "x".repeat(size),
        items: (size: number) =>
          Array.from({ length: size }, () =>
            field === "header_audiences" ? { callers: ["x"] } : "x",
          ),
        value: (size: number) => size,
      };
      function at(size: number) {
        return brokenField(table, withField(valid, field, values[limit.kind](size)));
      }

      expect(at(limit.max + 1)).toBe(field);
      expect(at(limit.max)).not.toBe(field);
      expect(at(limit.min)).not.toBe(field);
      if (limit.min > 0) expect(at(limit.min - 1)).toBe(field);
    },
  );

  const texts = limited.filter(
    ({ field, limit }) => limit.kind === "bytes" && limit.max % 2 === 0 && field !== "request_id",
  );

  it.each(texts)("count $field in UTF-8 bytes", ({ field, limit }) => {
    const half = "é".repeat(limit.max / 2);

    expect(brokenField(table, withField(valid, field, half))).toBeUndefined();
    expect(brokenField(table, withField(valid, field, `${half}é`))).toBe(field);
  });

  it("report the field, limit and size of an oversized value, but never the value", () => {
    for (const { field, limit } of limited) {
      if (limit.kind !== "bytes") continue;
      const canary = "canary".repeat(limit.max);
      const message = errorOf(table, withField(valid, field, canary));

      expect(message).toMatch(
        new RegExp(`^Invalid field "${field}": it must be .*\\b${limit.max} `),
      );
      expect(message).toContain(`, but it has ${canary.length} bytes; send a shorter value`);
      expect(message).not.toContain("canary");
    }
  });
});

describe("the error for an invalid field", () => {
  it.each<[Partial<CreateSessionRequest>, string]>([
    [
      { tenantId: "" },
      'Invalid field "tenant_id": it must be 1 to 128 bytes of UTF-8 without control characters, but it is empty; set a value',
    ],
    [{ subject: "a\nb" }, "but it contains control characters or invalid UTF-8; remove them"],
    [
      { requestId: "é" },
      "printable ASCII characters, but it contains other characters; remove them",
    ],
    [{ aal: 4 }, '"aal": it must be from 0 to 3, but it is 4; correct the request before retrying'],
    [
      { amr: Array.from({ length: 17 }, () => "pwd") },
      "at most 16 items, but it has 17; send fewer",
    ],
    [{ amr: ["a b"] }, "from [A-Za-z0-9_.:-]; correct the request before retrying"],
    [{ retrySecret: Buffer.alloc(1) }, "empty or exactly 32 bytes, but it has 1 byte; correct"],
    [{ attributes: new Map([["k".repeat(129), ""]]) }, "but one key has 129 bytes; rename"],
  ])("reports what was found and what to do (%#)", (fields, expected) => {
    expect(errorOf(timed.create, createRequest(fields))).toContain(expected);
  });

  it("identifies a list entry by its index and size", () => {
    const request = UpdateSessionRequest.create({
      sessionId: SESSION_ID,
      remove: ["a", "é".repeat(65)],
    });

    expect(errorOf(UPDATE_RULES, request)).toBe(
      'Invalid field "remove": it must be a list of keys of 1 to 128 bytes each, ' +
        "but the entry at index 1 has 130 bytes; correct or remove it",
    );
  });

  it("lists the valid values of an enum", () => {
    const request = { ...revokeRequest(), propagation: 4 as RevokeSessionRequest["propagation"] };

    expect(errorOf(REVOKE_RULES, request)).toContain(
      "one of UNSPECIFIED, COMMITTED, REPLICATED, EVERYWHERE, but it is the number 4",
    );
  });
});

describe("identifiers", () => {
  const fields = ["tenant_id", "subject", "client_id", "origin", "actor", "device.id", "policy"];

  it.each(fields)("%s rejects control characters (S-45, INC-05)", (field) => {
    const table = timed.create as RuleTable<never>;
    for (const bad of ["a\nb", "a\u0000b", "\u001b[31m", "a\u0085b", "a\ufffdb"]) {
      expect(brokenField(table, withField(createRequest(), field, bad))).toBe(field);
    }
    expect(brokenField(table, withField(createRequest(), field, "Zoë {x} 日本"))).toBeUndefined();
  });
});

describe("request ids", () => {
  it("are at most 64 printable ASCII characters", () => {
    function at(requestId: string) {
      return findViolation(timed.create, createRequest({ requestId }))?.field;
    }

    expect(at("~".repeat(64))).toBeUndefined();
    expect(at("~".repeat(65))).toBe("request_id");
    expect(at("é")).toBe("request_id");
    expect(at("a\nb")).toBe("request_id");
  });
});

describe("enums", () => {
  it("reject a number that the .proto file does not define (S-43)", () => {
    function at(fields: Partial<RevokeSessionRequest>) {
      return findViolation(REVOKE_RULES, { ...revokeRequest(), ...fields })?.field;
    }

    expect(at({ reason: 10 as RevocationReason })).toBe("reason");
    expect(at({ reason: -1 as RevocationReason })).toBe("reason");
    expect(at({ initiatingEntity: 5 as InitiatingEntity })).toBe("initiating_entity");
    expect(at({ propagation: 4 as RevokeSessionRequest["propagation"] })).toBe("propagation");
    expect(at({ reason: RevocationReason.REPLACED })).toBeUndefined();
  });

  it("require a rotation trigger, because defaulting to PERIODIC would allow session fixation", () => {
    expect(findViolation(timed.rotate, rotateRequest({ trigger: 0 }))?.field).toBe("trigger");
  });
});

describe("instants and durations", () => {
  function createdAt(seconds: bigint, nanos = 0) {
    return findViolation(timed.create, createRequest({ authenticatedAt: { seconds, nanos } }))
      ?.field;
  }

  it("accept a future authenticated_at only within the allowed clock skew", () => {
    const latest = BigInt((NOW_MS + CLOCK_SKEW_MS) / 1000);

    expect(createdAt(latest)).toBeUndefined();
    expect(createdAt(latest + 1n)).toBe("authenticated_at");
    expect(createdAt(0n)).toBeUndefined();
    expect(createdAt(-1n)).toBe("authenticated_at");
    expect(createdAt(0n, 1_000_000_000)).toBe("authenticated_at");
    expect(createdAt(2n ** 63n - 1n)).toBe("authenticated_at");
  });

  it("reject a duration that is negative or above the protobuf maximum", () => {
    function at(seconds: bigint, nanos = 0) {
      return findViolation(TOUCH_ITEM_RULES, { ...touchItem(), idleFor: { seconds, nanos } })
        ?.field;
    }

    expect(at(0n)).toBeUndefined();
    expect(at(315_576_000_000n)).toBeUndefined();
    expect(at(315_576_000_001n)).toBe("items.idle_for");
    expect(at(-1n)).toBe("items.idle_for");
    expect(at(0n, -1)).toBe("items.idle_for");
  });
});

describe("secrets and digests", () => {
  it.each([1, 31, 33, 64])("a retry_secret of %d bytes is refused", (size) => {
    const request = createRequest({ retrySecret: Buffer.alloc(size) });
    expect(findViolation(timed.create, request)?.field).toBe("retry_secret");
  });

  it.each([0, 32])("a retry_secret of %d bytes is accepted", (size) => {
    expect(
      findViolation(timed.create, createRequest({ retrySecret: Buffer.alloc(size) })),
    ).toBeUndefined();
  });

  it.each([0, 31, 33])("a token_sha256 of %d bytes is refused", (size) => {
    const item = { ...touchItem(), tokenSha256: Buffer.alloc(size) };
    expect(findViolation(TOUCH_ITEM_RULES, item)?.field).toBe("items.token_sha256");
  });
});

describe("revisions", () => {
  function at(minRevision: ValidateSessionRequest["minRevision"]) {
    return findViolation(
      VALIDATE_RULES,
      ValidateSessionRequest.create({ tenantId: "t", minRevision }),
    )?.field;
  }

  it("must have a partition below 16, and a generation and sequence below 2^53", () => {
    const top = 2n ** 53n - 1n;

    expect(at({ partition: 15, generation: top, sequence: top })).toBeUndefined();
    expect(at({ partition: 16, generation: 0n, sequence: 0n })).toBe("min_revision");
    expect(at({ partition: 0, generation: top + 1n, sequence: 0n })).toBe("min_revision");
    expect(at({ partition: 0, generation: 0n, sequence: 2n ** 64n - 1n })).toBe("min_revision");
  });
});

describe("authentication methods", () => {
  it.each(["", "a b", "x".repeat(33), "é", "a\n"])("refuse %j", (method) => {
    expect(findViolation(timed.create, createRequest({ amr: [method] }))?.field).toBe("amr");
  });

  it("accept RFC 8176 names and URNs", () => {
    expect(
      findViolation(timed.create, createRequest({ amr: ["pwd", "urn:x.y-z_1"] })),
    ).toBeUndefined();
  });
});

describe("attributes", () => {
  it("have keys of 1 to 128 bytes", () => {
    function at(attributes: Map<string, string>) {
      return findViolation(timed.create, createRequest({ attributes }))?.field;
    }

    expect(at(new Map([["", "v"]]))).toBe("attributes");
    expect(at(new Map([["k".repeat(129), "v"]]))).toBe("attributes");
    expect(at(new Map([["__proto__", "v"]]))).toBeUndefined();
  });

  it("cannot be set and removed by one update", () => {
    const request = UpdateSessionRequest.create({ sessionId: SESSION_ID, remove: ["a"] });
    request.set.set("a", "1");

    expect(findViolation(UPDATE_RULES, request)?.field).toBe("remove");
  });
});

describe("session ids", () => {
  it.each([
    "",
    "10" + "a".repeat(22),
    "0F" + "a".repeat(22),
    "0f" + "a".repeat(21),
    `${SESSION_ID}a`,
  ])("refuse %j", (sessionId) => {
    expect(findViolation(GET_RULES, GetSessionRequest.create({ sessionId }))?.field).toBe(
      "session_id",
    );
  });
});

function createRequest(fields: Partial<CreateSessionRequest> = {}): CreateSessionRequest {
  return { ...CreateSessionRequest.create({ tenantId: "t", device: {} }), ...fields };
}

function rotateRequest(fields: Partial<RotateSessionRequest> = {}): RotateSessionRequest {
  return { ...RotateSessionRequest.create({ trigger: RotationTrigger.LOGIN }), ...fields };
}

function revokeRequest(): RevokeSessionRequest {
  return RevokeSessionRequest.create({
    target: { $case: "sessionId", value: SESSION_ID },
    tenantId: "t",
  });
}

function touchItem(): TouchSessionsRequest_Item {
  return TouchSessionsRequest_Item.create({
    sessionId: SESSION_ID,
    tokenSha256: Buffer.alloc(32),
  });
}

function errorOf(table: RuleTable<never>, message: object): string {
  try {
    enforceRules(table as RuleTable<object>, message);
  } catch (error) {
    return (error as Error).message;
  }
  throw new Error("The message violates no rule");
}

function brokenField(table: RuleTable<never>, message: object): string | undefined {
  return findViolation(table as RuleTable<object>, message)?.field;
}

/**
 * Returns a copy of the message with `value` at `path`, which uses the field names of the .proto
 * file.
 */
function withField(message: object, path: string, value: unknown): object {
  const [head = "", ...rest] = path.split(".");
  // The rules name an item's fields "items.<field>", but the message here is the item itself.
  if (head === "items" && rest.length > 0) return withField(message, rest.join("."), value);
  const key = head.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
  const inner = (message as Record<string, object>)[key] ?? {};
  return { ...message, [key]: rest.length === 0 ? value : withField(inner, rest.join("."), value) };
}
