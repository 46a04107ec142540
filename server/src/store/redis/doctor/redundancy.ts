import type { Redis } from "ioredis";

import { parsePrimaries } from "../connection/cluster-epoch.ts";
import { primariesOf } from "../scripts/script-loader.ts";
import { advise, at, type Finding } from "./finding.ts";
import type { InspectedNodes } from "./inspect-nodes.ts";
import { addressOf, ifRefused, parseInfo } from "./node-state.ts";

/*
 * Counts the Redis replicas that a primary lacks. The expected number comes from the declaration,
 * or from the nodes that the Sentinels or the cluster remember, so a new process finds the same.
 * Those also remember replaced nodes, so their number is capped.
 */

/** The most Redis replicas that are expected behind Sentinels without a declaration. */
const REDUNDANT_REPLICAS = 2;

/** How long a Redis replica in sync may be silent, in ms. It acknowledges once per second. */
const SILENCE_MS = 5_000;

/** The Redis replicas of one primary. */
export interface ReplicaCount {
  readonly address: string;
  readonly inSync: number;
  /** Undefined if the expected number is unknown. */
  readonly missing: number | undefined;
}

export type CountedNodes = Pick<InspectedNodes, "client" | "mode">;

/**
 * Returns a count for each primary, or none if one does not show its Redis replicas.
 * `knownToSentinels` is the number of Redis replicas that the Sentinels remember.
 */
export async function countReplicasInSync(
  { client, mode }: CountedNodes,
  knownToSentinels: number | undefined,
): Promise<readonly ReplicaCount[]> {
  if (mode.fixedReplication !== undefined) return [];
  const declared = mode.declaration?.declared;
  const silenceMs = Math.max(SILENCE_MS, declared?.maxLagMs ?? 0);
  const primaries = await Promise.all(
    primariesOf(client).map(async (node) => ({
      node,
      inSync: readInSync(await node.info("replication"), silenceMs),
    })),
  );
  if (primaries.some(({ inSync }) => Number.isNaN(inSync))) return [];
  const usualInCluster = Math.max(1, ...primaries.map(({ inSync }) => inSync));

  async function expectedOf(node: Redis, inSync: number): Promise<number | undefined> {
    if (declared !== undefined) return declared.total;
    if (knownToSentinels !== undefined) return Math.min(knownToSentinels, REDUNDANT_REPLICAS);
    if (!client.isCluster) return undefined;
    if (inSync === usualInCluster) return inSync;
    const nodes = await node.cluster("NODES").then(String, ifRefused);
    return nodes === undefined ? undefined : Math.min(countKnownToCluster(nodes), usualInCluster);
  }

  return await Promise.all(
    primaries.map(async ({ node, inSync }) => {
      const expected = await expectedOf(node, inSync);
      const missing = expected === undefined ? undefined : Math.max(0, expected - inSync);
      return { address: addressOf(node), inSync, missing };
    }),
  );
}

/** Returns NaN if the node is no primary, or does not list its Redis replicas. */
function readInSync(text: string, silenceMs: number): number {
  const info = parseInfo(text);
  const replicas = text.match(/^slave\d+:.*/gm) ?? [];
  const isListed = replicas.length >= Number(info.get("connected_slaves"));
  if (info.get("role") !== "master" || !isListed) return NaN;
  const hasWrites = info.get("master_repl_offset") !== "0";
  return replicas.filter((line) => {
    // A Redis replica is online once the snapshot is sent, but has offset 0 until it has loaded it.
    const isLoading = hasWrites && /,offset=0\b/.test(line);
    const lagMs = 1_000 * Number(/,lag=(\d+)/.exec(line)?.[1] ?? 0);
    return line.includes("state=online") && !isLoading && lagMs <= silenceMs;
  }).length;
}

/**
 * Counts the Redis replicas of the node that replied to CLUSTER NODES. A failed primary without
 * slots would return as a Redis replica of its successor, which has one of the highest epochs.
 */
export function countKnownToCluster(reply: string): number {
  const primaries = parsePrimaries(reply).toSorted((one, other) => other.epoch - one.epoch);
  const rank = primaries.findIndex(({ isSelf }) => isSelf);
  const replicas = reply.split("\n").filter((line) => line.split(" ")[3] === primaries[rank]?.id);
  const replaced = reply.match(/ master,fail\b.*connected\s*$/gm) ?? [];
  return rank < 0 ? 0 : replicas.length + Number(rank < replaced.length);
}

/** Describes a primary's lack of Redis replicas, or returns undefined if there is none. */
export function describeShortage({ inSync, missing = 0 }: ReplicaCount): string | undefined {
  return missing > 0 ? `Redis replicas in sync: ${inSync} of ${inSync + missing}` : undefined;
}

/** Adds each primary's lack of Redis replicas to its `replicas` finding. */
export async function adviseOnReplicas(
  findings: readonly Finding[],
  nodes: CountedNodes,
  knownToSentinels: number | undefined,
): Promise<readonly Finding[]> {
  const counts = (await countReplicasInSync(nodes, knownToSentinels).catch(ifRefused)) ?? [];
  return findings.map((finding) => {
    const { check, level, detail, node } = finding;
    if (check !== "replicas" || level === "refuse") return finding;
    const count = counts.find(({ address }) => node === undefined || address === node);
    const shortage = count && describeShortage(count);
    if (shortage === undefined) return finding;
    const advice = `${shortage}. Start or replace the missing ones`;
    if (level === "warn") return { ...finding, detail: `${detail}. ${advice}` };
    const advised = advise(check, advice);
    return node === undefined ? advised : at(node, advised);
  });
}
