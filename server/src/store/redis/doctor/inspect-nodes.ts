import type { Redis } from "ioredis";

import type { Clock } from "../../../base/clock.ts";
import type { RedisTarget } from "../connection/redis-url.ts";
import type { TrustMode } from "../connection/trust-mode.ts";
import type { JournalDirectory } from "../journal/journal-directory.ts";
import type { KeySpace } from "../scripts/keys.ts";
import { primariesOf, type ScriptClient } from "../scripts/script-loader.ts";
import { checkDebugCommand, checkUser } from "./access.ts";
import { checkClock } from "./clock.ts";
import { checkDeclaration, checkDurability } from "./declared-replicas.ts";
import { inspectFailover } from "./failover.ts";
import { at, type Finding, warn } from "./finding.ts";
import { takesPartInReplication } from "./known-replication.ts";
import { checkEviction, checkListpack, checkMemory } from "./memory.ts";
import { type NodeState, readNodeState } from "./node-state.ts";
import { checkPersistence } from "./persistence.ts";
import { findReplicaShortage, checkReplicas, checkRole } from "./replication.ts";
import { checkVersion } from "./version.ts";
import { checkReplicasWithVotes } from "./voters.ts";

/** The result of inspecting all primaries of a Redis deployment. */
interface Inspection {
  /**
   * The findings for every node. If there are several nodes, each finding starts with its node's
   * address.
   */
  readonly findings: readonly Finding[];
  readonly states: readonly NodeState[];
  /** The error of each node that could not be inspected. */
  readonly errors: readonly unknown[];
}

/** The Redis to inspect, and what the operator has stated about it. */
export interface InspectedNodes {
  readonly client: ScriptClient;
  readonly target: RedisTarget;
  readonly clock: Clock;
  readonly mode: TrustMode;
  readonly keys: KeySpace;
  /** The directory of the instance's journal, if it has one. */
  readonly journal: JournalDirectory | undefined;
  /** The number of Redis replicas that the Sentinels remember, connected or not. */
  readonly knownReplicas?: number | undefined;
  /** True for an instance that is past its start, whatever data Redis has now. */
  readonly hasServed?: boolean;
  /** The names of the checks whose failure is only a warning. */
  readonly skippedChecks?: readonly string[] | undefined;
}

/** Runs the checks on every primary. Never rejects. */
export async function inspectNodes(inspected: InspectedNodes): Promise<Inspection> {
  const nodes = primariesOf(inspected.client);
  const findings: Finding[] = [];
  const states: NodeState[] = [];
  const errors: unknown[] = [];
  for (const result of await Promise.allSettled(
    nodes.map((node) => inspectNode(node, inspected)),
  )) {
    if (result.status === "rejected") {
      errors.push(result.reason);
      continue;
    }
    const { state, found } = result.value;
    states.push(state);
    findings.push(...(nodes.length === 1 ? found : found.map((one) => at(state.address, one))));
  }
  return { findings, states, errors };
}

async function inspectNode(
  node: Redis,
  inspected: InspectedNodes,
): Promise<{ readonly state: NodeState; readonly found: readonly Finding[] }> {
  const { clock, mode, skippedChecks = [] } = inspected;
  const state = mode.complete(await readNodeState(node, clock));
  mode.declaration?.record(state.replicas);
  const isReplicated = await takesPartInReplication(node, state, inspected);
  const found = [
    ...checkNode(state, inspected, isReplicated),
    ...(await inspectFailover(state, inspected)),
  ];
  return { state, found: found.map((one) => override(one, skippedChecks)) };
}

function checkReplication(state: NodeState, { target, mode }: InspectedNodes): Finding {
  if (mode.needsVotes) return checkReplicasWithVotes(state, mode.declaration?.declared.total);
  if (mode.isDurable) return checkDurability(state);
  if (mode.declaration === undefined) return checkReplicas(state);
  return checkDeclaration(state, mode.declaration, target.kind === "sentinel");
}

function checkNode(
  state: NodeState,
  inspected: InspectedNodes,
  isReplicated: boolean,
): readonly Finding[] {
  const { mode, journal } = inspected;
  const replicas = checkReplication(state, inspected);
  return [
    checkVersion(state, { isPatchedByProvider: mode.isPatchedByProvider }),
    checkRole(state),
    checkEviction(state),
    checkMemory(state),
    ...checkPersistence(state, {
      isDurable: mode.isDurable,
      hasJournal: journal !== undefined,
      isReplicated,
    }),
    replicas.level === "refuse" ? replicas : (findReplicaShortage(state) ?? replicas),
    checkUser(state),
    checkListpack(state),
    checkDebugCommand(state),
    checkClock(state),
  ];
}

/** Turns the failure of a skipped check into a warning. */
function override(finding: Finding, skippedChecks: readonly string[]): Finding {
  if (finding.level !== "refuse" || !skippedChecks.includes(finding.check)) return finding;
  const detail = `${finding.detail} (overridden by COATCHECK_REDIS_SKIP_CHECKS)`;
  return { ...warn(finding.check, detail), isOverridden: true };
}
