import { VOTER_COUNT } from "../../../base/voters.ts";
import { PARTITION_COUNT } from "../../../session/partition.ts";
import type { TrustMode } from "../connection/trust-mode.ts";
import { VOTE_WINDOW_MS } from "../connection/vote-proofs.ts";
import type { KeySpace } from "../scripts/keys.ts";
import { loadScript, type ScriptClient } from "../scripts/script-loader.ts";

/* Reads and overrides the votes that `vote_primary.lua` stores. */

/** The names of the voters. */
export const VOTERS: readonly number[] = Array.from({ length: VOTER_COUNT }, (_, name) => name);

/** Whether a voter has a recent vote in every partition, an older one, or none at all. */
type VoterState = "voting" | "missing" | "unknown";

/** Returns the state of each voter. */
export async function readVoters(
  client: ScriptClient,
  keys: KeySpace,
): Promise<readonly VoterState[]> {
  const fields = VOTERS.map((voter) => `vote:${voter}`);
  const [[seconds], heads] = await Promise.all([
    client.time(),
    Promise.all(headsOf(keys).map((head) => client.hmget(head, "now", ...fields))),
  ]);
  return VOTERS.map((voter) => {
    const agesMs = heads.map(([now, ...votes]) => {
      const { at = -Infinity } = JSON.parse(votes[voter] ?? "{}") as { readonly at?: string };
      return Math.max(Number(now), Number(seconds) * 1_000) - Number(at);
    });
    if (Math.min(...agesMs) === Infinity) return "unknown";
    return Math.max(...agesMs) > VOTE_WINDOW_MS ? "missing" : "voting";
  });
}

/** Declares this Redis the primary, and frees the voters' names (P-136). */
export async function overrideElections(
  client: ScriptClient,
  keys: KeySpace,
  mode: TrustMode,
): Promise<void> {
  const command = JSON.stringify({ restore: true });
  const base = await mode.baseArguments(client, "vote_primary");
  for (const head of headsOf(keys)) {
    await client.eval(loadScript("vote_primary"), 1, head, command, ...base);
  }
}

function headsOf(keys: KeySpace): readonly string[] {
  return Array.from({ length: PARTITION_COUNT }, (_, partition) => keys.head(partition));
}
