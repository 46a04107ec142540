import { randomInt } from "node:crypto";

import { randomBase62 } from "../../../base/random.js";
import { ROOM_FOR_UNUSED } from "../../memory-order.js";
import { mutate } from "../connection/mutation.js";
import type { ScriptRunner } from "../connection/script-runner.js";
import { evictableBytes, TIERS } from "./eviction-plan.js";
import { type NodeMemory, totalsOf } from "./memory-usage.js";

/** The most scripts per node and round. The next round continues. */
const STEPS_MAX = 200;

/** Runs `lua/evict_sessions.lua` on a node's partitions in turn. Returns the number deleted. */
export async function evictUnusedSessions(
  runner: ScriptRunner,
  node: NodeMemory,
  limits: { readonly age: number; readonly ceiling: number },
): Promise<number> {
  // No session goes in place of history that later rounds will evict.
  const target = TIERS.filter(({ isWhole }) => isWhole !== true).reduce(
    (sum, tier) => sum + evictableBytes(node, tier),
    ROOM_FOR_UNUSED * totalsOf(node).limitBytes,
  );
  // One step often frees enough, so the same partition must not always be first.
  const turns = node.map(({ partition }) => partition);
  turns.push(...turns.splice(0, randomInt(turns.length)));
  let deleted = 0;
  for (const partition of turns) {
    const reply = await mutate(runner, {
      ...{ script: "evict_sessions", attempt: "evict unused sessions", partition, keys: [] },
      command: { ...limits, target, event: randomBase62(22) },
    }).catch(() => undefined);
    deleted += reply?.number(1) ?? 0;
    if ((reply?.number(0) ?? 0) > 0 && turns.length < STEPS_MAX) turns.push(partition);
  }
  return deleted;
}
