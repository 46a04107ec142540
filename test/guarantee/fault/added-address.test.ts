import { createSocket } from "node:dgram";
import { once } from "node:events";

import { beforeEach, describe, expect, inject, it, onTestFinished } from "vitest";

import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { parseSeries, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";

const [FIRST, SECOND] = ["127.0.0.1", "127.0.0.2"];

/** The addresses that the DNS server returns for any name. Without any, it reports a failure. */
let addresses: readonly string[];
let lookups: number;
let metricsPort: number;
let service: Child;
let onWorkDone: (streamsOpened: unknown) => void;

/** Builds the response to a DNS query with one question (RFC 1035, section 4.1). */
function respond(query: Buffer): Buffer {
  const question = query.subarray(12, query.indexOf(0, 12) + 5);
  const isIpv4 = question.readUInt16BE(question.length - 4) === 1;
  if (isIpv4) lookups += 1;
  const records = (isIpv4 ? addresses : []).map((address) =>
    Buffer.from([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...address.split(".").map(Number)]),
  );
  const code = addresses.length === 0 ? 2 : 0;
  const header = Buffer.from([0x81, 0x80 | code, 0, 1, 0, records.length, 0, 0, 0, 0]);
  return Buffer.concat([query.subarray(0, 2), header, question, ...records]);
}

beforeEach(async () => {
  [addresses, lookups] = [[FIRST], 0];
  const dns = createSocket("udp4", (query, { port, address }) => {
    dns.send(respond(query), port, address);
  });
  onTestFinished(() => {
    dns.close();
  });
  await once(dns.bind(0, "127.0.0.1"), "listening");

  const port = await freePort();
  metricsPort = await freePort();
  await Promise.all(
    [FIRST, SECOND].map(async (host) => {
      const env = {
        COATCHECK_LISTEN: `${host}:${port}`,
        COATCHECK_METRICS_LISTEN: `${host}:${metricsPort}`,
        COATCHECK_MAX_STALENESS: "20s",
      };
      await deployment.startAuthorityProcess({ redisUrl: inject("redisUrl"), port, env });
    }),
  );
  service = deployment.startChild("test/guarantee/fault/added-address-process.ts", {
    args: [`dns://127.0.0.1:${dns.address().port}/authority.test:${port}`],
    // Without this, grpc-js ignores the target's DNS server and asks the system's.
    env: { GRPC_NODE_USE_ALTERNATIVE_RESOLVER: "true" },
    onMessage: (message) => {
      onWorkDone(message);
    },
  });
  await service.waitForLine(/^started$/);
});

/** Lets the service work for `seconds` on its clock. Returns its number of opened watch streams. */
async function work(seconds: number): Promise<unknown> {
  return await new Promise((resolve, reject) => {
    onWorkDone = resolve;
    service.exited.then(() => {
      reject(new Error(service.stderr));
    }, reject);
    service.send({ seconds });
  });
}

/** Returns the sum of an instance's series with this name. */
async function metric(host: string, name: string): Promise<number> {
  const series = parseSeries((await scrape(`${host}:${metricsPort}`)).text);
  return series.reduce((sum, each) => sum + (each.name === name ? each.value : 0), 0);
}

async function callsTo(host: string): Promise<Record<string, number>> {
  return {
    creates: await metric(host, "coatcheck_sessions_created_total"),
    validations: await metric(host, "coatcheck_validations_total"),
    revocations: await metric(host, "coatcheck_sessions_ended_total"),
  };
}

/** The Sync stream leaves a removed address at once, but finds an added one only later (P-128). */
async function countSyncs(): Promise<number[]> {
  return await Promise.all([FIRST, SECOND].map((host) => metric(host, "coatcheck_syncs_total")));
}

describe("a DNS name", () => {
  it("is followed within a minute, without disturbing connections or streams", async () => {
    await work(2);
    addresses = [FIRST, SECOND];

    expect(await work(60)).toBe(1);

    for (const [kind, count] of Object.entries(await callsTo(SECOND))) {
      expect(count, kind).toBeGreaterThan(0);
    }
    // Each of three channels looks the name up when it connects, and then at most every 15 s.
    expect(lookups).toBeLessThanOrEqual(3 * (1 + 60 / 15));
    await eventually(async () => (await metric(FIRST, "coatcheck_connections")) === 3);

    // No call fails while the DNS server does, and both addresses keep an even share.
    addresses = [];
    const start = await Promise.all([FIRST, SECOND].map(callsTo));
    expect(await work(30)).toBe(1);
    const end = await Promise.all([FIRST, SECOND].map(callsTo));
    const [toFirst = 0, toSecond = 0] = end.map(
      ({ creates = 0 }, index) => creates - (start[index]?.["creates"] ?? 0),
    );
    expect(Math.min(toFirst, toSecond)).toBeGreaterThanOrEqual((toFirst + toSecond) / 3);

    addresses = [SECOND];
    await work(60);
    const before = await callsTo(FIRST);
    const [syncsBefore = 0, otherSyncsBefore = 0] = await countSyncs();
    await work(20);

    expect(await callsTo(FIRST)).toEqual(before);
    const [syncs, otherSyncs] = await countSyncs();
    expect(syncs).toBe(syncsBefore);
    expect(otherSyncs).toBeGreaterThan(otherSyncsBefore);
  });
});
