import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "#server/base/clock.js";
import type { Revision as Place } from "@coatcheck/client";
import {
  RevocationEventKind,
  RevocationServiceClient,
  type Revision,
  WatchRevocationsRequest,
  type WatchRevocationsResponse,
} from "@coatcheck/proto";
import { credentials, type ServiceError, status } from "@grpc/grpc-js";

import { StrictReader } from "../../../unit/server/revocations/strict-reader.js";
import { HistoryWriter } from "../history.js";
import type { ListenerOptions, Order } from "./messages.js";

/*
 * A service that holds a revocation stream without the SDK, as a process of its own. It reads as
 * strictly as the contract allows, goes on at the next replica where a stream ends, and writes down
 * what it read.
 */

/** The pause before the next stream, in ms. */
const PAUSE_MS = 100;
/** Progress comes every L/3. A stream that is silent for so long is dead, in ms. */
const SILENCE_MS = 1_500;

const { name, targets, folder } = JSON.parse(process.argv[2] ?? "{}") as ListenerOptions;
const history = new HistoryWriter(folder, name);
const clients = targets.map(
  (target) => new RevocationServiceClient(target, credentials.createInsecure()),
);
let reader = new StrictReader();
let deploymentId = "";
const over = new AbortController();

/** Reads one message. Throws where it breaks a promise of the stream. */
function read(message: WatchRevocationsResponse): void {
  const before = new Map(reader.applied);
  reader.read(message);
  const { body } = message;
  if (body?.$case === "opened") deploymentId = body.value.deploymentId;
  // A partition without a position begins at its head, whatever was before.
  noteReset([...reader.applied.values()].filter(({ partition }) => !before.has(partition)));
  if (body?.$case === "reset") noteReset(body.value.at, before);
  if (body?.$case !== "batch") return;
  for (const { kind, revision, target } of body.value.events) {
    if (revision === undefined) continue;
    const isChange = kind !== RevocationEventKind.REVOKED;
    const of = target?.$case === "session" ? { sessionId: target.value.sessionId } : {};
    history.write({
      kind: "read",
      atMs: machineNowMs(),
      revision: toPlace(revision),
      isChange,
      ...of,
    });
  }
}

/** Writes down that events may have been missed, up to these places and after those of before. */
function noteReset(at: readonly Revision[], before?: ReadonlyMap<number, Revision>): void {
  for (const through of at) {
    const from = before?.get(through.partition);
    history.write({
      kind: "reset",
      atMs: machineNowMs(),
      from: from && toPlace(from),
      through: toPlace(through),
    });
  }
}

/** A revision as it is written down: JSON has no large numbers. */
function toPlace({ partition, generation, sequence }: Revision): Place {
  return { partition, generation: Number(generation), sequence: Number(sequence) };
}

function startOver(): void {
  reader = new StrictReader();
  deploymentId = "";
}

/** Reads one stream to its end. */
async function followOnce(client: RevocationServiceClient): Promise<void> {
  reader.resume();
  const position = [...reader.applied.values()];
  const stream = client.watchRevocations(
    WatchRevocationsRequest.create({ position, deploymentId, clientName: name }),
  );
  let heardMs = machineNowMs();
  const isEnded = new Promise<ServiceError | undefined>((resolve) => {
    stream.on("data", (message: WatchRevocationsResponse) => {
      heardMs = machineNowMs();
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
  const dog = setInterval(() => {
    if (over.signal.aborted || machineNowMs() - heardMs > SILENCE_MS) stream.cancel();
  }, PAUSE_MS);
  const error = await isEnded;
  clearInterval(dog);
  if (error?.code === status.INVALID_ARGUMENT) startOver();
}

process.on("message", (order: Order) => {
  if (order.kind === "stop") over.abort();
});
process.once("disconnect", () => process.exit(0));

for (let turn = 0; !over.signal.aborted; turn += 1) {
  const client = clients[turn % clients.length];
  if (client !== undefined) await followOnce(client);
  await sleep(PAUSE_MS);
}
for (const client of clients) client.close();
history.close();
process.disconnect();
