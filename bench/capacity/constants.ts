import { median } from "../core/statistics.js";
import type { Results } from "../report/results.js";

/** The scenarios that the capacity page is made from. */
export const SOURCES = [
  "ghz/calls",
  "sdk/cached",
  "sdk/cold-cache",
  "fleet/fan-out",
  "fleet/sync-load",
  "long/soak",
] as const;

/** The symbols of the page's formulas, each with its unit and meaning. */
export const SYMBOLS = {
  validate: ["µs", "a replica's CPU for a validation that writes its use"],
  create: ["µs", "for a creation that evicts a session"],
  revoke: ["µs", "for a revocation"],
  message: ["µs", "for one message to one of 1,000 watchers"],
  sync: ["µs", "for one more Sync, with the progress messages between two"],
  pulls: ["cores", "for reading the log as often as Syncs can make it"],
  redisValidate: ["µs", "Redis's CPU for such a validation"],
  redisCreate: ["µs", "for such a creation"],
  redisRevoke: ["µs", "for a revocation"],
  redisPulls: ["cores", "for those reads of one replica"],
  session: ["B", "Redis's memory for a session with a device and 200 B of attributes"],
  request: ["B", "for the first ten minutes, so that its creation can be repeated"],
  audit: ["B", "for an entry of the audit trail"],
  watcher: ["B", "a replica's resident memory for an SDK's stream and two connections"],
  entry: ["B", "a service's heap for a cached session"],
  receive: ["µs", "a service's CPU for one message"],
} as const;

export type Constants = Readonly<Record<keyof typeof SYMBOLS, number>>;

/** Returns a reader of a scenario's medians. Throws unless the figure is of a full run that succeeded. */
export function mediansOf(
  results: Results,
  scenario: (typeof SOURCES)[number],
): (name: string) => number {
  const result = results[scenario];
  if (result?.mode !== "full" || result.failure !== undefined) {
    throw new Error(`The results have no full run of ${scenario}: npm run bench -- ${scenario}`);
  }
  return (name) => {
    const figure = result.figures.find((each) => each.name === name);
    if (figure === undefined) throw new Error(`${scenario} has no figure "${name}"`);
    return median(figure.samples);
  };
}

/** Reads the constants from a run's results. */
export function readConstants(results: Results): Constants {
  const calls = mediansOf(results, "ghz/calls");
  const fanOut = mediansOf(results, "fleet/fan-out");
  const syncs = mediansOf(results, "fleet/sync-load");
  function bytes(part: string): number {
    return mediansOf(results, "long/soak")(`Redis for a session with a device and 200 B: ${part}`);
  }
  function usPerSecond(side: string, process: string): number {
    return syncs(side) * syncs(`${side}: CPU of ${process}`);
  }
  // A line through both sizes: its slope is a Sync, and the rest is what all Syncs share.
  const [few, many] = ["Syncs of 500 SDKs", "Syncs of 2000 SDKs"];
  const sync =
    (usPerSecond(many, "server") - usPerSecond(few, "server")) / (syncs(many) - syncs(few));
  if (!(sync > 0)) throw new Error("In fleet/sync-load more Syncs cost no more: run it again");
  return {
    validate: calls("validate-uniform: CPU of server"),
    create: calls("create: CPU of server"),
    revoke: calls("revoke: CPU of server"),
    message: fanOut("SDKs, 1000: CPU of server"),
    sync,
    pulls: Math.max(0, usPerSecond(many, "server") - sync * syncs(many)) / 1e6,
    redisValidate: calls("validate-uniform: CPU of Redis"),
    redisCreate: calls("create: CPU of Redis"),
    redisRevoke: calls("revoke: CPU of Redis"),
    redisPulls: Math.max(usPerSecond(few, "Redis"), usPerSecond(many, "Redis")) / 1e6,
    session: bytes("after 10 minutes") - bytes("audit trail in that"),
    request: bytes("at first") - bytes("after 10 minutes"),
    audit: bytes("audit trail in that"),
    watcher: syncs("rss of the replica for each SDK"),
    entry: mediansOf(results, "sdk/cold-cache")("heap of a cached entry"),
    receive: fanOut("SDKs, 1000: CPU of watchers"),
  };
}
