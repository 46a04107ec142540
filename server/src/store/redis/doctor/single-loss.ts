import { advise, type Finding, ok, USE_VOTES } from "./finding.ts";
import type { InspectedNodes } from "./inspect-nodes.ts";
import type { NodeState } from "./node-state.ts";
import type { Promotion } from "./sentinels.ts";

interface Survey extends Pick<InspectedNodes, "target" | "mode"> {
  readonly states: readonly NodeState[];
  /** Undefined without Sentinels. */
  readonly sentinels: Promotion | undefined;
  readonly areAllVoting: boolean;
}

const CHECK = "single-loss";
const STOPS = "the service stops if it loses";
const SURVIVES = "the service survives the loss of any one Redis node";

/** Says which single loss would stop the service. It counts processes, and knows no hosts. */
export function checkSingleLoss(survey: Survey): Finding {
  const { target, mode, states, sentinels } = survey;
  const losses = fatalLosses(survey);
  // Votes, Sentinels and clusters are meant to survive a loss. A plain single node is not.
  const isPlain = target.kind === "single" && !mode.needsVotes;
  if (losses.length > 0) {
    if (isPlain && states[0]?.replicas === 0) return ok(CHECK, `${STOPS} this Redis node`);
    return advise(CHECK, `${STOPS} ${losses.join("; or ")}`);
  }
  const survives = mode.needsVotes ? `${SURVIVES} or voter` : SURVIVES;
  if (mode.isDurable) return ok(CHECK, `${survives}, provided that the durable service fails over`);
  if (states.some((state) => mode.survivesNodeLoss(state) === undefined)) {
    return advise(CHECK, `cannot tell whether ${SURVIVES}: its replication settings are unknown`);
  }
  if (sentinels !== undefined && sentinels.spare === undefined) {
    return advise(CHECK, `cannot tell whether ${SURVIVES}: see the check sentinels`);
  }
  const condition = ", provided that a failover promotes a Redis replica and moves the endpoint";
  return ok(CHECK, target.kind === "single" ? survives + condition : survives);
}

function fatalLosses({ target, mode, states, sentinels, areAllVoting }: Survey): string[] {
  const losses = states
    .filter((state) => mode.survivesNodeLoss(state) === false)
    .map(({ address, lagsMs }) => {
      const primary = states.length === 1 ? "the primary" : `the primary ${address}`;
      if (lagsMs.length === 0) return `${primary}, which has no Redis replica online`;
      const fix = mode.needsVotes ? "Set min-replicas-to-write 0" : USE_VOTES;
      return `${primary} or a Redis replica, because every online replica is required. ${fix}`;
    });
  const spare = sentinels?.spare ?? Infinity;
  if (spare < 0 && losses.length === 0)
    losses.push("the primary, which the Sentinels cannot replace");
  if (spare === 0) losses.push("a host with the primary and a Sentinel, as no Sentinel is spare");
  // A service whose replication is hidden has its own way to fail over.
  if (target.kind === "cluster" && states.length < 3 && mode.fixedReplication === undefined) {
    losses.push("any primary, because a cluster needs three primaries to fail over by itself");
  }
  if (mode.needsVotes && !areAllVoting) losses.push("a voter, until all three are voting");
  return losses;
}
