import { type Mapping, mapRecord } from "#server/cli/import/mapping.ts";
import { floorMillis } from "#server/session/codec/convert.ts";
import { describe, expect, it } from "vitest";

import { SPRING_RECORDS } from "../../../kit/spring/records.ts";

type SpringRecord = (typeof SPRING_RECORDS)[number];

const PRINCIPAL = "sessionAttr:SPRING_SECURITY_CONTEXT.authentication.principal";
const INDEX_NAME =
  "sessionAttr:org.springframework.session.FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME";
const NO_LOGIN = { subject: "", actor: "" };

/** The records that cannot be imported without an option, by "<scenario>, <setup>". */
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

/** Returns the user that the importer would log in at the time of the recording. */
function importedLogin({ value, atMs, ttlMs }: SpringRecord, mapping: Partial<Mapping> = {}) {
  const item = mapRecord(
    { id: "old", value, expiresAtMs: ttlMs === -1 ? undefined : atMs + ttlMs },
    { format: "spring", origin: "import", ...mapping },
  );
  if (typeof item === "string") return NO_LOGIN;
  const end = item.idleExpiresAt ?? item.session?.lifetime?.notAfter;
  if (end !== undefined && floorMillis(end) <= atMs) return NO_LOGIN;
  return { subject: item.session?.subject, actor: item.session?.actor };
}

function loginOrRefusal(record: SpringRecord, mapping: Partial<Mapping>) {
  try {
    return importedLogin(record, mapping);
  } catch {
    return NO_LOGIN;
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
    "matches the Spring service's login: $scenario, $setup",
    (record) => {
      expect(importedLogin(record)).toEqual({ subject: record.subject, actor: record.actor });
    },
  );

  it.each(SPRING_RECORDS.filter((record) => refusalOf(record) !== undefined))(
    "is refused with a reason: $scenario, $setup",
    (record) => {
      expect(() => importedLogin(record)).toThrow(refusalOf(record));
    },
  );

  it.each([PRINCIPAL, `${PRINCIPAL}.username`, `${PRINCIPAL}.email`, INDEX_NAME, "creationTime"])(
    "imports no login that the Spring service rejects, with --map subject=%s",
    (subject) => {
      // Without Spring Security, the mapping is the only evidence of a login.
      const loggedOut = SPRING_RECORDS.filter(
        (record) =>
          record.subject === "" &&
          Object.keys(record.value).some((name) => name.includes("SPRING_SECURITY_")),
      );

      const granted = loggedOut
        .filter((record) => loginOrRefusal(record, { map: { subject } }) !== NO_LOGIN)
        .map(({ scenario, setup }) => `${scenario}, ${setup}`);

      expect(loggedOut.length).toBeGreaterThan(40);
      // The service cannot read this class from JSON. The record itself is a complete login.
      expect(granted.filter((name) => !name.startsWith("subclass of User, json"))).toEqual([]);
    },
  );

  it.each(recordsOf("custom user", "switch between custom users", "second factor: custom user"))(
    "matches the Spring service's login once the name is mapped: $scenario, $setup",
    (record) => {
      expect(importedLogin(record, { map: { subject: `${PRINCIPAL}.email` } })).toEqual({
        subject: record.subject,
        actor: record.actor,
      });
    },
  );

  it.each(recordsOf("second factor: not authenticated", "switch user"))(
    "matches the Spring service's login if the context has another name: $scenario, $setup",
    (record) => {
      const fields = Object.entries(record.value).map(
        ([name, bytes]) => [name.replace("SPRING_SECURITY_", "SHOP_"), bytes] as const,
      );
      const subject = "sessionAttr:SHOP_CONTEXT.authentication.principal.username";

      expect(
        importedLogin({ ...record, value: Object.fromEntries(fields) }, { map: { subject } }),
      ).toEqual({
        subject: record.subject,
        actor: record.actor,
      });
    },
  );

  it.each(recordsOf("custom token"))("accepts a class named by --login-class: $setup", (record) => {
    const loginClass = ["recorder.Service$SmsToken"];

    expect(() => importedLogin(record, { loginClass })).toThrow("add --map subject=");
    expect(importedLogin(record, { loginClass, map: { subject: PRINCIPAL } }).subject).toBe("ada");
  });

  it.each(recordsOf("form login", "second factor: interim role", "index name only"))(
    "matches the Spring service's login given --require-role: $scenario, $setup",
    (record) => {
      expect(importedLogin(record, { requireRole: ["ROLE_USER"] }).subject).toBe(record.subject);
    },
  );

  it.each([
    ["switch user", "creationTime", "the session is an impersonation"],
    ["index name of another user", INDEX_NAME, "differs from that of the logged-in user"],
    ["oidc", `${PRINCIPAL}.email`, "a user is logged in, but"],
  ])("refuses %s with --map subject=%s", (scenario, subject, reason) => {
    for (const record of recordsOf(scenario)) {
      expect(() => importedLogin(record, { map: { subject } })).toThrow(reason);
    }
  });

  it.each(recordsOf("index name only"))(
    "uses the index name if it is mapped as the subject: $setup",
    (record) => {
      expect(importedLogin(record, { map: { subject: INDEX_NAME } }).subject).toBe("grace");
    },
  );

  it.each(["creationTime", "lastAccessedTime", "maxInactiveInterval"])(
    "refuses a hash without %s, as Spring does",
    (field) => {
      for (const record of recordsOf("form login")) {
        const rest = Object.entries(record.value).filter(([name]) => name !== field);

        expect(() => importedLogin({ ...record, value: Object.fromEntries(rest) })).toThrow(field);
      }
    },
  );
});
