import { type Mapping, mapRecord } from "#server/cli/import/mapping.js";
import { floorMillis } from "#server/session/codec/convert.js";
import { describe, expect, it } from "vitest";

import { SPRING_RECORDS } from "../../../kit/spring/records.js";

type SpringRecord = (typeof SPRING_RECORDS)[number];

const PRINCIPAL = "sessionAttr:SPRING_SECURITY_CONTEXT.authentication.principal";
const INDEX_NAME =
  "sessionAttr:org.springframework.session.FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME";
const NOBODY = { subject: "", actor: "" };

/** The records that cannot be judged without an option, by "<scenario>, <setup>". */
const REFUSALS: readonly (readonly [RegExp, string])[] = [
  [/^(?:custom user|subclass of User|switch between custom users),/, "add --map subject="],
  [/^index name only,/, "add --map subject="],
  [/^(?:custom token,|second factor: custom token, java)/, "--login-class"],
  [/^(?:jwt|opaque|one-time token), json/, "--login-class"],
  [/^second factor: interim role,/, "--require-role"],
  [/^switch user from a custom user,/, "--map actor="],
  [/^name 006100640061d83d,/, "is not valid Unicode"],
];

function refusalOf({ scenario, setup }: SpringRecord): string | undefined {
  return REFUSALS.find(([pattern]) => pattern.test(`${scenario}, ${setup}`))?.[1];
}

/** Returns who the importer would log in at the time of the recording. */
function verdict({ value, atMs, ttlMs }: SpringRecord, mapping: Partial<Mapping> = {}) {
  const item = mapRecord(
    { id: "old", value, expiresAtMs: ttlMs === -1 ? undefined : atMs + ttlMs },
    { format: "spring", origin: "import", ...mapping },
  );
  if (typeof item === "string") return NOBODY;
  const end = item.idleExpiresAt ?? item.session?.lifetime?.notAfter;
  if (end !== undefined && floorMillis(end) <= atMs) return NOBODY;
  return { subject: item.session?.subject, actor: item.session?.actor };
}

function verdictOrRefusal(record: SpringRecord, mapping: Partial<Mapping>) {
  try {
    return verdict(record, mapping);
  } catch {
    return NOBODY;
  }
}

function recordsOf(...scenarios: string[]): SpringRecord[] {
  return scenarios.flatMap((name) => {
    const records = SPRING_RECORDS.filter(({ scenario }) => scenario === name);
    if (records.length === 0) throw new Error(`No record of ${name}`);
    return records;
  });
}

describe("the import of a recorded Spring session", () => {
  it.each(SPRING_RECORDS.filter((record) => refusalOf(record) === undefined))(
    "agrees with the service: $scenario, $setup",
    (record) => {
      expect(verdict(record)).toEqual({ subject: record.subject, actor: record.actor });
    },
  );

  it.each(SPRING_RECORDS.filter((record) => refusalOf(record) !== undefined))(
    "is refused with a reason: $scenario, $setup",
    (record) => {
      expect(() => verdict(record)).toThrow(refusalOf(record));
    },
  );

  it.each([PRINCIPAL, `${PRINCIPAL}.username`, `${PRINCIPAL}.email`, INDEX_NAME, "creationTime"])(
    "logs in nobody whom the service does not, with --map subject=%s",
    (subject) => {
      // Without Spring Security, the mapping is the only statement about the login.
      const loggedOut = SPRING_RECORDS.filter(
        (record) =>
          record.subject === "" &&
          Object.keys(record.value).some((name) => name.includes("SPRING_SECURITY_")),
      );

      const granted = loggedOut
        .filter((record) => verdictOrRefusal(record, { map: { subject } }) !== NOBODY)
        .map(({ scenario, setup }) => `${scenario}, ${setup}`);

      expect(loggedOut.length).toBeGreaterThan(40);
      // The service cannot read this class from JSON. The record itself is a complete login.
      expect(granted.filter((name) => !name.startsWith("subclass of User, json"))).toEqual([]);
    },
  );

  it.each(recordsOf("custom user", "switch between custom users", "second factor: custom user"))(
    "agrees with the service once the name is mapped: $scenario, $setup",
    (record) => {
      expect(verdict(record, { map: { subject: `${PRINCIPAL}.email` } })).toEqual({
        subject: record.subject,
        actor: record.actor,
      });
    },
  );

  it.each(recordsOf("second factor: not authenticated", "switch user"))(
    "agrees with the service if the context has another name: $scenario, $setup",
    (record) => {
      const fields = Object.entries(record.value).map(
        ([name, bytes]) => [name.replace("SPRING_SECURITY_", "SHOP_"), bytes] as const,
      );
      const subject = "sessionAttr:SHOP_CONTEXT.authentication.principal.username";

      expect(
        verdict({ ...record, value: Object.fromEntries(fields) }, { map: { subject } }),
      ).toEqual({
        subject: record.subject,
        actor: record.actor,
      });
    },
  );

  it.each(recordsOf("custom token"))("accepts a class named by --login-class: $setup", (record) => {
    const loginClass = ["recorder.Service$SmsToken"];

    expect(() => verdict(record, { loginClass })).toThrow("add --map subject=");
    expect(verdict(record, { loginClass, map: { subject: PRINCIPAL } }).subject).toBe("ada");
  });

  it.each(recordsOf("form login", "second factor: interim role", "index name only"))(
    "agrees with the service given --require-role: $scenario, $setup",
    (record) => {
      expect(verdict(record, { requireRole: ["ROLE_USER"] }).subject).toBe(record.subject);
    },
  );

  it.each([
    ["switch user", "creationTime", "the session is an impersonation"],
    ["index name of another user", INDEX_NAME, "differs from that of the logged-in user"],
    ["oidc", `${PRINCIPAL}.email`, "a user is logged in, but"],
  ])("refuses %s with --map subject=%s", (scenario, subject, reason) => {
    for (const record of recordsOf(scenario)) {
      expect(() => verdict(record, { map: { subject } })).toThrow(reason);
    }
  });

  it.each(recordsOf("index name only"))("takes the index name if asked to: $setup", (record) => {
    expect(verdict(record, { map: { subject: INDEX_NAME } }).subject).toBe("grace");
  });

  it.each(["creationTime", "lastAccessedTime", "maxInactiveInterval"])(
    "refuses a hash without %s, as Spring does",
    (field) => {
      for (const record of recordsOf("form login")) {
        const rest = Object.entries(record.value).filter(([name]) => name !== field);

        expect(() => verdict({ ...record, value: Object.fromEntries(rest) })).toThrow(field);
      }
    },
  );
});
