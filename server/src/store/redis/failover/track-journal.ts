import type { Revision } from "../../../session/revision.ts";
import type { ScriptRunner } from "../connection/script-runner.ts";
import { ReplyList } from "../scripts/reply.ts";

/** The partition and generation in which a replay runs, and the connection that it uses. */
export interface ReplayTarget {
  readonly runner: Pick<
    ScriptRunner,
    "auditArgument" | "keys" | "state" | "logArguments" | "send" | "mode"
  >;
  readonly partition: number;
  readonly generation: number;
}

/** Calls `track_journal.lua`, whose header describes the command and the reply. */
export async function trackJournal(
  { runner, partition, generation }: ReplayTarget,
  command: {
    generations?: readonly number[];
    segment?: string;
    lines?: number;
    lifetime?: number;
    pass?: string;
  },
): Promise<ReplyList> {
  return new ReplyList(
    await runner.send("track_journal", {
      partition,
      attempt: "compare the revocation journal with Redis",
      keys: [runner.keys.head(partition)],
      args: [JSON.stringify({ generation, generations: [], ...command })],
    }),
  );
}

/**
 * Returns a test for whether the partition's log lacks a revision from one of these generations.
 */
export async function findLost(
  target: ReplayTarget,
  revisions: readonly Revision[],
): Promise<(revision: Revision) => boolean> {
  const generations = [...new Set(revisions.map(({ generation }) => generation))];
  const reply = await trackJournal(target, { generations });
  const lastSequences = new Map(generations.map((each, index) => [each, reply.number(index + 1)]));
  return ({ generation, sequence }) => sequence > (lastSequences.get(generation) ?? -1);
}
