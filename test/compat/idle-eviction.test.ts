// A release and the current build take turns in one pass of the eviction of idle sessions. Each turn
// waits for a minute of refusals. Only a supported release runs beside the current build.

import { createHash } from "node:crypto";

import { partitionOf } from "#server/session/partition.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { ValidationOutcome } from "@coatcheck/proto";
import { expect, it } from "vitest";

import type { SessionApi } from "../kit/clients/session-api.ts";
import { Deployment } from "../kit/deployment/deployment.ts";
import { LONG_TIMING } from "../kit/deployment/timing.ts";
import { fillTo } from "../kit/redis/memory.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT, PATIENT } from "./support/build.ts";
import { isSupported, releasesSince } from "./support/releases.ts";

const LIMIT = 32 * 2 ** 20;
const LONG_POLL = { timeoutMs: 240_000, intervalMs: 500 };
const CONFIGURATION = {
  // This log allows one deletion in 1.2 s.
  limits: { ...PATIENT, log_events: 1_000 },
  // With equal timeouts, a touch does not move a session in the expiry queue.
  policies: { default: { touch_interval: "0s", idle_timeout: "1h", absolute_timeout: "1h" } },
};

it.concurrent.each(releasesSince("e32ebbd9"))(
  "an eviction after release $name continues from the cursor, and respects the touches",
  { timeout: 900_000 },
  async ({ name }) => {
    await using deployment = new Deployment(LONG_TIMING);
    const release = new Build(name);
    const config = { appendonly: "yes", maxmemory: String(LIMIT) };
    const { url, admin } = await deployment.startRedis({ config });
    const keys = createKeySpace(deployment.namespace);
    const env = { COATCHECK_CONFIG: deployment.configurationFile(CONFIGURATION).path };
    async function serve(build: Build) {
      const instance = await build.serveRedis(deployment, url, env);
      const client = await build.connect(deployment, instance);
      async function stop(): Promise<void> {
        await client.close();
        await instance.child.kill("SIGTERM");
      }
      // An SDK before 0.6.0 accepts guests without the option, which it does not know.
      const hasOption = isSupported(name) || build === CURRENT;
      const passive = { touch: false, ...(hasOption && { allowAnonymous: true }) };
      return { api: instance.api, client, passive, stop };
    }
    async function stateOf(partition: number): Promise<Record<string, number>> {
      const fields = Object.entries(await admin.hgetall(keys.head(partition)));
      return Object.fromEntries(
        fields.map(([field, value]) => [field.replace("evict:idle:", ""), Number(value)]),
      );
    }
    const [older, peer] = await Promise.all([
      serve(release),
      serve(isSupported(name) ? CURRENT : release),
    ]);
    const [active, idle]: [Visitor[], Visitor[]] = [[], []];
    while (idle.length < 20) {
      active.push(await visit(older.api));
      idle.push(await visit(peer.api));
    }
    // The minimum idle time, and the time that caches get to report their hits.
    const allIdleAtMs = Date.now() + 60_000 + 15_000;
    await fillTo(admin, LIMIT, 0.9);
    await Promise.all([older.stop(), peer.stop()]);

    let before: Record<string, number> = {};
    for (const build of [release, CURRENT, ...(isSupported(name) ? [release] : [])]) {
      const opposite = build === CURRENT ? release : CURRENT;
      const other = await serve(isSupported(name) ? opposite : build);
      const { evicted = 0, score = 0 } = before;
      const { token } = idle[evicted] ?? expect.fail("No idle session is left");
      await eventually(async () => {
        expect(await other.client.validate(token, other.passive)).toMatchObject({
          source: "cache",
        });
        return true;
      });
      const startedAtMs = Date.now();
      const { child } = await build.serveRedis(deployment, url, {
        ...env,
        COATCHECK_EVICT_IDLE_SESSIONS_AFTER: "1m",
      });

      await eventually(async () => {
        await other.api.touch(active);
        if (((await stateOf(0))["evicted"] ?? 0) > evicted) return true;
        // An exhausted share of the log interrupts the pass after each deletion.
        await admin.hset(keys.head(0), "evict:paid", Math.max(Date.now(), allIdleAtMs));
        return false;
      }, LONG_POLL);
      // Another partition gets a whole pass.
      await eventually(async () => {
        const whole = await stateOf(1);
        for (const field of ["began", "valid", "next"])
          expect(whole[field], field).toBeGreaterThan(startedAtMs);
        expect(whole).toMatchObject({ score: 0, ties: 0, kept: 0 });
        return true;
      });
      await child.kill("SIGTERM");

      const after = await stateOf(0);
      expect(after["score"]).toBeGreaterThan(score);
      expect(after).toMatchObject({ began: before["began"] ?? after["began"], seen: 0 });
      await eventually(() => other.client.peek(token, other.passive)?.kind !== "valid");
      expect(await other.client.validate(token)).toMatchObject({ outcome: "not-found" });
      for (const each of active)
        expect((await other.api.validate(each.token)).outcome).toBe(ValidationOutcome.VALID);
      await other.stop();
      before = after;
    }
  },
);

interface Visitor {
  readonly token: string;
  readonly sessionId: string;
  readonly tokenSha256: Buffer;
}

/** Creates an anonymous session in partition 0, and touches it so that it is not unused. */
async function visit(api: SessionApi): Promise<Visitor> {
  for (;;) {
    const { token, session } = await api.create({ subject: "" });
    const sessionId = session?.sessionId ?? "";
    if (partitionOf(sessionId) !== 0) continue;
    const visitor = { token, sessionId, tokenSha256: createHash("sha256").update(token).digest() };
    await api.touch([visitor]);
    return visitor;
  }
}
