import { startProcess } from "../../test/kit/process/child.js";
import { measure, type Throughput } from "../runner/rounds.js";
import type { BenchRedis } from "../runner/servers.js";
import type { ScriptCall } from "./script-calls.js";

/** A pipeline deep enough that Redis never waits for the generator. */
const PIPELINED = ["-c", "4", "-P", "32"];

/**
 * Replays a call with redis-benchmark until about `tokens` were validated. Figures are for one
 * token. Throws if a call failed, or the result is no longer VALID.
 */
export async function replay(
  redis: BenchRedis,
  { words, sessions }: ScriptCall,
  tokens: number,
): Promise<Throughput> {
  if (/[\0\x80-\xff]/.test(words.join())) {
    throw new Error(
      "Cannot replay a binary argument: redis-benchmark takes them on its command line",
    );
  }
  const [command = "", ...args] = words;
  const calls = Math.ceil(tokens / sessions.length);
  await redis.admin.config("RESETSTAT");
  const round = await measure({ Redis: redis.pid }, async () => {
    const child = startProcess("redis-benchmark", [
      "-p",
      `${redis.port}`,
      "-n",
      `${calls}`,
      ...PIPELINED,
      "-q",
      ...words,
    ]);
    await child.exited;
    const [, perSecond] = /(\S+) requests per second/.exec(child.stdout) ?? [];
    if (perSecond === undefined)
      throw new Error(`redis-benchmark, which comes with Redis, failed: ${child.stderr}`);
    return { count: calls * sessions.length, seconds: calls / Number(perSecond) };
  });
  const stats = new RegExp(`cmdstat_${command}:.*rejected_calls=0,failed_calls=0`, "i");
  const hasSucceeded = stats.test(await redis.admin.info("commandstats"));
  // Only a VALID result carries the session, and with it the subject.
  const reply = String(await redis.admin.call(command, ...args));
  if (!hasSucceeded || !sessions.every(({ subject }) => reply.includes(subject))) {
    throw new Error(
      `The run is invalid: the replayed ${command} command did not return the expected sessions`,
    );
  }
  return round;
}
