import { randomBytes } from "node:crypto";

import { eventually } from "../time/eventually.ts";

type Call = (command: string, ...args: string[]) => Promise<unknown>;

/**
 * Prepares a primary, and returns the flags with which its next start loads for over five minutes.
 * Like a node with gigabytes of data, it keeps replying with LOADING.
 */
export async function slowLoad(call: Call): Promise<string[]> {
  const pairs = Array.from({ length: 4_000 }, (_, index) => [
    `filler:${index}`,
    randomBytes(200).toString("hex"),
  ]);
  await call("MSET", ...pairs.flat());
  // Redis replies too rarely while it replays commands, so the keys must be in the base file.
  await eventually(() => call("BGREWRITEAOF"));
  await eventually(async () => {
    const info = String(await call("INFO", "persistence"));
    return !/aof_rewrite_(in_progress|scheduled):1/.test(info);
  });
  return ["--key-load-delay", "80000", "--loading-process-events-interval-bytes", "1024"];
}
