import type { Clock } from "../../../base/clock.js";
import type { RedisTarget } from "../connection/redis-url.js";
import type { ReplicaDeclaration } from "../connection/replica-declaration.js";
import { VOTE_WINDOW_MS } from "../connection/vote-proofs.js";
import { primariesOf, type ScriptClient } from "../scripts/script-loader.js";
import { checkDebugCommand, checkUser } from "./access.js";
import { checkClock } from "./clock.js";
import { checkDeclaration, type Verdict } from "./declared-replicas.js";
import { at, type Finding, OVERRIDDEN, warn } from "./finding.js";
import { checkEviction, checkListpack, checkMemory } from "./memory.js";
import { type NodeState, readNodeState } from "./node-state.js";
import { checkPersistence } from "./persistence.js";
import { findReplicaShortage, checkReplicas, checkRole } from "./replication.js";
import { stalePrimaryWindowOf } from "./stale-primary.js";
import { checkVersion } from "./version.js";
import { checkReplicasWithVotes } from "./voters.js";

/** The result of inspecting all primaries of a Redis deployment. */
interface Inspection {
  /**
   * The findings for every node. If there are several nodes, each finding starts with its node's
   * address.
   */
  readonly findings: readonly Finding[];
  /**
   * The longest time that a replaced primary may keep responding, in ms. See stale-primary.ts.
   */
  readonly stalePrimaryWindowMs: number;
  /** The highest number of Redis replicas that any primary has or was seen to have. */
  readonly replicas: number;
}

/** The Redis to inspect, and what the operator has stated about it. */
export interface InspectedNodes {
  readonly client: ScriptClient;
  readonly target: RedisTarget;
  readonly clock: Clock;
  readonly declaration: ReplicaDeclaration | undefined;
  /** True if the instances rely on votes instead of Redis replicas. */
  readonly needsVotes?: boolean | undefined;
  /** The names of the checks whose failure is only a warning. */
  readonly skippedChecks?: readonly string[] | undefined;
}

/**
 * Runs the checks on every primary. `replicas` is the highest number of Redis replicas seen in
 * earlier inspections.
 */
export async function inspectNodes(inspected: InspectedNodes, replicas = 0): Promise<Inspection> {
  const { client, clock, declaration, skippedChecks = [] } = inspected;
  const nodes = primariesOf(client);
  const findings: Finding[] = [];
  let stalePrimaryWindowMs = 0;
  let replicasMax = replicas;
  for (const node of nodes) {
    const state = await readNodeState(node, clock);
    replicasMax = Math.max(replicasMax, state.replicas);
    declaration?.record(state.replicas);
    const verdict = checkReplication(state, inspected, replicasMax);
    const isDurable = declaration?.declared.isDurable === true;
    const found = checkNode(state, verdict.finding, isDurable).map((one) =>
      override(one, skippedChecks),
    );
    findings.push(...(nodes.length === 1 ? found : found.map(at(node))));
    stalePrimaryWindowMs = Math.max(stalePrimaryWindowMs, verdict.stalePrimaryWindowMs);
  }
  return { findings, stalePrimaryWindowMs, replicas: replicasMax };
}

function checkReplication(
  state: NodeState,
  { target, declaration, needsVotes = false }: InspectedNodes,
  replicasMax: number,
): Verdict {
  if (needsVotes) {
    const finding = checkReplicasWithVotes(state, declaration?.declared.total);
    return { finding, stalePrimaryWindowMs: VOTE_WINDOW_MS };
  }
  if (declaration !== undefined) {
    return checkDeclaration(state, declaration, target.kind === "sentinel");
  }
  const stalePrimaryWindowMs = stalePrimaryWindowOf(state, replicasMax);
  return { finding: checkReplicas(state), stalePrimaryWindowMs };
}

function checkNode(state: NodeState, replicas: Finding, isDurable: boolean): readonly Finding[] {
  return [
    checkVersion(state),
    checkRole(state),
    checkEviction(state),
    checkMemory(state),
    ...checkPersistence(state, isDurable),
    replicas.level === "refuse" ? replicas : (findReplicaShortage(state) ?? replicas),
    checkUser(state),
    checkListpack(state),
    checkDebugCommand(state),
    checkClock(state),
  ];
}

/** Turns the failure of a skipped check into a warning. */
function override(finding: Finding, skippedChecks: readonly string[]): Finding {
  return finding.level === "refuse" && skippedChecks.includes(finding.check)
    ? warn(finding.check, `${finding.detail} ${OVERRIDDEN}`)
    : finding;
}
