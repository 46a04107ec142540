import type { ClientHttp2Stream } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";

import { LIMITS } from "#server/configuration/limits.ts";

import { grpcMessage } from "../../../test/kit/clients/http2-frames.ts";
import {
  batchMessage,
  type Flood,
  type FloodContext,
  type FloodTarget,
  openCall,
  probeDuring,
  startTarget,
  validationProbe,
  withMemoryCheck,
} from "./flood.ts";

const BATCHES = 600;
const REQUESTS = 2048;

/**
 * A caller's quota, and the margin that the description of `held_bytes_max` asks for. V8 frees the
 * buffers of aborted responses late, and the margin does not grow with the quota or the flood.
 */
const GROWTH_MAX_MIB = LIMITS.heldBytesPerCallerMax.default / 2 ** 20 + 300;

/** Floods that make the instance buffer data, at no cost to the caller. */
export const UNREAD_REPLIES = [false, true].flatMap((tls): Flood[] => [
  {
    name: `unread-replies${tls ? "-tls" : ""}`,
    description: `${BATCHES} batches whose 2 MB responses are never read`,
    run: (context) => runFlood(context, tls, sendBatches),
  },
  {
    name: `unended-requests${tls ? "-tls" : ""}`,
    description: `${REQUESTS} requests that never end`,
    run: (context) => runFlood(context, tls, sendPartialRequests),
  },
]);

async function runFlood(context: FloodContext, tls: boolean, send: typeof sendBatches) {
  const [scale, holdMs] = context.bench.quick ? [0.02, 100] : [1, 12_000];
  const target = await startTarget(context, { tls });
  const { token } = await target.api.create({ attributes: new Map([["large", "x".repeat(8000)]]) });
  return await withMemoryCheck(target, GROWTH_MAX_MIB, async () => {
    const flood = send(target, scale, token).then(() => sleep(holdMs));
    return await probeDuring(flood, validationProbe(target.api, token, 5_000));
  });
}

async function sendBatches(target: FloodTarget, scale: number, token: string): Promise<void> {
  const message = batchMessage(Array.from({ length: 256 }, () => token));
  const nextCall = roundRobin(target, 6, "BatchValidateSessions");
  for (let batch = 0; batch < scale * BATCHES; batch += 1) {
    nextCall()?.end(message);
    await sleep(2);
  }
}

async function sendPartialRequests(target: FloodTarget, scale: number): Promise<void> {
  const truncated = grpcMessage(Buffer.alloc(250_000)).subarray(0, 200_000);
  const nextCall = roundRobin(target, 8, "ValidateSession");
  for (let request = 0; request < scale * REQUESTS; request += 1) {
    nextCall()?.write(truncated);
    if (request % 16 === 0) await sleep(5);
  }
}

/** Returns a function that opens a call on the next of `count` connections, unless it is closed. */
function roundRobin(target: FloodTarget, count: number, method: string) {
  const connections = Array.from({ length: count }, target.connect);
  let calls = 0;
  return (): ClientHttp2Stream | undefined => {
    const connection = connections[calls++ % count];
    if (connection === undefined || connection.closed || connection.destroyed) return undefined;
    return openCall(connection, method);
  };
}
