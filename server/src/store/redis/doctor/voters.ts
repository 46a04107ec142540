import type { TrustSettings } from "../connection/trust-mode.ts";
import { VOTE_WINDOW_MS } from "../connection/vote-proofs.ts";
import type { KeySpace } from "../scripts/keys.ts";
import type { ScriptClient } from "../scripts/script-loader.ts";
import { readVoters, VOTERS } from "../votes/elections.ts";
import { configSet, type Finding, ok, refuse, warn } from "./finding.ts";
import type { NodeState } from "./node-state.ts";

/** An instance's part in the vote. */
export interface VoteSettings extends TrustSettings {
  /** The instance's name as a voter, from 0 to 2, if it is one. */
  readonly voter?: number | undefined;
}

/** Names the missing voters. There is no finding if the deployment does not vote. */
export async function inspectVoters(
  client: ScriptClient,
  keys: KeySpace,
  { voter, needsVotes = false }: VoteSettings,
): Promise<readonly Finding[]> {
  const states = await readVoters(client, keys);
  if (voter === undefined && !needsVotes && !states.includes("voting")) return [];
  const missing = VOTERS.filter((each) => states[each] !== "voting");
  if (missing.length === 0) return [ok("voters", "voters 0, 1 and 2 are voting")];
  if (states.every((state) => state === "unknown")) {
    return [warn("voters", "no voter has voted yet. Start three, with COATCHECK_VOTER=0, 1 and 2")];
  }
  const names = missing.map((each) => `voter ${each}`).join(" and ");
  const consequence =
    missing.length === 1 ? "Losing another voter is an outage" : "There is no majority";
  const advice =
    missing.length === VOTERS.length
      ? "If the voters are running, this Redis may be a replaced primary: see their logs"
      : "Find the instance by its COATCHECK_VOTER, and check its log";
  const detail = `no vote from ${names} for ${VOTE_WINDOW_MS} ms. ${consequence}. ${advice}`;
  return [missing.length > 1 && needsVotes ? refuse("voters", detail) : warn("voters", detail)];
}

/** Returns the `replicas` finding of a primary whose instances rely on votes. */
export function checkReplicasWithVotes({ info, replicas }: NodeState, declared?: number): Finding {
  if (declared === 0 && replicas > 0) {
    return warn(
      "replicas",
      "COATCHECK_REDIS_REPLICAS is 0, but a Redis replica is connected. While it is missing, a " +
        "revocation could wrongly count as safe from a failover. Unset the variable",
    );
  }
  // INFO has this field only while min-replicas-to-write is in force, and needs no CONFIG.
  return !info.has("min_slaves_good_slaves")
    ? ok(
        "replicas",
        `the voters stop a replaced primary within ${VOTE_WINDOW_MS} ms, so no Redis replica is ` +
          `required (connected: ${replicas})`,
      )
    : warn(
        "replicas",
        "the voters stop a replaced primary, so min-replicas-to-write only turns the loss of a " +
          `Redis replica into an outage. ${configSet("min-replicas-to-write", 0)}, on every node`,
      );
}
