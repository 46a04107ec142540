import { Cluster, type Redis } from "ioredis";

import { primariesOf, type ScriptClient } from "../scripts/script-loader.ts";
import { failureReason } from "./failure-reason.ts";
import { replyCode } from "./redis-error.ts";

/** Reason codes that only say that a connection has ended, and not why. */
const UNSPECIFIC_CODES = new Set(["CLOSED", "UNKNOWN"]);

/** A cluster has reported its primaries, but at least one of them accepts no connection. */
export class UnreachablePrimaryError extends Error {
  override readonly name = "UnreachablePrimaryError";
  /** The reason code of the first failed connection. */
  readonly code: string;
  /** What failed, after "cannot". It names the primaries by a slot, because errors contain no addresses. */
  readonly attempt: string;

  constructor(failure: Error | undefined, primaries: string) {
    const code = failure === undefined ? "CLOSED" : failureReason(failure);
    const attempt = `${replyCode(failure) === undefined ? "reach" : "use"} ${primaries}`;
    super(`Cannot ${attempt} (${code})`);
    this.code = code;
    this.attempt = attempt;
  }
}

/**
 * Connects a client for a command that must not wait for Redis. It makes one attempt. Rejects with
 * the cause of the failure, which the driver reports only through events. The caller must then
 * disconnect the client.
 */
export async function connectOnce(client: ScriptClient): Promise<void> {
  const nodeErrors = new Map<string, Error>();
  client.on("node error", (error: Error, address: string) => {
    if (!UNSPECIFIC_CODES.has(failureReason(error))) nodeErrors.set(address, error);
  });
  await new Promise<void>((resolve, reject) => {
    let cause = new Error("Connection is closed.");
    for (const event of ["error", "node error"]) {
      client.on(event, (error: Error) => {
        if (!UNSPECIFIC_CODES.has(failureReason(error))) cause = error;
      });
    }
    client.on("close", () => {
      reject(cause);
    });
    client.once("ready", resolve);
    client.connect().catch(() => undefined);
  });
  // A cluster client is ready once it has the slot map, but fails commands to a connecting node.
  await Promise.all(primariesOf(client).map(attemptEnded));
  if (client instanceof Cluster) requirePrimaries(client, nodeErrors);
}

/**
 * Throws unless every primary in the slot map is connected. The driver drops a failed node from its
 * list of primaries, so a caller would otherwise skip that node without noticing.
 */
function requirePrimaries(cluster: Cluster, errors: ReadonlyMap<string, Error>): void {
  const connected = primariesOf(cluster)
    .filter(({ status }) => status === "ready")
    .map(({ options: { host = "", port = 0 } }) => `${host}:${port}`);
  // The slot map is sparse if some slots are unassigned, and `flatMap` skips the gaps.
  const all = new Set(cluster.slots.flatMap((nodes) => nodes.slice(0, 1)));
  const missing = [...all].filter((address) => !connected.includes(address));
  const [first] = missing;
  if (first === undefined) return;
  const slot = cluster.slots.findIndex((nodes?: readonly string[]) => nodes?.[0] === first);
  throw new UnreachablePrimaryError(
    errors.get(first),
    missing.length === 1
      ? `the cluster's primary for slot ${slot}`
      : `${missing.length} of the cluster's ${all.size} primaries, such as the primary for slot ${slot}`,
  );
}

/** Resolves once a node's connection is ready or has failed. The driver's timeouts bound that. */
async function attemptEnded(node: Redis): Promise<void> {
  if (node.status !== "connecting" && node.status !== "connect") return;
  await new Promise((resolve) => node.once("ready", resolve).once("close", resolve));
}
