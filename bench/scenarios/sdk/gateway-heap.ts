import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { attributesOf } from "../../load/attributes.ts";
import { PROBE_FLAGS, readMemory } from "../../load/memory.ts";
import type { DelegatingGateway } from "../../load/processes/delegating-gateway.ts";
import { startRemote } from "../../load/remote.ts";
import { openCaller } from "../../load/sdk.ts";
import { SETUP_NOTE, startSetup } from "../../load/setup.ts";
import { withCleanUp, withOptions } from "../../runner/run-scenario.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { cost, count, prefixed } from "../../runner/statistics.ts";

const MIB = 2 ** 20;
const DEFAULT_CACHE_MIB = 256;
/** The documented size of a cache entry beside its attributes. */
const ENTRY_BYTES = 1_500;
const FULL = { sessions: 100_000, bytes: 700, mib: 16, seconds: 8, batch: 200 };
const QUICK = { ...FULL, sessions: 40, seconds: 0.1, batch: 20 };

export const scenario: Scenario = {
  title: "The heap of a gateway",
  question: "Does `cacheBytesMax` bound a gateway's heap, including its delegation tokens?",
  parts: ["default", "small"],
  options: {
    sessions: { type: "string", description: "sessions that pass the gateway" },
    bytes: { type: "string", description: "data of each session" },
    mib: { type: "string", description: "cacheBytesMax of the part `small`, in MiB" },
    seconds: { type: "string", description: "pause after the revocation" },
  },
  async run(bench) {
    const figures: Figure[] = [];
    for (const part of bench.parts)
      figures.push(...prefixed(part, await withCleanUp(bench, (own) => measureHeap(own, part))));
    return { figures, notes: [SETUP_NOTE] };
  },
};

/** Lets the caller `login` revoke the tenant's sessions. */
function makeLoginAdmin(directory: string): void {
  const path = `${directory}/coatcheck.yaml`;
  writeFileSync(path, readFileSync(path, "utf8").replace(/name: login\s+roles: \[/, "$&admin, "));
}

async function measureHeap(bench: Bench, part: string): Promise<Figure[]> {
  const plan = withOptions(bench, bench.quick ? QUICK : FULL);
  const { caller } = await startSetup(bench, { edit: makeLoginAdmin });
  const issuer = await openCaller(caller("login"), { cacheEntriesMax: 0 });
  bench.defer(() => issuer.close());
  const options = part === "small" ? { cacheBytesMax: plan.mib * MIB } : {};
  const gateway = await startRemote<DelegatingGateway>(bench, "delegating-gateway", {
    args: [JSON.stringify([caller("login"), options])],
    nodeArgs: PROBE_FLAGS,
  });
  let subjects = 0;
  /** Logs in new users elsewhere, and returns how many got a signed session at the gateway. */
  async function pass(length: number): Promise<number> {
    const logins = Array.from({ length }, () =>
      issuer.create({ subject: `user-${(subjects += 1)}`, attributes: attributesOf(plan.bytes) }),
    );
    const tokens = (await Promise.all(logins)).map(({ token }) => token.reveal());
    return await gateway.call("pass", tokens);
  }

  await pass(plan.batch);
  const baseline = await readMemory(gateway.child);
  async function growth(name: string): Promise<Figure> {
    const { heap } = await readMemory(gateway.child);
    const entriesMib = ((await gateway.call("entries")) * ENTRY_BYTES) / MIB;
    const atMost = Math.round(entriesMib + (part === "small" ? plan.mib : DEFAULT_CACHE_MIB));
    return { ...cost(name, "MiB", [(heap - baseline.heap) / MIB]), target: { atMost } };
  }
  let signed = 0;
  for (let passed = 0; passed < plan.sessions; passed += plan.batch) {
    bench.progress(`${part}: ${10 * Math.floor((10 * passed) / plan.sessions)} %`);
    signed += await pass(Math.min(plan.batch, plan.sessions - passed));
  }
  const full = await growth("heap growth");
  await issuer.revokeTenant();
  await sleep(1000 * plan.seconds);
  await pass(plan.batch);
  return [
    full,
    await growth("heap growth after the revocation"),
    count("signed sessions", signed, "higher"),
  ];
}
