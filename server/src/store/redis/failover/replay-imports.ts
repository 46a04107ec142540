import { randomBase62 } from "../../../base/random.js";
import { toBytes } from "../scripts/reply.js";
import { effectOf, ORIGIN } from "./replay-events.js";
import { findLost, type ReplayTarget } from "./track-journal.js";

/*
 * A session that Redis has lost can come back, because its old store still has it. Replaying its
 * revocation does not prevent that, since the revocation finds no session. The lost revocations and
 * import mappings are therefore also passed to `reassert_imports.lua`, which matches them.
 */

/** The number of records per script call. */
const STEP = 50;

/**
 * Replays the lost revocations and mappings that this instance remembers. Returns the number of
 * sessions that would otherwise have come back.
 */
export async function reassertRememberedImports(target: ReplayTarget): Promise<number> {
  const { link, partition } = target;
  const events = link.state.events.latestFirst(partition).map(({ event }) => event);
  const mappings = link.state.imports.of(partition);
  const revisions = [...events, ...mappings].map(({ revision }) => revision);
  if (revisions.every(({ generation }) => generation === target.generation)) return 0;
  const isLost = await findLost(target, revisions);
  return await reassertImports(target, [
    ...events.filter(({ revision }) => isLost(revision)).map(effectOf),
    ...mappings.filter(({ revision }) => isLost(revision)).map(({ effect }) => effect),
  ]);
}

/**
 * Replays lost revocations and mappings, and returns the number that ended a session. Pass the
 * revocations first: the script then voids the mappings at once, which older releases respect too.
 */
export async function reassertImports(
  { link, partition }: ReplayTarget,
  effects: readonly object[],
): Promise<number> {
  let ended = 0;
  for (let first = 0; first < effects.length; first += STEP) {
    const records = effects.slice(first, first + STEP);
    const command = { partition, event: randomBase62(22), records, ...link.auditArgument(ORIGIN) };
    const reply = await link.send("reassert_imports", {
      partition,
      attempt: "replay import mappings that Redis lost",
      weight: records.length,
      keys: [link.keys.head(partition)],
      args: [...link.logArguments, JSON.stringify(command)],
    });
    ended += Number(toBytes(reply).toString());
  }
  return ended;
}
