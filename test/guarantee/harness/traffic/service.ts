import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "#server/base/clock.ts";
import {
  createSessionClient,
  type SessionClient,
  type SessionClientOptions,
} from "@coatcheck/client";

import { seededRandom } from "../../../kit/random/seeded-random.ts";
import { HistoryWriter } from "../history.ts";
import { Caller } from "./caller.ts";
import type { IssuedToken, ServiceMessage, ServiceOptions, Command, Success } from "./messages.ts";
import { Prober } from "./prober.ts";
import { Receiver } from "./receiver.ts";
import { tapStreams } from "./stream-tap.ts";

/*
 * A service process with the SDK. It continuously validates its own and the other services' tokens,
 * makes every other call in random order, and records the results. A `Receiver` shares the process
 * and its proxies, and so its faults.
 */

const PROBE_INTERVAL_MS = 8;
const REPORT_INTERVAL_MS = 25;
const COUNT_INTERVAL_MS = 500;
const EXEMPT_INTERVAL_MS = 1_000;
/** The number of concurrent callers, and the mean pause after each call. */
const CALLS_AT_ONCE = 3;
const PAUSE_MS = 250;

const options = JSON.parse(process.argv[2] ?? "{}") as ServiceOptions;
const { name, target, watchTarget } = options;
const random = seededRandom(options.seed);
const history = new HistoryWriter(options.folder, name);
const transportCounts = tapStreams();
const client = connect({ clientName: name });
const gateway = connect({ clientName: `${name}-gateway` });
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
  gateway,
  prober,
  history,
  random,
  onIssued: (issued) => {
    add(issued);
    send({ kind: "issued", issued });
  },
  onRevoked: (revoked) => {
    send({ kind: "revoked", revoked });
  },
  onSuccess: (operation) => succeeded.add(operation),
});
let isStopping = false;
const receiver = new Receiver({
  connect: (more) => connect({ clientName: `${name}-receiver`, ...more }),
  history,
  random: seededRandom(random() * 2 ** 32),
  isStopping: () => isStopping,
});

function connect(more: Partial<SessionClientOptions> & { clientName: string }): SessionClient {
  const credentials = "plaintext";
  return createSessionClient({ target, watchTarget, tenantId: "acme", credentials, ...more });
}

function add(issued: IssuedToken): void {
  prober.add(issued);
  receiver.add(issued);
}

function send(serviceMessage: ServiceMessage): void {
  process.send?.(serviceMessage);
}

function report(): void {
  const { state, isStreaming } = client.status();
  send({
    kind: "report",
    state,
    isStreaming,
    succeeded: [...succeeded],
    wallMs: Date.now(),
    transportCounts,
  });
  succeeded.clear();
}

client.onRevoked(({ eventId, kind, target: about, cutoff, revision }) => {
  const fields =
    about.kind === "session"
      ? { sessionId: about.sessionId }
      : about.kind === "subject"
        ? { subject: about.subject, except: about.except, cutoff: cutoff ?? revision }
        : {};
  history.write({ kind: "heard", atMs: machineNowMs(), eventId, event: kind, ...fields });
});
process.on("message", (command: Command) => {
  if (command.kind === "issued") add(command.issued);
  else if (command.kind === "revoked")
    for (const each of [prober, receiver]) each.probeMinRevision(command.revoked);
  else if (command.kind === "issue-exempt") caller.issueExemptTokens();
  else isStopping = true;
});
// The harness is gone, however it ended.
process.once("disconnect", () => process.exit(0));

async function keepProbing(): Promise<void> {
  while (!isStopping) {
    prober.probeDueTokens();
    await sleep(PROBE_INTERVAL_MS);
  }
}

async function keepReporting(): Promise<void> {
  while (!isStopping) {
    report();
    await sleep(REPORT_INTERVAL_MS);
  }
}

async function keepCounting(): Promise<void> {
  while (!isStopping) {
    await sleep(COUNT_INTERVAL_MS);
    history.write({ kind: "carried", atMs: machineNowMs(), ...transportCounts });
  }
}

async function keepCalling(): Promise<void> {
  while (!isStopping) {
    await caller.callOnce();
    await sleep(PAUSE_MS * 2 * random());
  }
}

/** Random calls end most sessions within seconds, so few others outlast a receiver's replacement. */
async function keepIssuingExempt(): Promise<void> {
  while (!isStopping) {
    await caller.issueExemptHeader((issued) => {
      receiver.add(issued);
    });
    await sleep(EXEMPT_INTERVAL_MS);
  }
}

await Promise.all([
  keepIssuingExempt(),
  keepProbing(),
  keepReporting(),
  keepCounting(),
  receiver.run(),
  ...Array.from({ length: CALLS_AT_ONCE }, keepCalling),
]);
prober.finish();
// Closing fails the pending calls.
await Promise.all([client.close(), gateway.close()]);
await caller.finish();
history.close();
process.disconnect();
