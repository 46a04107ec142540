import { randomBase62 } from "../../../base/random.ts";
import type { Revision } from "../../../session/revision.ts";
import { encodeRevision, toBytes } from "../scripts/reply.ts";
import { effectOf, REPLAY_ORIGIN } from "./replay-events.ts";
import { findLost, type ReplayTarget } from "./track-journal.ts";

/*
 * A session that Redis has lost can come back, because its old store still has it. Replaying its
 * revocation does not prevent that, since the revocation finds no session. The lost revocations and
 * import mappings are therefore also passed to `reassert_imports.lua`, which matches them.
 */

/** The number of records per script call. */
const REPLAY_BATCH = 50;

/**
 * Replays the lost revocations and mappings that this instance remembers. Returns the number of
 * sessions that would otherwise have come back.
 */
export async function reassertRememberedImports(target: ReplayTarget): Promise<number> {
  const { runner, partition } = target;
  const events = runner.state.events.listNewestFirst(partition).map(({ event }) => event);
  const mappings = runner.state.imports.of(partition);
  const revisions = [...events, ...mappings].map(({ revision }) => revision);
  if (revisions.every(({ generation }) => generation === target.generation)) return 0;
  const isLost = await findLost(target, revisions);
  const lost = events.filter(({ revision }) => isLost(revision));
  return await reassertImports(target, [
    ...lost.map((event) => ({ revision: event.revision, effect: effectOf(event) })),
    ...mappings.filter(({ revision }) => isLost(revision)),
  ]);
}

/**
 * Replays lost revocations and mappings, and returns the number that ended a session. Pass the
 * revocations first: the script then voids the mappings at once, which older releases respect too.
 */
export async function reassertImports(
  { runner, partition }: ReplayTarget,
  lost: readonly { readonly revision: Revision; readonly effect: object }[],
): Promise<number> {
  let endedCount = 0;
  for (let first = 0; first < lost.length; first += REPLAY_BATCH) {
    const records = lost
      .slice(first, first + REPLAY_BATCH)
      .map(({ revision, effect }) => ({ ...effect, first: encodeRevision(revision) }));
    const command = {
      partition,
      event: randomBase62(22),
      records,
      ...runner.auditArgument(REPLAY_ORIGIN),
    };
    const reply = await runner.send("reassert_imports", {
      partition,
      attempt: "replay import mappings that Redis lost",
      weight: records.length,
      keys: [runner.keys.head(partition)],
      args: [...runner.logArguments, JSON.stringify(command)],
    });
    endedCount += Number(toBytes(reply).toString());
  }
  return endedCount;
}
