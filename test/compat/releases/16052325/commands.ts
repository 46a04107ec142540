// The operator's commands. `load-test` needs ghz, so only interfaces.test.ts checks its arguments.

import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import { eventually } from "../../../kit/time/eventually.ts";
import { outputOf } from "../../support/build.ts";
import type { Instance } from "../../support/deployment.ts";
import { commandSteps, jsonKeys, type Steps } from "../../support/fixture.ts";

const WHY = ["--reason", "security_policy", "--note", "A drill", "--message", "Please log in"];

/** Runs each command. `sessionId` belongs to `ada`. The last step revokes every session. */
export function commands(folder: string, sessionId: string): Steps {
  return {
    "coatcheck doctor": doctor,
    "coatcheck watch": watch,
    "coatcheck watchers": watchers,
    "coatcheck --target twice": lastTargetWins,
    "coatcheck --env with export": readExportedVariable,
    "coatcheck sessions find --address with a range": findByRange,
    "coatcheck import": importSession,
    "coatcheck sessions revoke-listed": revokeListed,
    ...commandSteps(commandLines(folder, sessionId)),
  };
}

/** The exit code is 1, because this Redis has no persistence. */
async function doctor({ start }: Instance): Promise<unknown> {
  const child = start(["--json", "doctor"]);
  return { exit: await child.exited, keys: jsonKeys(child.stdout) };
}

async function watch({ start, call }: Instance): Promise<unknown> {
  const child = start(["--json", "watch", "--tenant", "watched", "--limit", "1"]);
  // The command prints only what is revoked after its stream has opened.
  await eventually(
    async () => {
      const { token } = await call("createSession", { tenantId: "watched" });
      await call("revokeSession", { target: { $case: "token", value: token } });
      return child.hasEnded;
    },
    { intervalMs: 200 },
  );
  return jsonKeys(await outputOf(child));
}

/** Connects an SDK, because whether earlier steps are still listed depends on their timing. */
async function watchers({ connectSdk, run }: Instance): Promise<unknown> {
  const sdk = await connectSdk();
  try {
    await sdk.ready({ signal: AbortSignal.timeout(60_000) });
    const keys = jsonKeys(await run(["--json", "watchers"]));
    expect(keys).toHaveProperty(["/*/last_sync_ms"]);
    return keys;
  } finally {
    await sdk.close();
  }
}

async function lastTargetWins({ address, run }: Instance): Promise<boolean> {
  const output = await run(["--target", "localhost:1", "--target", address, "--json", "stats"]);
  return output.includes("redis");
}

async function readExportedVariable({ folder, run }: Instance): Promise<unknown> {
  const file = join(folder, "exported.env");
  writeFileSync(file, `export COATCHECK_SERVICE_KEY_FILE="${join(folder, "service-key")}"\n`);
  return jsonKeys(await run(["--json", "--env", file, "sessions", "list", "acme", "vera"]));
}

async function findByRange({ call, run }: Instance): Promise<void> {
  const device = { ipAddress: "::ffff:198.18.0.7" };
  const { session } = await call("createSession", { tenantId: "acme", subject: "finn", device });
  const ids = await run(["sessions", "find", "--address", "198.18.0.0/24", "--ids"]);
  expect(ids.trim()).toBe(session?.sessionId);
}

async function revokeListed({ run }: Instance): Promise<unknown> {
  const ids = await run(["sessions", "find", "--tenant", "globex", "--ids"]);
  const output = await run(["--json", "sessions", "revoke-listed", "-", "--yes"], ids);
  expect(JSON.parse(output)).toMatchObject({ revoked: 1 });
  return JSON.parse(output);
}

async function importSession({ redis, run, call }: Instance): Promise<unknown> {
  await redis.set(
    `old:${"a".repeat(32)}`,
    JSON.stringify({ user: "lena", locale: "de" }),
    "EX",
    3_600,
  );
  const source = ["--from", `redis://127.0.0.1:${redis.options.port ?? 0}`, "--prefix", "old:"];
  const mapping = ["--format", "json", "--map", "subject=user", "--attribute", "locale"];
  await run(["import", "acme", ...source, ...mapping, "--sliding", "1h", "--policy", "default"]);
  const { sessions } = await call("listSessions", { tenantId: "acme", subject: "lena" });
  expect(sessions).toHaveLength(1);
  return sessions.map(({ attributes, policy, origin }) => ({ attributes, policy, origin }));
}

function commandLines(folder: string, sessionId: string): Record<string, readonly string[]> {
  return {
    "config check": ["config", "check", join(folder, "coatcheck.yaml")],
    "stats --days": ["stats", "--days", "2", "--tenant", "acme"],
    reap: ["reap", "--once"],
    "sessions find": [
      "sessions",
      "find",
      "--tenant",
      "acme",
      "--client",
      "web",
      "--device",
      "phone",
      "--state",
      "any",
    ],
    "sessions reencrypt": ["sessions", "reencrypt", "--to", "first"],
    "sessions revoke-tenant": [
      "sessions",
      "revoke-tenant",
      "globex",
      "--created-before",
      "2020-12-24T10:00:00Z",
      "--yes",
    ],
    "sessions create": ["sessions", "create", "acme", "sam", "--ip", "203.0.113.7"],
    "--env": ["--env", join(folder, "operator.env"), "sessions", "find", "--subject", "sam"],
    "subjects export": ["subjects", "export", "acme", "nina"],
    "subjects erase": ["subjects", "erase", "acme", "nina", "--yes"],
    "audit --no-routine": ["audit", "--no-routine", "--tenant", "acme", "--subject", "abel"],
    "audit --since": ["audit", "--since", "Thu, 24 Dec 2020 10:00:00 GMT"],
    "sessions list": ["sessions", "list", "acme", "ada"],
    "sessions get": ["sessions", "get", sessionId],
    stats: ["stats"],
    audit: [
      "audit",
      "--tenant",
      "acme",
      "--subject",
      "ada",
      "--session",
      sessionId,
      "--limit",
      "5",
    ],
    "sessions revoke-subject": [
      "sessions",
      "revoke-subject",
      "acme",
      "ada",
      "--except",
      sessionId,
      ...WHY,
    ],
    "sessions revoke": ["sessions", "revoke", sessionId, ...WHY],
    "incident set": [
      "incident",
      "set",
      "--lasts",
      "10m",
      "--max-staleness",
      "1s",
      "--stop-caching",
      "--stop-creating",
    ],
    "incident end": ["incident", "end"],
    "incident revoke-all": ["incident", "revoke-all", "--confirm", "revoke all sessions", ...WHY],
  };
}
