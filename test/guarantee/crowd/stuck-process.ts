// Raw watchers for `stalled-watchers.ts`. Half of them read slightly more than the first message,
// and the others read nothing. A watcher that is reset reconnects without backoff, until the
// process gets SIGTERM. The process prints a `StuckReport` four times a second.

import { constants } from "node:http2";

import { StuckWatch } from "../../kit/clients/stuck-watch.ts";
import { sharedMs } from "../../kit/services/service-fleet.ts";

const REPORT_MS = 250;
/** Watchers connect in batches to avoid a connection storm. */
const CONNECT_BATCH = 25;
/** A flow-control window that fits Opened and the start of the next message. */
const FIRST_MESSAGE_BYTES = 1_024;

export interface StuckOptions {
  readonly address: string;
  readonly watchers: number;
  /** The encoded WatchRevocationsRequest, in base64. */
  readonly request: string;
}

export interface StuckReport {
  readonly open: number;
  /** The streams that the authority reset as too slow. */
  readonly cut: number;
  /** The streams that ended in any other way. */
  readonly otherwise: number;
  /** The longest time from a stream's first response to its reset. */
  readonly cutAfterMs: number;
}

const options = JSON.parse(process.argv[2] ?? "") as StuckOptions;
const request = Buffer.from(options.request, "base64");
const counts = { open: 0, cut: 0, otherwise: 0, cutAfterMs: 0 };
let shouldReconnect = true;

process.once("SIGTERM", () => {
  shouldReconnect = false;
});
setInterval(() => {
  process.stdout.write(`${JSON.stringify(counts satisfies StuckReport)}\n`);
}, REPORT_MS);
for (let index = 0; index < options.watchers; index += 1) {
  if (index % CONNECT_BATCH === 0) await new Promise((resolve) => setTimeout(resolve, 10));
  open(index % 2 === 0);
}

function open(readsFirst: boolean): void {
  let sinceMs = sharedMs();
  const windowBytes = readsFirst ? FIRST_MESSAGE_BYTES : 0;
  const watch = new StuckWatch(options.address, { windowBytes, request });
  // Time spent queuing behind the other connections does not count as a stall.
  watch.onResponse(() => {
    sinceMs = sharedMs();
  });
  counts.open += 1;
  watch.resetCode().then(
    (code) => {
      watch.close();
      counts.open -= 1;
      if (code === constants.NGHTTP2_ENHANCE_YOUR_CALM) counts.cut += 1;
      else counts.otherwise += 1;
      counts.cutAfterMs = Math.max(counts.cutAfterMs, sharedMs() - sinceMs);
      if (shouldReconnect) open(readsFirst);
    },
    () => undefined,
  );
}
