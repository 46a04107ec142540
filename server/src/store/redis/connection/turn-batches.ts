import { activeTraces, type CallTrace, withTraces } from "../../../tracing/active-traces.ts";
import { SESSIONS_PER_STEP } from "../../steps.ts";
import type { ScriptRunner } from "./script-runner.ts";

/*
 * Collects the calls of one event loop turn into batches, one script call for each partition. A
 * call never joins a batch that was already sent, so its result is read after it arrived (R1).
 */

/** A call that waits for its batch, with the callbacks of its promise. */
export interface Queued<Item, Result> {
  readonly item: Item;
  readonly traces: readonly CallTrace[];
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Runs one script for a batch, and settles its calls. Returns the calls that it left unsettled,
 * which are sent again in batches as large as the settled part, or individually if that is empty. If
 * it rejects, so does every call of the batch.
 */
type SendBatch<Item, Result> = (
  partition: number,
  calls: readonly Queued<Item, Result>[],
) => Promise<readonly Queued<Item, Result>[]>;

/** A batch takes no further call once its calls carry this many bytes. */
const BATCH_BYTES_MAX = SESSIONS_PER_STEP * 8_192;

interface Batch<Item, Result> {
  readonly partition: number;
  readonly calls: Queued<Item, Result>[];
  bytes: number;
}

/** Returns a function that queues an item, with the size of its data, until the end of the turn. */
export function batchPerTurn<Item, Result>(
  runner: ScriptRunner,
  sendBatch: SendBatch<Item, Result>,
): (partition: number, item: Item, bytes?: number) => Promise<Result> {
  let batches: Batch<Item, Result>[] = [];
  const latestByPartition = new Map<number, Batch<Item, Result>>();
  function send(partition: number, calls: readonly Queued<Item, Result>[]): void {
    const traces: CallTrace[] = [];
    for (const call of calls) traces.push(...call.traces);
    withTraces(traces, () => sendBatch(partition, calls)).then(
      (unsettled) => {
        const size = Math.max(1, calls.length - unsettled.length);
        for (let at = 0; at < unsettled.length; at += size)
          send(partition, unsettled.slice(at, at + size));
      },
      (error: unknown) => {
        for (const { reject } of calls) reject(error);
      },
    );
  }
  function flush(): void {
    const due = batches;
    batches = [];
    latestByPartition.clear();
    for (const { partition, calls } of due) send(partition, calls);
    runner.flush();
  }
  return (partition, item, bytes = 0) =>
    new Promise((resolve, reject) => {
      if (batches.length === 0) setImmediate(flush);
      let batch = latestByPartition.get(partition);
      if (!batch || batch.calls.length === SESSIONS_PER_STEP || batch.bytes >= BATCH_BYTES_MAX) {
        batch = { partition, calls: [], bytes: 0 };
        batches.push(batch);
        latestByPartition.set(partition, batch);
      }
      batch.calls.push({ item, traces: activeTraces(), resolve, reject });
      batch.bytes += bytes;
    });
}
