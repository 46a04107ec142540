import { partitionOf } from "../../../session/partition.ts";
import { ReplyList } from "../scripts/reply.ts";
import type { ScriptName } from "../scripts/script-loader.ts";
import type { ScriptRunner } from "./script-runner.ts";
import { batchPerTurn } from "./turn-batches.ts";

/*
 * Sends the mutations of one event loop turn to a script that uses `lib/batch.lua`.
 *
 * An item is sent again only if the script reports that it did not start it, or if Redis refuses
 * the whole script before its first write. After any other error, the caller decides on a retry.
 */

/** Adds a binary value to the script's arguments, and returns its index in `ARGV`. */
export type Attach = (value: Buffer | undefined) => number | undefined;

/** The fields of a command that determine its batch. */
interface BatchedCommand {
  readonly sessionId: string;
  readonly data?: Buffer | undefined;
  readonly privateData?: Buffer | undefined;
  readonly basis?: { readonly storedData: Buffer } | undefined;
}

interface BatchedMutation<Command, Result> {
  readonly script: ScriptName;
  /** The action for error messages, such as "revoke a session". */
  readonly attempt: string;
  /** Returns the item's command, which is sent as JSON. */
  readonly encode: (command: Command, attach: Attach) => unknown;
  readonly decode: (reply: ReplyList, command: Command) => Result;
}

/** Returns a function that runs one mutation as an item of a batch. */
export function batchMutations<Command extends BatchedCommand, Result>(
  runner: ScriptRunner,
  { script, attempt, encode, decode }: BatchedMutation<Command, Result>,
): (command: Command) => Promise<Result> {
  const enqueue = batchPerTurn<Command, Result>(runner, async (partition, calls) => {
    const keys = [runner.keys.head(partition)];
    const args: (string | number | Buffer)[] = [...runner.logArguments, ...calls.map(() => "")];
    function attach(value: Buffer | undefined): number | undefined {
      return value && args.push(value);
    }
    calls.forEach(({ item }, index) => {
      keys.push(runner.keys.session(partition, item.sessionId));
      args[runner.logArguments.length + index] = JSON.stringify(encode(item, attach));
    });
    const call = { partition, attempt, weight: calls.length, keys, args };
    const replies = new ReplyList(await runner.run(script, call));
    calls.slice(0, replies.length).forEach(({ item, resolve, reject }, index) => {
      try {
        const reply = replies.list(index);
        if (reply.text(0) === "FAILED") reject(runner.itemError(script, call, reply.text(1)));
        else resolve(decode(reply, item));
      } catch (error) {
        reject(error);
      }
    });
    return calls.slice(replies.length);
  });
  return (command) => enqueue(partitionOf(command.sessionId), command, bytesOf(command));
}

function bytesOf({ data, privateData, basis }: BatchedCommand): number {
  return (data?.length ?? 0) + (privateData?.length ?? 0) + (basis?.storedData.length ?? 0);
}
