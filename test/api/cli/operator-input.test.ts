import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";

const suite = suiteDeployment();
const intercept: Intercept = {};

const authority = await suite.startAuthority({ createStore: wrappedStore(intercept) });
const { api } = authority;
const folder = suite.folder();

afterEach(() => {
  intercept.before = undefined;
});

async function coatcheck(args: readonly string[], env: Record<string, string> = {}) {
  return await runCli(["--json", ...args], { COATCHECK_TARGET: authority.address, ...env });
}

function fileWith(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

describe("the service key of the command-line tool", () => {
  const KEY = "k3y-0123456789-0123456789-0123456789-0123456789";

  it("is read without the white space and byte-order mark around it", async () => {
    const digest = createHash("sha256").update(KEY).digest("hex");
    const configurationPath = fileWith(
      "callers.yaml",
      `callers: [{ name: ops, roles: [admin], tenants: "*", service_key_hashes: ["sha256:${digest}"] }]`,
    );
    const guarded = await deployment.startAuthority({ configurationPath });
    const path = fileWith("key.txt", Buffer.from(`\ufeff${KEY}\r\n`, "utf16le"));

    const codes = [];
    for (const env of [
      { COATCHECK_SERVICE_KEY: `${KEY}\n` },
      { COATCHECK_SERVICE_KEY: ` ${KEY}\r`, COATCHECK_SERVICE_KEY_FILE: "" },
      { COATCHECK_SERVICE_KEY_FILE: path },
      { COATCHECK_SERVICE_KEY: `${KEY}x` },
    ]) {
      codes.push((await coatcheck(["--target", guarded.address, "stats"], env)).code);
    }

    expect(codes).toEqual([0, 0, 0, 1]);
  });

  it.each([
    [{ COATCHECK_SERVICE_KEY: `${KEY}\n${KEY}` }, "several lines"],
    [{ COATCHECK_SERVICE_KEY: `\u201c${KEY}\u201d` }, "non-ASCII character"],
    [{ COATCHECK_SERVICE_KEY_FILE: KEY }, "COATCHECK_SERVICE_KEY_FILE (ENOENT): no such file"],
  ])("is not printed in the error for the invalid setting %j", async (env, cause) => {
    const { code, stdout, stderr } = await coatcheck(["stats"], env);

    expect(code).toBe(2);
    expect(stderr).toContain(cause);
    expect(stdout + stderr).not.toContain(KEY);
  });
});

describe("sessions revoke-listed", () => {
  /** Creates a session, and returns `count` ids: that session's id, then ids of no session. */
  async function listOf(count: number): Promise<readonly [string, ...string[]]> {
    const { session } = await api.create();
    const unknown = Array.from({ length: count - 1 }, (_, index) =>
      String(index).padStart(24, "0"),
    );
    return [session?.sessionId ?? "", ...unknown];
  }

  it("revokes nothing if any line is invalid, even a line after the first batch", async () => {
    const ids = await listOf(300);
    const path = fileWith("psql.txt", [...ids, "(300 rows)"].join("\n"));

    const run = await coatcheck(["sessions", "revoke-listed", path, "--yes"]);

    expect(run).toMatchObject({ code: 2, stdout: "" });
    expect(run.stderr).toContain("line 301 is not a session id");
    const { stdout } = await coatcheck(["sessions", "get", ids[0]]);
    expect(JSON.parse(stdout)).toMatchObject({ state: "active" });
  });

  it("reports how many sessions it processed if a later batch fails", async () => {
    const path = fileWith("fails.txt", (await listOf(300)).join("\n"));
    let revocations = 0;
    intercept.before = (method) => {
      if (method === "revoke" && (revocations += 1) > 256) throw new Error("disk on fire");
    };

    const run = await coatcheck(["sessions", "revoke-listed", path, "--yes"]);

    expect(run.code).toBe(1);
    expect(JSON.parse(run.stdout)).toMatchObject({ revoked: 1, not_found: 255, remaining: 44 });
    expect(run.stderr).toContain(
      "may have been applied in part. 256 of 300 session ids were processed.",
    );
  });

  it.each(["SIGINT", "SIGTERM"])(
    "reports how many sessions it processed when %s interrupts it",
    async (signal) => {
      const path = fileWith("stopped.txt", (await listOf(2000)).join("\n"));
      const child = deployment.startCli([
        "--json",
        "--target",
        authority.address,
        "sessions",
        "revoke-listed",
        path,
        "--yes",
      ]);
      let done = 0;
      intercept.before = (method) => {
        if (method === "revoke" && (done += 1) === 1) process.kill(child.pid, signal);
      };

      expect(await child.exited).toEqual({ code: 1, signal: null });
      expect(JSON.parse(child.stdout)).toMatchObject({
        ...{ revoked: 1, not_found: done - 1, remaining: 2000 - done },
      });
      expect(child.stderr).toContain(`Interrupted. ${done} of 2000 session ids were processed.`);
    },
  );
});

describe("a command-line option", () => {
  it.each([
    ["2026-12-03", "2026-12-03T00:00:00.000Z"],
    ["2026-12-03 00:00", "2026-12-02T15:00:00.000Z"],
    ["Thu, 24 Dec 2026 10:00:00 GMT", "2026-12-24T10:00:00.000Z"],
  ])("with the date %j is echoed to stderr as a UTC timestamp", async (input, echoed) => {
    const env = { TZ: "Asia/Tokyo" };

    const audit = await coatcheck(["audit", "--since", input], env);
    const find = await coatcheck(["sessions", "find", "--created-before", input], env);

    expect(audit).toMatchObject({ code: 0, stderr: `--since is ${echoed}\n` });
    expect(find.stderr).toContain(`--created-before is ${echoed}\n`);
  });

  it("that takes a date explains the default time zone in --help", async () => {
    const { stdout } = await coatcheck(["sessions", "revoke-tenant", "--help"]);

    expect(stdout.replaceAll("\n", " ")).toMatch(/2026-01-31 is midnight UTC, .* is local time/);
  });

  it("that is repeated, such as --target, uses the last value", async () => {
    const run = await coatcheck([
      "--target",
      "127.0.0.1:1",
      "--target",
      authority.address,
      "stats",
    ]);

    expect(run).toMatchObject({ code: 0, stderr: "" });
  });

  it("with a fixed set of values accepts them in any letter case", async () => {
    const sessionId = (await api.create()).session?.sessionId ?? "";
    const cause = ["--reason", "USER_LOGOUT", "--until", "Committed"];

    await coatcheck(["sessions", "revoke", `${sessionId}\r`, ...cause]);

    const { stdout } = await coatcheck(["sessions", "find", "--state", "REVOKED"]);
    expect(JSON.parse(stdout)).toContainEqual(
      expect.objectContaining({ session_id: sessionId, ended_reason: "user_logout" }),
    );
  });
});

describe("a session id that is pasted with white space", () => {
  it("selects the session in --except and --session", async () => {
    const subject = "paster";
    const { session } = await api.create({ subject });
    await api.create({ subject });
    const { sessionId, tenantId } = session ?? expect.unreachable();
    const pasted = `${sessionId} `;

    await coatcheck(["sessions", "revoke-subject", tenantId, subject, "--except", pasted]);

    const active = await coatcheck(["sessions", "list", tenantId, subject]);
    const audit = await coatcheck(["audit", "--session", pasted]);
    expect(JSON.parse(active.stdout)).toMatchObject([{ session_id: sessionId }]);
    expect(JSON.parse(audit.stdout)).toContainEqual(
      expect.objectContaining({ session_id: sessionId }),
    );
  });
});

describe("Unicode bidirectional control characters", () => {
  it("are escaped in --json output", async () => {
    const subject = "ada\u202egpj.exe";
    const sessionId = (await api.create({ subject })).session?.sessionId ?? "";

    const { stdout } = await coatcheck(["sessions", "get", sessionId]);

    expect(stdout).toContain(String.raw`"ada\u202egpj.exe"`);
    expect(JSON.parse(stdout)).toMatchObject({ subject });
  });

  it("are replaced with a placeholder in error messages", async () => {
    const { stderr } = await coatcheck(["audit", "--limit", "1\u202e\u001b[2J"]);

    expect(stderr).toContain("'1\u00b7\u00b7[2J' is invalid");
  });
});

it.each([
  ["sessions revoke-subject", "sessions revoke-subject"],
  ["sessions create acme ada", "sessions create"],
  ["config check", "config check"],
  ["sessions unknown", "sessions"],
])("help %s prints the help of %s", async (words, command) => {
  const { stdout } = await runCli([...command.split(" "), "--help"], {});

  expect(stdout).toContain(`Usage: coatcheck ${command} `);
  expect(await runCli(["help", ...words.split(" ")], {})).toMatchObject({ code: 0, stdout });
});
