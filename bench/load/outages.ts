import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { credentials } from "@grpc/grpc-js";

import { SessionApi } from "../../test/kit/clients/session-api.ts";
import { runConcurrently } from "../runner/concurrency.ts";
import { pinToCores } from "../runner/cores.ts";
import { startCpuCount } from "../runner/cpu.ts";
import type { Bench } from "../runner/scenario.ts";
import type { CallingFleet } from "./processes/calling-fleet.ts";
import { startRemote } from "./remote.ts";
import { type Setup, startSetup } from "./setup.ts";

/** The clients of one process. */
export interface Fleet {
  readonly kind: "sdk" | "plain";
}

export interface Outage {
  readonly clients: number;
  /** Without a fault, the fleet's start is measured. */
  readonly fault?: { readonly kind: keyof typeof FAULTS; readonly ms: number };
}

interface Recovery {
  readonly seconds: number;
  readonly dials: number;
  readonly faultDials: number | undefined;
  readonly pinning: string;
}

export const RECOVERY_MAX_MS = 90_000;
/** Lets a fleet that is served open its remaining connections. */
export const SETTLE_MS = 3_000;
/** Before a fault, clients start one by one, so that their start is not an outage of its own. */
const START_GAP_MS = 50;
/** A client uses one session per second. */
const SESSIONS = 240;

/** Each function starts a fault, and returns the function that ends it. */
const FAULTS = {
  stall: ({ child }: Setup) => freeze(child.pid),
  redis: ({ redis }: Setup) => freeze(redis.pid),
  kill: ({ child, startInstance }: Setup) => {
    process.kill(child.pid, "SIGKILL");
    return () => pinToCores({ instance: startInstance().pid }, {});
  },
};

function freeze(pid: number): () => void {
  process.kill(pid, "SIGSTOP");
  return () => process.kill(pid, "SIGCONT");
}

/** Takes a new fleet, authority instance and Redis through one outage. */
export async function measureOutage(
  bench: Bench,
  fleet: Fleet,
  { clients, fault }: Outage,
): Promise<Recovery> {
  const { setup, remote, pinning, stop } = await startProcesses(bench);
  const tokens = await createTokens(setup);
  const settleMs = bench.quick ? 0 : SETTLE_MS;
  let startMs = performance.now();
  await remote.call("start", fleet.kind, tokens, {
    size: bench.quick ? 2 : clients,
    gapMs: fault === undefined ? 0 : START_GAP_MS,
  });
  let dialsBefore = 0;
  let faultDials: number | undefined;
  if (fault !== undefined) {
    assert(await remote.call("untilServed", RECOVERY_MAX_MS), "The fleet was never served");
    await sleep(settleMs);
    dialsBefore = await remote.call("dials");
    const endFault = FAULTS[fault.kind](setup);
    await sleep(bench.quick ? 500 : fault.ms);
    faultDials = (await remote.call("dials")) - dialsBefore;
    endFault();
    startMs = performance.now();
  }
  await remote.call("untilServed", RECOVERY_MAX_MS);
  const seconds = (performance.now() - startMs) / 1000;
  await sleep(settleMs);
  const dials = (await remote.call("dials")) - dialsBefore;
  await stop();
  return { seconds, dials, faultDials, pinning };
}

/** Returns the instance's CPU time per connection in ms, for each of three rounds. */
export async function measureHandshakes(bench: Bench): Promise<number[]> {
  const { setup, remote, stop } = await startProcesses(bench);
  const count = bench.quick ? 8 : 500;
  const samples: number[] = [];
  while (samples.length < 3) {
    const cpuUs = startCpuCount({ instance: setup.child.pid });
    await remote.call("handshakes", count);
    samples.push((cpuUs()["instance"] ?? NaN) / 1000 / count);
  }
  await stop();
  return samples;
}

async function startProcesses(scenario: Bench) {
  const cleanUps: (() => unknown)[] = [];
  async function stop(): Promise<void> {
    for (const step of cleanUps.splice(0)) await step();
  }
  scenario.defer(stop);
  const bench: Bench = { ...scenario, defer: (step) => cleanUps.unshift(step) };
  const setup = await startSetup(bench);
  const args = targetAndFiles(setup, "orders");
  const remote = await startRemote<CallingFleet>(bench, "calling-fleet", { args });
  const pinning = pinToCores(
    { "the authority": setup.child.pid, Redis: setup.redis.pid },
    { "the clients": remote.child.pid },
  );
  return { setup, remote, pinning, stop };
}

function targetAndFiles({ caller }: Setup, name: "login" | "orders"): string[] {
  return ["TARGET", "CA", "CERT_KEY", "CERT"].map((key) => caller(name)[`COATCHECK_${key}`] ?? "");
}

async function createTokens(setup: Setup): Promise<string[]> {
  const [target = "", ...files] = targetAndFiles(setup, "login");
  const [ca, key, cert] = files.map((file) => readFileSync(file));
  const api = new SessionApi(target, { security: credentials.createSsl(ca, key, cert) });
  try {
    const tokens: string[] = [];
    await runConcurrently({ count: SESSIONS, width: 8 }, async (index) => {
      tokens.push((await api.create({ subject: `user-${index}` })).token);
    });
    return tokens;
  } finally {
    api.close();
  }
}
