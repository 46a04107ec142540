import { expect } from "vitest";

import { eventually } from "../../../kit/time/eventually.js";
import { outputOf } from "../../support/build.js";
import type { Instance } from "../../support/deployment.js";
import { commandSteps, jsonKeys, type Steps } from "../../support/fixture.js";

const WHY = ["--reason", "security_policy", "--note", "A drill", "--message", "Please log in"];

/** Runs each of the release's commands. The last one revokes every session. */
export function commands(sessionId: string): Steps {
  return {
    "coatcheck doctor": doctor,
    "coatcheck watch": watch,
    "coatcheck watchers": watchers,
    ...commandSteps(commandLines(sessionId)),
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

function commandLines(sessionId: string): Record<string, readonly string[]> {
  return {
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
