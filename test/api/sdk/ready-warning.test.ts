// A service that awaits ready() learns why it does not start.

import type { SessionClientOptions } from "@coatcheck/client";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { SteppedSdk } from "../../kit/clients/stepped-sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";

/** Calls ready() twice on a clock that stands still, and waits for the first Sync's result. */
async function startWaiting(target: string, options?: Partial<SessionClientOptions>) {
  const emit = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => {
    emit.mockRestore();
  });
  const sdk = deployment.use(new SteppedSdk(target, options));
  const ready = Promise.allSettled([sdk.client.ready(), sdk.client.ready()]);
  await sdk.sync();
  /** Advances the clock, and lets each Sync finish first, so that none times out. */
  async function wait(ms: number): Promise<string[]> {
    for (let waitedMs = 0; waitedMs < ms; waitedMs += 500) {
      await sdk.clock.advanceAsync(0);
      await eventually(
        () => {
          const { counters, syncAgeMs } = sdk.client.status();
          return counters.syncs === counters.syncFailures || syncAgeMs !== undefined;
        },
        { intervalMs: 1 },
      );
      await sdk.clock.advanceAsync(500);
    }
    return emit.mock.calls.map(([text]) => String(text)).filter((text) => text.includes("ready()"));
  }
  return { client: sdk.client, clock: sdk.clock, ready, wait };
}

describe("ready()", () => {
  it("warns once after 10 s of a wrong port, and leaves no timer after close()", async () => {
    const target = `127.0.0.1:${await freePort()}`;
    const { client, clock, ready, wait } = await startWaiting(target);

    expect(await wait(9_500)).toEqual([]);
    expect(await wait(500)).toEqual([
      `Coatcheck: ready() has waited 10 s for the authority at ${target}, and keeps waiting: ` +
        "connection-refused (SyncRevocations failed: nothing listens at the authority's address)",
    ]);
    expect(await wait(15_000)).toHaveLength(1);

    await client.close();
    expect(await ready).toMatchObject([{ reason: { reason: "closed" } }, { status: "rejected" }]);
    expect(clock.timerCount).toBe(0);
  });

  it("sends the warning to the logger if there is one", async () => {
    const logger = { info: vi.fn(), warn: vi.fn() };
    const { wait } = await startWaiting(`127.0.0.1:${await freePort()}`, { logger });

    expect(await wait(10_000)).toEqual([]);

    expect(logger.warn).toHaveBeenCalledWith(expect.stringContaining("ready() has waited"), {
      why: expect.stringMatching(/^connection-refused/) as string,
    });
  });

  it("names TLS and the client's certificate if the authority closes the connection", async () => {
    const { certPath, keyPath } = deployment
      .certificateAuthority()
      .issue({ names: "IP:127.0.0.1" });
    const { address } = await deployment.startAuthority({ tls: { certPath, keyPath } });
    const { wait } = await startWaiting(address);

    expect(await wait(10_000)).toEqual([
      expect.stringMatching(/connection-closed .*TLS.*certificate/),
    ]);
  });

  it("names Redis if the authority cannot reach it", async () => {
    const redis = await deployment.startRedis();
    const proxy = await deployment.startProxy({ port: Number(new URL(redis.url).port) });
    const authority = await deployment.startAuthorityProcess({
      redisUrl: `redis://${proxy.address}`,
    });
    await proxy.close();
    const [clock, logger] = [new ShiftedClock(), { info: vi.fn(), warn: vi.fn() }];
    function reasons(): unknown[] {
      return logger.warn.mock.calls.flatMap(([text, fields]) =>
        String(text).startsWith("ready()") ? [fields as unknown] : [],
      );
    }

    // The authority waits for Redis in real time, so a stall can make one attempt report a timeout.
    await eventually(async () => {
      logger.warn.mockClear();
      await using client = deployment.sdk(authority, { clock, logger });
      client.ready().catch(() => undefined);
      await eventually(
        () => client.status().counters.syncFailures > 0 || client.status().state === "fresh",
      );
      expect(client.status().state).not.toBe("fresh");
      clock.shiftMs += 10_000;
      await eventually(() => reasons().length > 0);
      expect(reasons()).toEqual([{ why: "store-unavailable (the authority cannot reach Redis)" }]);
      return true;
    });
  });

  it("does not warn once it has resolved", async () => {
    const { ready, wait } = await startWaiting((await deployment.startAuthority()).address);
    await ready;

    expect(await wait(11_000)).toEqual([]);
  });
});
