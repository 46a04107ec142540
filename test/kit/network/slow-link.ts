import { setTimeout as sleep } from "node:timers/promises";

import type { Transform } from "./proxied-connection.ts";

const PACKET_BYTES = 8_192;

/** Shorter delays add up until a timer can keep them. */
const DELAY_MIN_MS = 5;

/** Limits the rate at which all clients of a proxy together can send. Connections take turns. */
export function slowLink(bytesPerSecond: number): Transform {
  let freeAtMs = 0;
  async function transmit(bytes: number): Promise<void> {
    const nowMs = performance.now();
    freeAtMs = Math.max(freeAtMs, nowMs) + (1_000 * bytes) / bytesPerSecond;
    if (freeAtMs - nowMs >= DELAY_MIN_MS) await sleep(freeAtMs - nowMs, 0, { ref: false });
  }
  return ({ toServer, toClient }) => {
    let sent = Promise.resolve();
    return {
      fromServer: toClient,
      fromClient: (bytes) => {
        sent = sent.then(async () => {
          for (let from = 0; from < bytes.length; from += PACKET_BYTES) {
            const packet = bytes.subarray(from, from + PACKET_BYTES);
            await transmit(packet.length);
            toServer(packet);
          }
        });
      },
    };
  };
}
