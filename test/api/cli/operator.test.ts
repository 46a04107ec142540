import { randomUUID } from "node:crypto";

import type { Store } from "#server/store/store.ts";
import { ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { type CliResult, runCli } from "../../kit/process/run-cli.ts";
import { boundStore, storeUnderTest } from "../../kit/store/wrapped-store.ts";

let store: Store;
let tenantId = "";

const authority = await suiteDeployment(PRODUCTION_TIMING).startAuthority({
  createStore: (options) => (store = storeUnderTest.create(options)),
});
const { api } = authority;

beforeEach(() => {
  tenantId = `tenant-${randomUUID()}`;
});

async function coatcheck(...args: readonly string[]): Promise<CliResult> {
  return await runCli(args, { COATCHECK_TARGET: authority.address });
}

async function json(...args: readonly string[]): Promise<unknown> {
  const { stdout, stderr, code } = await coatcheck("--json", ...args);
  expect([code, stderr]).toEqual([0, ""]);
  return JSON.parse(stdout);
}

async function create(subject = "alice"): Promise<string> {
  const { session } = await api.create({ tenantId, subject });
  return session?.sessionId ?? "";
}

describe("coatcheck sessions", () => {
  it("lists and revokes a session, and then shows why it ended", async () => {
    const sessionId = await create();

    expect(await json("sessions", "list", tenantId, "alice")).toMatchObject([
      { session_id: sessionId, state: "active", subject: "alice" },
    ]);
    const revoked = await json(
      ...["sessions", "revoke", sessionId, "--reason", "account_disabled", "--note", "ticket 7"],
    );
    expect(revoked).toMatchObject({
      session_id: sessionId,
      already_revoked: false,
      reached: "committed",
      effective_within_ms: 3003,
    });
    expect(await json("sessions", "get", sessionId)).toMatchObject({
      state: "revoked",
      ended_reason: "account_disabled",
      ended_by: "admin",
    });
    expect(await json("audit", "--session", sessionId)).toMatchObject([
      { method: "RevokeSession", reason_admin: "ticket 7", status: "OK" },
      { method: "CreateSession", caller: "local" },
    ]);
  });

  it("revokes a subject's sessions except the one in --except", async () => {
    const exempt = await create();
    const ended = await create();

    const reply = await json("sessions", "revoke-subject", tenantId, "alice", "--except", exempt);
    const table = await coatcheck("sessions", "list", tenantId, "alice");

    expect(reply).toMatchObject({ subject: "alice", revoked_estimate: 1 });
    expect(table.stdout).toContain("SESSION_ID");
    expect(table.stdout).toContain(exempt);
    expect(table.stdout).not.toContain(ended);
  });

  it("shows the browser, address and last activity of each session", async () => {
    const phone =
      "Mozilla/5.0 (iPhone; CPU iPhone OS 17_4 like Mac OS X) AppleWebKit/605.1.15 " +
      "(KHTML, like Gecko) Version/17.4 Mobile/15E148 Safari/604.1";
    const created = { tenantId, subject: "alice" };
    const phoneDevice = { id: "", name: "", ipAddress: "203.0.113.7", userAgent: phone };
    const { session } = await api.create({ ...created, device: phoneDevice });
    await api.create({
      ...created,
      device: { ...phoneDevice, userAgent: `\u001b[2J${"x".repeat(500)}` },
    });
    await create("bob");

    const [list, found, got] = await Promise.all([
      coatcheck("sessions", "list", tenantId, "alice"),
      coatcheck("sessions", "find", "--tenant", tenantId, "--subject", "alice"),
      json("sessions", "get", session?.sessionId ?? ""),
    ]);

    // Scripts read piped tables by position, so the columns of the last release come first.
    expect(list.stdout).toMatch(/^SESSION_ID +CREATED_AT +LAST_SEEN_AT +CLIENT_ID +DEVICE +IP_/);
    expect(found.stdout).toMatch(/^SESSION_ID +CLIENT_ID +DEVICE +ORIGIN +CREATED_AT +LAST_SEEN/);
    for (const { stdout } of [list, found]) {
      expect(stdout).toMatch(/203\.0\.113\.7 +Safari 17 on iOS \(mobile\)/);
      expect(stdout).toContain("\u00b7[2Jxxx");
      expect(stdout.trimEnd().split("\n")).toHaveLength(3);
    }
    expect(got).toMatchObject({
      browser: "Safari 17 on iOS (mobile)",
      user_agent: phone,
      ip_address: "203.0.113.7",
    });
  });

  it("replaces terminal control characters in session data before printing it (S-45)", async () => {
    const { session } = await api.create({ tenantId, device: device("\u001b[2Jphone\r\n") });

    const { stdout } = await coatcheck("sessions", "get", session?.sessionId ?? "");

    expect(stdout).toContain("\u00b7[2Jphone");
    expect(stdout).not.toMatch(/[\u001b\r]/);
  });

  it("exits with 1 if the session does not exist", async () => {
    const missing = `00${"a".repeat(22)}`;

    expect(await coatcheck("sessions", "get", missing)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("NOT_FOUND SESSION_NOT_FOUND") as string,
    });
    expect(await coatcheck("sessions", "revoke", missing)).toMatchObject({
      code: 1,
      stderr: `Session ${missing} was not found.\n`,
    });
  });
});

describe("coatcheck sessions find, revoke-listed and revoke-tenant", () => {
  const YES = ["--yes", "--note", "ticket 9"] as const;

  async function runWithInput(input: string, ...args: readonly string[]): Promise<CliResult> {
    return await runCli(args, { COATCHECK_TARGET: authority.address }, `${input}\n`);
  }

  it("finds sessions, and revokes only the listed ones", async () => {
    const device = { id: "kiosk", name: "", ipAddress: "192.0.2.9", userAgent: "" };
    const found = (await api.create({ tenantId, device })).session?.sessionId ?? "";
    const other = await create();
    const filter = ["--tenant", tenantId, "--device", "kiosk"] as const;

    expect(await json("sessions", "find", ...filter)).toMatchObject([{ session_id: found }]);
    const { stdout: ids } = await coatcheck("sessions", "find", ...filter, "--ids");
    const listed = ["sessions", "revoke-listed", "-"] as const;
    const unanswered = await runWithInput(ids, ...listed);
    const { stdout } = await runWithInput(ids, "--json", ...listed, ...YES);
    const again = await runWithInput(ids, "--json", ...listed, ...YES);

    expect(ids).toBe(`${found}\n`);
    expect(unanswered).toMatchObject({ code: 2, stdout: "" });
    expect(JSON.parse(stdout)).toMatchObject({ revoked: 1, already_revoked: 0, not_found: 0 });
    expect(JSON.parse(again.stdout)).toMatchObject({ revoked: 0, already_revoked: 1 });
    expect(await json("sessions", "list", tenantId, "alice")).toMatchObject([
      { session_id: other },
    ]);
    expect(await json("audit", "--session", found)).toMatchObject([
      { method: "BatchRevokeSessions", reason_admin: "ticket 9" },
      { method: "CreateSession" },
    ]);
  });

  it("finds an address in any notation and a range, and reports other input", async () => {
    const device = { id: "", name: "", ipAddress: "::ffff:203.0.113.7", userAgent: "" };
    const { session } = await api.create({ tenantId, device });
    await create();
    async function find(address: string): Promise<CliResult> {
      return await coatcheck(
        "sessions",
        "find",
        "--tenant",
        tenantId,
        "--address",
        address,
        "--ids",
      );
    }
    const found = { code: 0, stdout: `${session?.sessionId}\n`, stderr: "" };

    expect(await find("203.0.113.7")).toMatchObject(found);
    expect(await find("203.0.113.0/24")).toMatchObject(found);
    expect(await find("203.0.113.0/33")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("such as 203.0.113.0/24") as unknown,
    });
    expect(await find("203.0.113")).toMatchObject({
      code: 0,
      stderr: expect.stringContaining("is not an IP address or range") as unknown,
    });
  });

  it("reports that the search stopped at --limit", async () => {
    for (const subject of ["a", "b", "c"]) await create(subject);

    const run = await coatcheck("--json", "sessions", "find", "--tenant", tenantId, "--limit", "1");

    expect(JSON.parse(run.stdout)).not.toHaveLength(3);
    expect(run.stderr).toContain("The search stopped at --limit 1,");
  });

  it("revokes a tenant's sessions only after the operator types their number", async () => {
    await create("alice");
    await create("bob");
    const command = ["--json", "sessions", "revoke-tenant", tenantId] as const;

    const silent = await coatcheck(...command);
    const wrong = await runWithInput("3", ...command);
    expect(await json("sessions", "list", tenantId, "alice")).toHaveLength(1);
    const right = await runWithInput("2", ...command);

    expect(silent).toMatchObject({ code: 1, stdout: "" });
    expect(wrong).toMatchObject({ code: 1, stdout: "" });
    expect(wrong.stderr).toContain("you did not type 2. No session was revoked.");
    expect(right.stderr).toContain(
      `This will revoke 2 sessions of tenant ${tenantId}. Type 2 to confirm: `,
    );
    expect(JSON.parse(right.stdout)).toMatchObject({ revoked_estimate: 2, partitions: 16 });
    expect(await json("sessions", "list", tenantId, "alice")).toEqual([]);
  });

  it("counts a client's sessions with --dry-run, and revokes them without a prompt with --yes", async () => {
    await api.create({ tenantId, clientId: "tv" });
    await create("bob");
    const command = ["sessions", "revoke-tenant", tenantId, "--client", "tv"] as const;

    expect(await json(...command, "--dry-run")).toEqual({
      ...{ tenant_id: tenantId, matched: 1, is_estimate: false },
    });
    expect(await json(...command, "--yes")).toMatchObject({ revoked_estimate: 1 });
    expect(await json("sessions", "list", tenantId, "bob")).toHaveLength(1);
  });
});

describe("a revocation that matches nothing", () => {
  it.each([
    ["subject", "revoke-subject TENANT Alice", 'matched tenant "TENANT", subject "Alice".'],
    ["tenant", "revoke-subject acne alice", 'matched tenant "acne", subject "alice".'],
    ["device", "revoke-subject TENANT alice --device tv", 'subject "alice", device "tv".'],
    ["--except", "revoke-subject TENANT alice --except ID", "no active session besides"],
    ["whole tenant", "revoke-tenant acne --yes", 'No active session matched tenant "acne".'],
    ["client", "revoke-tenant TENANT --client tv --yes", 'tenant "TENANT", client "tv".'],
    ["age", "revoke-tenant TENANT --created-before 2h --yes", '"TENANT", created before "20'],
    [
      "list",
      "revoke-listed - --tenant acne --yes",
      '1 of 1 session ids matched no session in tenant "acne".',
    ],
  ])("warns on standard error and succeeds: %s", async (_name, command, warning) => {
    const sessionId = await create();
    function fill(text: string): string {
      return text.replace("TENANT", tenantId).replace("ID", sessionId);
    }
    const args = ["--json", "sessions", ...fill(command).split(" ")];

    const run = await runCli(args, { COATCHECK_TARGET: authority.address }, sessionId);

    expect(run.code).toBe(0);
    expect(run.stderr).toContain(fill(warning));
    expect(JSON.parse(run.stdout)).toMatchObject({ reached: "committed" });
    expect(await json("sessions", "get", sessionId)).toMatchObject({ state: "active" });
  });

  it("warns of an empty list", async () => {
    const args = ["sessions", "revoke-listed", "-", "--yes"];

    const run = await runCli(args, { COATCHECK_TARGET: authority.address }, "\n");

    expect([run.code, run.stderr]).toEqual([0, expect.stringContaining("has no session ids")]);
  });

  it("cannot tell if the count comes from a sample, and still revokes", async () => {
    // Redis scans in a random order, so no number of sessions makes a sample miss one for certain.
    const large = await deployment.startAuthority({
      createStore: (options) => {
        const store = boundStore(storeUnderTest.create(options));
        const missed = { records: [], read: 32, matched: 0, tenantSessions: 10_000, next: "1-1" };
        return { ...store, sessions: { ...store.sessions, find: () => Promise.resolve(missed) } };
      },
    });
    const { token } = await large.api.create({ tenantId, subject: "alice", clientId: "tv" });

    const run = await runCli(
      ["--json", "sessions", "revoke-tenant", tenantId, "--client", "tv", "--yes"],
      { COATCHECK_TARGET: large.address },
    );

    expect(JSON.parse(run.stdout)).toMatchObject({ revoked_estimate: 0 });
    expect(run.stderr).toMatch(/^Warning: Cannot tell whether any session matched[^\n]*\n$/);
    expect((await large.api.validate(token, { tenantId })).outcome).toBe(ValidationOutcome.REVOKED);
  });
});

describe("coatcheck audit", () => {
  it("keeps paging past a page that has no matching entry", async () => {
    const sessionId = await create();
    const call = { method: "m", caller: "loud", sessionId: "", reasonAdmin: "", statusCode: 7 };
    const flood = Array.from({ length: 64 }, () => ({ ...call, eventId: "e", tenantId: "loud" }));
    // These 5,120 entries are more than the authority scans for one page.
    for (let batch = 0; batch < 80; batch += 1) await store.audit.appendDenied(0, flood);

    expect(await json("audit", "--tenant", tenantId)).toMatchObject([{ session_id: sessionId }]);
  });
});

describe("coatcheck stats and incident", () => {
  it("shows the statistics of the authority instance", async () => {
    await create();

    expect(await json("stats")).toMatchObject({
      store: storeUnderTest.create.name === "createMemoryStore" ? "memory" : "redis",
      max_staleness_ms: 3000,
    });
  });

  it("turns incident mode on, shows it, and turns it off", async () => {
    const set = await json("incident", "set", "--lasts", "10m", "--max-staleness", "1s");
    // An instance learns the mode from its next poll, or from the pulls of a Sync.
    await api.sync();
    const during = await json("stats");
    const incident = await json("incident");
    const end = await json("incident", "end");
    await api.sync();
    const after = await json("incident");
    const auditEvents = await json("audit", "--limit", "2");

    expect(auditEvents).toMatchObject([
      { method: "SetIncidentMode", reason_admin: "ended" },
      { method: "SetIncidentMode", reason_admin: "max_staleness 1000 ms for 600 s" },
    ]);
    expect(set).toMatchObject({ running: true, effective_within_ms: 3503 });
    expect(during).toMatchObject({ max_staleness_ms: 1000, incident: true });
    expect(incident).toEqual({
      running: true,
      max_staleness_ms: 1000,
      stop_caching: false,
      stop_creating: false,
      remaining_ms: expect.any(Number) as number,
    });
    expect(end).toMatchObject({ running: false });
    expect(after).toEqual({ running: false });
  });

  it("revokes all sessions only with the exact confirmation phrase", async () => {
    const sessionId = await create();

    const refused = await coatcheck("incident", "revoke-all", "--confirm", "yes");
    expect(refused).toMatchObject({ code: 2 });
    expect(refused.stderr).toContain('it must be "revoke all sessions"');
    expect(await json("incident", "revoke-all", "--confirm", "revoke all sessions")).toMatchObject({
      partitions: 16,
    });
    expect(await json("sessions", "get", sessionId)).toMatchObject({ state: "revoked" });
  });
});

describe("the exit code of coatcheck", () => {
  it.each([
    ["an unknown command", ["sesions"]],
    ["a missing argument", ["sessions", "get"]],
    ["an unknown reason", ["sessions", "revoke", "x", "--reason", "because"]],
    ["an empty --client", ["sessions", "revoke-tenant", "x", "--client", "", "--yes"]],
    ["a duration without a unit", ["incident", "set", "--lasts", "10"]],
    ["an argument that the authority rejects", ["sessions", "get", "x"]],
    ["plaintext to another machine", ["--target", "authority.example:7443", "stats"]],
    ["doctor without a Redis URL", ["doctor"]],
  ])("is 2 for %s, with a message on stderr only", async (_, args) => {
    const run = await coatcheck(...args);

    expect(run).toMatchObject({ code: 2, stdout: "" });
    expect(run.stderr).not.toBe("");
    expect(run.stderr).not.toContain("    at ");
  });

  it("is 3 if the connection is refused", async () => {
    const target = `127.0.0.1:${await freePort()}`;

    const run = await coatcheck("--target", target, "stats");

    expect(run).toMatchObject({ code: 3, stdout: "" });
    expect(run.stderr).toContain(`(--target ${target})`);
  });

  it("is 0 for help and version", async () => {
    const [help, version] = await Promise.all([coatcheck("--help"), coatcheck("--version")]);

    expect([help.code, version.code]).toEqual([0, 0]);
    for (const command of ["serve", "sessions", "watch", "watchers", "stats", "audit", "doctor"]) {
      expect(help.stdout).toContain(command);
    }
  });
});

describe("coatcheck serve", () => {
  it("runs an authority instance, and drains on SIGTERM", async () => {
    const address = `127.0.0.1:${await freePort()}`;
    const child = deployment.startCli(["serve"], {
      COATCHECK_LISTEN: address,
      COATCHECK_TARGET: address,
    });
    await child.waitForLine(/listens on/);

    expect(await runCli(["stats"], { COATCHECK_TARGET: address })).toMatchObject({ code: 0 });
    expect(await child.kill("SIGTERM")).toMatchObject({ code: 0 });
  });
});

function device(name: string): { id: string; name: string; ipAddress: string; userAgent: string } {
  return { id: "d1", name, ipAddress: "", userAgent: "" };
}
