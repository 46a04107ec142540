import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "#server/base/clock.ts";
import type { Revision as SdkRevision } from "@coatcheck/client";
import {
  RevocationEventKind,
  RevocationServiceClient,
  type Revision,
  WatchRevocationsRequest,
  type WatchRevocationsResponse,
} from "@coatcheck/proto";
import { credentials, type ServiceError, status } from "@grpc/grpc-js";

import { StrictReader } from "../../../unit/server/revocations/strict-reader.ts";
import { HistoryWriter } from "../history.ts";
import type { ListenerOptions, Command } from "./messages.ts";

/*
 * A process that reads the revocation stream without the SDK and records the events. It enforces
 * the contract strictly, and resumes on the next authority instance when a stream ends.
 */

const PAUSE_MS = 100;
/** Progress arrives every L/3, so a stream that is silent this long is dead. */
const SILENCE_MS = 1_500;

const { name, targets, folder } = JSON.parse(process.argv[2] ?? "{}") as ListenerOptions;
const history = new HistoryWriter(folder, name);
const clients = targets.map(
  (target) => new RevocationServiceClient(target, credentials.createInsecure()),
);
let reader = new StrictReader();
let deploymentId = "";
const stop = new AbortController();

/** Throws if the message violates the stream's contract. */
function read(message: WatchRevocationsResponse): void {
  const before = new Map(reader.applied);
  reader.read(message);
  const { body } = message;
  if (body?.$case === "opened") deploymentId = body.value.deploymentId;
  // A partition without a position starts at its head, and skips all earlier events.
  recordReset([...reader.applied.values()].filter(({ partition }) => !before.has(partition)));
  if (body?.$case === "reset") recordReset(body.value.at, before);
  if (body?.$case !== "batch") return;
  for (const { kind, revision, target } of body.value.events) {
    if (revision === undefined) continue;
    const isChange = kind !== RevocationEventKind.REVOKED;
    const fields = target?.$case === "session" ? { sessionId: target.value.sessionId } : {};
    history.write({
      kind: "read",
      atMs: machineNowMs(),
      revision: toSdkRevision(revision),
      isChange,
      ...fields,
    });
  }
}

/** Records that events after `before`, up to `at`, may have been missed. */
function recordReset(at: readonly Revision[], before?: ReadonlyMap<number, Revision>): void {
  for (const through of at) {
    const from = before?.get(through.partition);
    history.write({
      kind: "reset",
      atMs: machineNowMs(),
      from: from && toSdkRevision(from),
      through: toSdkRevision(through),
    });
  }
}

/** JSON cannot hold a bigint. */
function toSdkRevision({ partition, generation, sequence }: Revision): SdkRevision {
  return { partition, generation: Number(generation), sequence: Number(sequence) };
}

function startOver(): void {
  reader = new StrictReader();
  deploymentId = "";
}

async function followOnce(client: RevocationServiceClient): Promise<void> {
  reader.resume();
  const position = [...reader.applied.values()];
  const stream = client.watchRevocations(
    WatchRevocationsRequest.create({ position, deploymentId, clientName: name }),
  );
  let receivedMs = machineNowMs();
  const isEnded = new Promise<ServiceError | undefined>((resolve) => {
    stream.on("data", (message: WatchRevocationsResponse) => {
      receivedMs = machineNowMs();
      try {
        read(message);
      } catch (error) {
        const sentence = error instanceof Error ? error.message : String(error);
        history.write({ kind: "stream-broken", atMs: machineNowMs(), sentence });
        startOver();
        stream.cancel();
      }
    });
    stream.on("error", resolve);
    stream.on("end", () => {
      resolve(undefined);
    });
  });
  const watchdog = setInterval(() => {
    if (stop.signal.aborted || machineNowMs() - receivedMs > SILENCE_MS) stream.cancel();
  }, PAUSE_MS);
  const error = await isEnded;
  clearInterval(watchdog);
  if (error?.code === status.INVALID_ARGUMENT) startOver();
}

process.on("message", (command: Command) => {
  if (command.kind === "stop") stop.abort();
});
process.once("disconnect", () => process.exit(0));

for (let turn = 0; !stop.signal.aborted; turn += 1) {
  const client = clients[turn % clients.length];
  if (client !== undefined) await followOnce(client);
  await sleep(PAUSE_MS);
}
for (const client of clients) client.close();
history.close();
process.disconnect();
