import { join } from "node:path";

import { expect } from "vitest";

import type { Instance } from "../../support/deployment.js";
import { commandSteps, type Steps } from "../../support/fixture.js";

/** The commands and flags that this release added. */
export function addedCommandSteps(folder: string): Steps {
  return {
    ...commandSteps({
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
    }),
    "coatcheck sessions revoke-listed": revokeListed,
    "coatcheck import": importSession,
  };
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
