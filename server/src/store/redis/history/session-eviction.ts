import { randomInt } from "node:crypto";

import { randomBase62 } from "../../../base/random.ts";
import { mutate } from "../connection/mutation.ts";
import type { ScriptRunner } from "../connection/script-runner.ts";
import { bytesOf, type NodeMemory, UPDATE_BYTES } from "./memory-usage.ts";

/** The most scripts per node and round. The next round continues. */
const STEPS_MAX = 200;

/** The command of `lua/evict_sessions.lua`. */
export interface SessionCut {
  readonly kind: "unused" | "idle";
  readonly age: number;
  readonly target: number;
  readonly ceiling: number;
}

export interface SessionEviction {
  readonly deleted: number;
  /** True if the round's steps ran out while they were deleting. */
  readonly isUnfinished: boolean;
  /** The estimated size of the sessions that are too young, or Infinity if older ones may be left. */
  readonly leftBytes: number;
}

/** Runs `lua/evict_sessions.lua` on a node's partitions in turn. */
export async function evictSessions(
  runner: ScriptRunner,
  node: NodeMemory,
  cut: SessionCut,
): Promise<SessionEviction> {
  // One step often frees enough, so the same partition must not always be first.
  const turns = [...node];
  turns.push(...turns.splice(0, randomInt(turns.length)));
  let [deleted, isUnfinished, leftBytes] = [0, false, 0];
  for (const turn of turns) {
    const { partition, parts } = turn;
    const reply = await mutate(runner, {
      ...{ script: "evict_sessions", attempt: "evict anonymous sessions", partition, keys: [] },
      command: { ...cut, event: randomBase62(22) },
    }).catch(() => undefined);
    const [count, left] = [reply?.number(1) ?? 0, reply?.number(2) ?? -1];
    deleted += count;
    if ((reply?.number(0) ?? 0) > 0 && turns.length < STEPS_MAX) turns.push(turn);
    else if (count > 0) isUnfinished = true;
    // A young session still has the idempotency record of its creation.
    else leftBytes += left < 0 ? Infinity : bytesOf(parts.sessions, left) + left * UPDATE_BYTES;
  }
  return { deleted, isUnfinished, leftBytes: isUnfinished ? Infinity : leftBytes };
}
