import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import type { SessionClient } from "@coatcheck/client";

import { createTestClient } from "../../../test/kit/clients/sdk.js";
import type { AuthorityProcess } from "../../../test/kit/deployment/deployment.js";
import type { TcpProxy } from "../../../test/kit/network/tcp-proxy.js";
import { eventually } from "../../../test/kit/time/eventually.js";
import { MAX_STALENESS_ENV } from "../../load/sdk.js";
import { runConcurrently } from "../../runner/concurrency.js";
import type { Bench, Figure, Scenario } from "../../runner/scenario.js";
import { newSubjects, TENANT } from "../../runner/seed.js";
import { type BenchRedis, deploymentOf, startAuthority, startRedis } from "../../runner/servers.js";
import { cost, ratio } from "../../runner/statistics.js";

const SUBSET_SIZE = 3;
const CONNECTIONS_PER_ADDRESS = 3;
const CALL_INTERVAL_MS = 100;

const FLEETS = {
  "3 instances": { instances: 3, subsetSize: undefined },
  "9 instances": { instances: 9, subsetSize: undefined },
  "3 instances, subsets of 3": { instances: 3, subsetSize: SUBSET_SIZE },
  "9 instances, subsets of 3": { instances: 9, subsetSize: SUBSET_SIZE },
};

interface Instance extends AuthorityProcess {
  readonly toRedis: TcpProxy;
}

/** Each returns the function that ends the fault. Killed instances stay down, so they come last. */
const FAULTS: Readonly<Record<string, (instance: Instance) => () => unknown>> = {
  "cut off from Redis": ({ toRedis }) => {
    toRedis.cut();
    return toRedis.heal.bind(toRedis);
  },
  frozen: ({ child }) => {
    child.pause();
    return child.resume.bind(child);
  },
  killed: ({ child }) => {
    const exit = child.kill();
    return () => exit;
  },
};

export const scenario: Scenario = {
  title: "Subsets of the instances",
  question:
    "Do more instances have fewer connections each, and how soon is a client served if its whole subset fails?",
  parts: ["connections", "faults"],
  async run(bench) {
    const sdks = bench.quick ? 6 : 300;
    const figures = [
      ...(bench.parts.includes("connections") ? await measureFleets(bench, sdks) : []),
      ...(bench.parts.includes("faults") ? await measureFaults(bench) : []),
    ];
    return {
      figures,
      notes: [
        `${sdks} SDK clients in one process connect in plaintext and share no connection. The counts are the instances' established TCP connections. L is 60 s for these rows, so that one machine can hold the largest fleet.`,
        `For the faults, L and the deadline are the defaults. One client with a subset of ${SUBSET_SIZE} of 9 instances starts a create, a validation and a revocation every ${CALL_INTERVAL_MS} ms. It is served once all three succeed, its cache is fresh and its watch stream is open.`,
      ],
    };
  },
};

async function startInstance(bench: Bench, redis: BenchRedis): Promise<Instance> {
  const toRedis = await deploymentOf(bench).startProxy(redis);
  const limits = { store_wait_max: undefined };
  return { ...(await startAuthority(bench, { url: toRedis.redisUrl }, { limits })), toRedis };
}

/** grpc-js shares connections between equal targets. It ignores the authority part of this one. */
function targetOf(instances: readonly AuthorityProcess[], client: number): string {
  return `ipv4://client-${client}/${instances.map(({ address }) => address).join()}`;
}

/** Returns the number of established connections that each instance has accepted. */
function connectionsOf(instances: readonly AuthorityProcess[]): number[] {
  const sockets = readFileSync("/proc/net/tcp", "utf8").matchAll(/^ *\d+: \w+:(\w+) (\S+) 01 /gm);
  // The kernel can list a socket twice if the table changes during the read.
  const unique = new Map([...sockets].map(([, port = "", peer]) => [`${port} ${peer}`, port]));
  const ports = [...unique.values()].map((port) => Number.parseInt(port, 16));
  return instances.map(({ port }) => ports.filter((each) => each === port).length);
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

async function measureFleets(bench: Bench, sdks: number): Promise<Figure[]> {
  const redis = await startRedis(bench);
  const all = await Promise.all(
    Array.from({ length: 9 }, () => startAuthority(bench, redis, { env: MAX_STALENESS_ENV })),
  );
  const figures: Figure[] = [];
  for (const [name, { instances: size, subsetSize }] of Object.entries(FLEETS)) {
    bench.progress(name);
    const instances = all.slice(0, size);
    const clients: SessionClient[] = [];
    try {
      await runConcurrently({ count: sdks, width: 4 }, async (index) => {
        const options = { tenantId: TENANT, ...(subsetSize !== undefined && { subsetSize }) };
        const client = createTestClient(targetOf(instances, index), options);
        clients.push(client);
        await client.ready({ signal: AbortSignal.timeout(60_000) });
        if ((index + 1) % 100 === 0) bench.progress(`${name}: ${index + 1} clients`);
      });
      const expected = sdks * CONNECTIONS_PER_ADDRESS * (subsetSize ?? size);
      const counts = await eventually(
        () => {
          const current = connectionsOf(instances);
          assert.equal(sum(current), expected);
          return current;
        },
        { intervalMs: 500 },
      );
      figures.push(
        cost(`connections per instance, ${name}`, "", [sum(counts) / size]),
        cost(`connections of the busiest instance, ${name}`, "", [Math.max(...counts)]),
      );
    } finally {
      await Promise.all(clients.map((client) => client.close()));
    }
    await eventually(() => sum(connectionsOf(instances)) === 0, { intervalMs: 500 });
  }
  await Promise.all(all.map(({ child }) => child.kill()));
  const [meanOf3, , meanOf9, busiestOf9] = figures.slice(-4);
  assert(meanOf3 && meanOf9 && busiestOf9);
  return [
    ...figures,
    ratio("Connections per instance with subsets, 9 instances to 3", [meanOf9, meanOf3], {
      atMost: 0.35,
    }),
    ratio("The busiest of 9 instances to their mean", [busiestOf9, meanOf9], { atMost: 1.3 }),
  ];
}

async function measureFaults(bench: Bench): Promise<Figure[]> {
  const redis = await startRedis(bench);
  const instances = await Promise.all(Array.from({ length: 9 }, () => startInstance(bench, redis)));
  const figures: Figure[] = [];
  for (const [name, injectFault] of Object.entries(FAULTS)) {
    bench.progress(name);
    const options = { tenantId: TENANT, deadlineMs: 1_000, subsetSize: SUBSET_SIZE };
    await using sdk = createTestClient(targetOf(instances, 0), options);
    await untilServed(sdk);
    const own = await eventually(() => {
      const counts = connectionsOf(instances);
      const connected = instances.filter((_, index) => counts[index] !== 0);
      return sum(counts) === SUBSET_SIZE * CONNECTIONS_PER_ADDRESS && connected;
    });
    assert.equal(own.length, SUBSET_SIZE);
    const startMs = performance.now();
    const repairs = own.map(injectFault);
    try {
      // A signal takes effect a moment after it is sent.
      await sleep(CALL_INTERVAL_MS);
      await untilServed(sdk);
      const figure = `Until a client is served if its subset is ${name}`;
      figures.push({
        ...cost(figure, "ms", [performance.now() - startMs]),
        target: { atMost: 10_000 },
      });
    } finally {
      await Promise.all(repairs.map((repair) => repair()));
    }
  }
  return figures;
}

async function untilServed(sdk: SessionClient): Promise<void> {
  let isServed = false;
  async function useOnce(): Promise<void> {
    const [subject = ""] = newSubjects(1);
    const { token } = await sdk.create({ subject });
    const { kind } = await sdk.validate(token);
    await sdk.revoke({ token });
    const { state, isStreaming } = sdk.status();
    isServed ||= kind === "valid" && state === "fresh" && isStreaming;
  }
  await eventually(
    () => {
      useOnce().catch(() => undefined);
      return isServed;
    },
    { intervalMs: CALL_INTERVAL_MS },
  );
}
