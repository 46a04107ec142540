// Redis only: the metrics that need a store in another process.

import { createRedisStore } from "#server/store/redis/redis-store.js";
import { describe, expect, it } from "vitest";

import { SessionApi } from "../../kit/clients/session-api.js";
import { createAuthority } from "../../kit/deployment/authority.js";
import { startRedisServer } from "../../kit/redis/start-redis.js";
import { metricValue, parseSeries, scrape } from "../../kit/telemetry/prometheus.js";
import { eventually } from "../../kit/time/eventually.js";

describe("the metrics of a replica on Redis", () => {
  it("show its scripts, its connection, and a Redis that goes away and comes back", async () => {
    const redis = await startRedisServer();
    const authority = await createAuthority({
      metricsListen: { host: "127.0.0.1", port: 0 },
      createStore: (options) =>
        createRedisStore({
          dangerousRedis: true,
          ...options,
          url: redis.url,
        }),
    });
    const api = new SessionApi(authority.address);
    async function read(): Promise<string> {
      return (await scrape(authority.metricsAddress ?? "")).text;
    }
    try {
      const { token } = await api.create();
      await api.validate(token);

      const healthy = await read();
      const labels = { script: "validate_session", result: "ok" };
      expect(metricValue(healthy, "coatcheck_script_duration_seconds_count", labels)).toBe(1);
      expect(metricValue(healthy, "coatcheck_store_connected", { store: "redis" })).toBe(1);
      expect(metricValue(healthy, "coatcheck_store_open_partitions")).toBe(16);
      expect(activeSessions(healthy)).toBe(1);
      const breaks = metricValue(healthy, "coatcheck_store_breaks_total") ?? 0;
      // It keeps nothing on disk.
      expect(metricValue(healthy, "coatcheck_store_unfit_checks")).toBe(1);

      await redis.kill();
      await eventually(async () => metricValue(await read(), "coatcheck_store_connected") === 0);
      const away = await read();
      expect(metricValue(away, "coatcheck_store_open_partitions")).toBe(0);
      expect(metricValue(away, "coatcheck_store_breaks_total")).toBeGreaterThan(breaks);
      expect(activeSessions(away)).toBeUndefined();

      await redis.start();
      await eventually(
        async () => metricValue(await read(), "coatcheck_store_open_partitions") === 16,
      );
    } finally {
      api.close();
      await authority.close();
      await redis.close();
    }
  });
});

/** Undefined where no partition told. */
function activeSessions(text: string): number | undefined {
  const told = parseSeries(text).filter(({ name }) => name === "coatcheck_sessions_active");
  return told.length === 0 ? undefined : told.reduce((sum, { value }) => sum + value, 0);
}
