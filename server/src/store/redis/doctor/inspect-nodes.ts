import type { Clock } from "../../../base/clock.js";
import { primariesOf, type ScriptClient } from "../link/scripts.js";
import { judgeDebugCommand, judgeUser } from "./access.js";
import { judgeClock } from "./clock.js";
import type { Finding } from "./finding.js";
import { judgeEviction, judgeListpack, judgeMemory } from "./memory.js";
import { type NodeState, readNodeState } from "./node-state.js";
import { judgePersistence } from "./persistence.js";
import { replacedWindowMs } from "./replaced-window.js";
import { judgeReplicas, judgeRole } from "./replication.js";
import { judgeVersion } from "./version.js";

/** The result of inspecting all primaries of a Redis deployment. */
interface Inspection {
  /**
   * The findings for every node. If there are several nodes, each finding starts with its node's
   * address.
   */
  readonly findings: readonly Finding[];
  /**
   * The longest time that a replaced primary may keep responding, in ms. See replaced-window.ts.
   */
  readonly replacedForMs: number;
  /** The highest number of Redis replicas that any primary has or was seen to have. */
  readonly replicas: number;
}

/**
 * Runs the checks on every primary. `replicas` is the highest number of Redis replicas seen in
 * earlier inspections.
 */
export async function inspectNodes(
  client: ScriptClient,
  clock: Clock,
  replicas = 0,
): Promise<Inspection> {
  const nodes = primariesOf(client);
  const findings: Finding[] = [];
  let replacedForMs = 0;
  let replicasMax = replicas;
  for (const node of nodes) {
    const { host = "", port = "" } = node.options;
    const state = await readNodeState(node, clock);
    const found = judgeNode(state);
    findings.push(...(nodes.length === 1 ? found : found.map(at(`${host}:${port}`))));
    replicasMax = Math.max(replicasMax, Number(state.info.get("connected_slaves") ?? 0));
    replacedForMs = Math.max(replacedForMs, replacedWindowMs(state, replicasMax));
  }
  return { findings, replacedForMs, replicas: replicasMax };
}

function judgeNode(state: NodeState): readonly Finding[] {
  return [
    judgeVersion(state),
    judgeRole(state),
    judgeEviction(state),
    judgeMemory(state),
    ...judgePersistence(state),
    judgeReplicas(state),
    judgeUser(state),
    judgeListpack(state),
    judgeDebugCommand(state),
    judgeClock(state),
  ];
}

/** Returns a function that prefixes a finding with the node's address. */
function at(node: string): (finding: Finding) => Finding {
  return (finding) => ({ ...finding, detail: `${node}: ${finding.detail}` });
}
