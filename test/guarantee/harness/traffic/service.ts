import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "#server/base/clock.js";
import { createSessionClient } from "@coatcheck/client";

import { seededRandom } from "../../../kit/random/seeded-random.js";
import { HistoryWriter } from "../history.js";
import { Caller } from "./caller.js";
import type { ServiceNews, ServiceOptions, Order, Success } from "./messages.js";
import { Prober } from "./prober.js";
import { tapValidations } from "./stream-tap.js";

/*
 * A microservice that links the SDK, as a process of its own. It validates what it and the other
 * services hold without a pause, makes every other call in an order of chance, and writes down
 * what it saw.
 */

/** The time between two rounds of validations, in ms. */
const ROUND_MS = 8;
/** The time between two reports to the harness, in ms. */
const REPORT_MS = 25;
/** The time between two records of how validations travelled, in ms. */
const COUNT_MS = 500;
/** The calls that a service makes side by side, and the pause after each, in ms. */
const CALLS_AT_ONCE = 3;
const PAUSE_MS = 250;

const options = JSON.parse(process.argv[2] ?? "{}") as ServiceOptions;
const { name, target, watchTarget } = options;
const random = seededRandom(options.seed);
const history = new HistoryWriter(options.folder, name);
const carried = tapValidations();
const client = createSessionClient({
  target,
  watchTarget,
  tenantId: "acme",
  clientName: name,
  credentials: "plaintext",
});
const succeeded = new Set<Success>();
const prober = new Prober({
  client,
  history,
  random,
  onSuccess: () => succeeded.add("validate"),
});
const caller = new Caller({
  name,
  client,
  prober,
  history,
  random,
  onIssued: (issued) => {
    prober.add(issued);
    tell({ kind: "issued", issued });
  },
  onRevoked: (revoked) => {
    tell({ kind: "revoked", revoked });
  },
  onSuccess: (operation) => succeeded.add(operation),
});
let isOver = false;

function tell(news: ServiceNews): void {
  process.send?.(news);
}

function report(): void {
  const { state, isStreaming } = client.status();
  tell({
    kind: "report",
    state,
    isStreaming,
    succeeded: [...succeeded],
    wallMs: Date.now(),
    carried,
  });
  succeeded.clear();
}

client.onRevoked(({ eventId, kind, target: about, cutoff, revision }) => {
  const of =
    about.kind === "session"
      ? { sessionId: about.sessionId }
      : about.kind === "subject"
        ? { subject: about.subject, except: about.except, cutoff: cutoff ?? revision }
        : {};
  history.write({ kind: "heard", atMs: machineNowMs(), eventId, event: kind, ...of });
});
process.on("message", (order: Order) => {
  if (order.kind === "issued") prober.add(order.issued);
  else if (order.kind === "revoked") prober.askSince(order.revoked);
  else isOver = true;
});
// The harness is gone, however it ended.
process.once("disconnect", () => process.exit(0));

async function keepProbing(): Promise<void> {
  while (!isOver) {
    prober.askAll();
    await sleep(ROUND_MS);
  }
}

async function keepReporting(): Promise<void> {
  while (!isOver) {
    report();
    await sleep(REPORT_MS);
  }
}

async function keepCounting(): Promise<void> {
  while (!isOver) {
    await sleep(COUNT_MS);
    history.write({ kind: "carried", atMs: machineNowMs(), ...carried });
  }
}

async function keepCalling(): Promise<void> {
  while (!isOver) {
    await caller.callOnce();
    await sleep(PAUSE_MS * 2 * random());
  }
}

await Promise.all([
  keepProbing(),
  keepReporting(),
  keepCounting(),
  ...Array.from({ length: CALLS_AT_ONCE }, keepCalling),
]);
prober.finish();
// It ends the calls that still wait.
await client.close();
await caller.finish();
history.close();
process.disconnect();
