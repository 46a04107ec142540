// Redis only: the metrics that need a store in another process.

import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { metricValue, parseSeries, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";

describe("the metrics of an instance on Redis", () => {
  it("show its scripts, its connection, and a Redis outage and recovery", async () => {
    const redis = await deployment.startRedis();
    const authority = await deployment.startAuthority({
      metricsListen: { host: "127.0.0.1", port: 0 },
      redis: { url: redis.url },
    });
    const { api } = authority;
    async function read(): Promise<string> {
      return (await scrape(authority.metricsAddress ?? "")).text;
    }
    const { token } = await api.create();
    await api.validate(token);

    const healthy = await read();
    const labels = { script: "validate_session", result: "ok" };
    expect(metricValue(healthy, "coatcheck_script_duration_seconds_count", labels)).toBe(1);
    expect(metricValue(healthy, "coatcheck_store_connected", { store: "redis" })).toBe(1);
    expect(metricValue(healthy, "coatcheck_store_open_partitions")).toBe(16);
    expect(activeSessions(healthy)).toBe(1);
    const breaks = metricValue(healthy, "coatcheck_store_breaks_total") ?? 0;
    // This Redis has no persistence.
    expect(metricValue(healthy, "coatcheck_store_unfit_checks")).toBe(1);

    await redis.kill();
    await eventually(async () => metricValue(await read(), "coatcheck_store_connected") === 0);
    const down = await read();
    expect(metricValue(down, "coatcheck_store_open_partitions")).toBe(0);
    expect(metricValue(down, "coatcheck_store_breaks_total")).toBeGreaterThan(breaks);
    expect(activeSessions(down)).toBeUndefined();

    await redis.start();
    await eventually(
      async () => metricValue(await read(), "coatcheck_store_open_partitions") === 16,
    );
  });
});

/** Returns undefined if no partition reported a count. */
function activeSessions(text: string): number | undefined {
  const series = parseSeries(text).filter(({ name }) => name === "coatcheck_sessions_active");
  return series.length === 0 ? undefined : series.reduce((sum, { value }) => sum + value, 0);
}
