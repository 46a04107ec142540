// Reads the SDK's metrics through OpenTelemetry, as a service would.

import { INSTRUMENTS } from "#client/telemetry/instruments.ts";
import { PrometheusExporter, PrometheusSerializer } from "@opentelemetry/exporter-prometheus";
import { MeterProvider } from "@opentelemetry/sdk-metrics";
import { describe, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { SteppedSdk } from "../../kit/clients/stepped-sdk.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { readMetricTable } from "../../kit/docs/metric-table.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { declaredMetrics, metricValue, parseSeries } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";

const authority = await suiteDeployment().startAuthority();

/** `read` returns the provider's metrics in the Prometheus text format. */
function createMeters(): { provider: MeterProvider; read: () => Promise<string> } {
  const reader = new PrometheusExporter({ preventServerStart: true });
  const serializer = new PrometheusSerializer("", false, undefined, true, true);
  return {
    provider: new MeterProvider({ readers: [reader] }),
    read: async () => {
      const { resourceMetrics, errors } = await reader.collect();
      expect(errors).toEqual([]);
      return serializer.serialize(resourceMetrics);
    },
  };
}

describe("a client's metrics", () => {
  it("are the same in the code, in the manual and when collected", async () => {
    const { provider, read } = createMeters();
    const service = deployment.sdk(authority, { meterProvider: provider });
    await service.create({ anonymous: true });

    const text = await read();

    const table = INSTRUMENTS.map(({ name, kind, unit, label, meaning }) => ({
      name,
      kind,
      unit,
      labels: label === undefined ? [] : [label],
      meaning,
    }));
    expect(readMetricTable("SDK")).toEqual(table);
    // These metrics have no series until their first event.
    const byReason = /_(fills_refused|answers_discarded|resets)_total$/;
    expect([...declaredMetrics(text)].filter(([name]) => !byReason.test(name))).toEqual(
      table.filter(({ name }) => !byReason.test(name)).map(({ name, kind }) => [name, kind]),
    );
    for (const { name, labels } of parseSeries(text)) {
      expect([name, Object.keys(labels)]).toEqual([
        name,
        table.find((row) => row.name === name)?.labels,
      ]);
    }
  });

  it("count hits and misses, and report the age of the revocation feed", async () => {
    const { provider, read } = createMeters();
    const sdk = deployment.use(new SteppedSdk(authority.address, { meterProvider: provider }));
    const { client: service, clock } = await sdk.start();
    const { token } = await service.create({ subject: "ada" });
    await warmCache(service, token.reveal());
    const before = metricValue(await read(), "coatcheck_client_validations_total", {
      answer: "hit",
    });

    await service.validate(token);
    clock.advance(500);

    const text = await read();
    function validationCount(answer: string): number | undefined {
      return metricValue(text, "coatcheck_client_validations_total", { answer });
    }
    expect(validationCount("hit")).toBe(Number(before) + 1);
    expect(validationCount("miss")).toBeGreaterThan(0);
    expect(metricValue(text, "coatcheck_client_state", { state: "fresh" })).toBe(1);
    expect(metricValue(text, "coatcheck_client_fresh_partitions")).toBe(16);
    expect(metricValue(text, "coatcheck_client_feed_age_seconds")).toBe(0.5);
    expect(metricValue(text, "coatcheck_client_lease_age_seconds")).toBe(0.5);
    expect(metricValue(text, "coatcheck_client_staleness_bound_seconds")).toBe(30);
    expect(metricValue(text, "coatcheck_client_entries")).toBe(1);
    expect(metricValue(text, "coatcheck_client_streams")).toBe(1);
  });

  it("have no session, token, subject, tenant or client in a label (S-46)", async () => {
    const { provider, read } = createMeters();
    const service = deployment.sdk(authority, {
      meterProvider: provider,
      clientName: "canary-client",
    });
    const { token, session } = await service.create({ subject: "canary-subject" });
    await service.validate(token);

    const text = await read();

    for (const canary of [token.reveal(), session.sessionId, "canary", "acme"]) {
      expect(text).not.toContain(canary);
    }
  });

  it("sum counts and take the maximum age across the clients of a process", async () => {
    const { provider, read } = createMeters();
    const unreachableAddress = `127.0.0.1:${await freePort()}`;
    const first = deployment.sdk(authority, { meterProvider: provider });
    const second = deployment.sdk(unreachableAddress, {
      tenantId: "other",
      meterProvider: provider,
    });
    const { token } = await first.create({ subject: "ada" });
    await first.ready();
    await first.validate(token);
    expect((await second.validate(token)).kind).toBe("unavailable");

    const text = await read();

    expect(metricValue(text, "coatcheck_client_state", { state: "fresh" })).toBe(1);
    expect(metricValue(text, "coatcheck_client_state", { state: "cold" })).toBe(1);
    expect(metricValue(text, "coatcheck_client_validations_total", { answer: "miss" })).toBe(2);
    expect(metricValue(text, "coatcheck_client_lease_age_seconds")).toBe(Infinity);
  });

  it("are removed from the provider when the client closes", async () => {
    const { provider, read } = createMeters();
    const first = deployment.sdk(authority, { meterProvider: provider });
    const second = deployment.sdk(authority, { meterProvider: provider });
    await first.ready();
    await second.ready();
    expect(metricValue(await read(), "coatcheck_client_state", { state: "fresh" })).toBe(2);

    await first.close();

    await eventually(
      async () => metricValue(await read(), "coatcheck_client_state", { state: "fresh" }) === 1,
    );
  });
});

it("reports the lag of a stuck watch, also for events that wait in the log", async () => {
  const { provider, read } = createMeters();
  const service = deployment.sdk(await deployment.startAuthorityProcess(), {
    meterProvider: provider,
  });
  async function lagMs(): Promise<number> {
    return (metricValue(await read(), "coatcheck_client_watch_lag_seconds") ?? NaN) * 1000;
  }
  const watch = service.watch();
  await watch.next();
  for (let round = 0; round < 60; round += 1) {
    await Promise.all(Array.from({ length: 50 }, () => service.revokeSubject("ada")));
  }
  const loggedAtMs = Date.now();
  await eventually(async () => (await lagMs()) > 0);

  let revocations = 0;
  for await (const { kind } of watch) {
    if (kind === "revoked") revocations += 1;
    if (revocations < 3000) continue;
    const waitedMs = Date.now() - loggedAtMs;
    expect(Math.round(await lagMs())).toBeGreaterThanOrEqual(waitedMs);
    break;
  }

  expect([revocations, await lagMs()]).toEqual([3000, 0]);
});
