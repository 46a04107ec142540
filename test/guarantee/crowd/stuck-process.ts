// Watchers that do not read, for `stalled-watchers.ts`. Every other one lets in its first message
// and a little more, the others not even that. Whoever is cut comes back at once, as a client
// without manners does. A line every quarter of a second says what became of them. SIGTERM ends
// the coming back.

import { constants } from "node:http2";

import { StuckWatch } from "../../kit/clients/stuck-watch.js";
import { sharedMs } from "../../kit/services/service-fleet.js";

const REPORT_MS = 250;
/** The watchers that connect in one turn: all at once would be another storm. */
const TOGETHER = 25;
/** Room for Opened, and for the beginning of what follows it. */
const FIRST_MESSAGE_BYTES = 1_024;

/** The orders that it is started with. */
export interface StuckOrders {
  readonly address: string;
  readonly watchers: number;
  /** The request of each, in base64. */
  readonly request: string;
}

/** One line of its output. */
export interface StuckReport {
  readonly open: number;
  /** The streams that the authority reset because nobody read them. */
  readonly cut: number;
  /** The streams that ended in any other way. */
  readonly otherwise: number;
  /** The longest time from the first answer on a stream to its reset. */
  readonly cutAfterMs: number;
}

const orders = JSON.parse(process.argv[2] ?? "") as StuckOrders;
const request = Buffer.from(orders.request, "base64");
const counts = { open: 0, cut: 0, otherwise: 0, cutAfterMs: 0 };
let comesBack = true;

process.once("SIGTERM", () => {
  comesBack = false;
});
setInterval(() => {
  process.stdout.write(`${JSON.stringify(counts satisfies StuckReport)}\n`);
}, REPORT_MS);
for (let index = 0; index < orders.watchers; index += 1) {
  if (index % TOGETHER === 0) await new Promise((resolve) => setTimeout(resolve, 10));
  open(index % 2 === 0);
}

function open(readsFirst: boolean): void {
  let sinceMs = sharedMs();
  const windowBytes = readsFirst ? FIRST_MESSAGE_BYTES : 0;
  const watch = new StuckWatch(orders.address, { windowBytes, request });
  // Until then it waits for its turn among a thousand that connect, and has nothing to read.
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
      if (comesBack) open(readsFirst);
    },
    () => undefined,
  );
}
