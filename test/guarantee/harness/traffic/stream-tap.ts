import { machineNowMs } from "#server/base/clock.ts";
import {
  RevocationServiceClient,
  RevocationServiceService,
  SessionServiceClient,
  SessionServiceService,
} from "@coatcheck/proto";
import {
  decodeRequestFrames,
  ITEM_FIELDS,
  type ResultFrames,
} from "@coatcheck/proto/internal/item-frames";
import type { ClientDuplexStream } from "@grpc/grpc-js";

import type { CallCounts, TransportCounts } from "../history.ts";

type Call = ClientDuplexStream<Buffer, ResultFrames>;
type Counts = { -readonly [Name in keyof CallCounts]: number };

/** Counts how this process's validations, writes and Syncs travel, by observing the SDK's calls. */
export function tapStreams(): TransportCounts {
  const validations: Counts = { streamed: 0, unary: 0, cut: 0, late: 0 };
  const writes = { ...validations };
  const syncs = { ...validations };
  for (const method of Object.keys(ITEM_FIELDS).filter((name) => name in SessionServiceService)) {
    after(SessionServiceClient.prototype as object, method, () => {
      (method === "validateSession" ? validations : writes).unary += 1;
    });
  }
  after(RevocationServiceClient.prototype as object, "syncRevocations", () => {
    syncs.unary += 1;
  });
  const byPath = new Map<unknown, Counts>([
    [SessionServiceService.streamValidations.path, validations],
    [RevocationServiceService.streamSyncs.path, syncs],
  ]);
  for (const Client of [SessionServiceClient, RevocationServiceClient]) {
    after(Client.prototype as object, "makeBidiStreamRequest", (call, path) => {
      observe(call as Call, byPath.get(path) ?? writes);
    });
  }
  return { validations, writes, syncs };
}

function observe(call: Call, counts: Counts): void {
  const deadlines = new Map<number, number>();
  after(call, "write", (_, message) => {
    for (const { id, timeoutMs } of decodeRequestFrames(message as Buffer, new Set())) {
      deadlines.set(id, machineNowMs() + timeoutMs);
    }
  });
  call.on("data", ({ items }: ResultFrames) => {
    for (const { id } of items) {
      counts.streamed += 1;
      if (machineNowMs() > (deadlines.get(id) ?? Infinity)) counts.late += 1;
      deadlines.delete(id);
    }
  });
  call.on("status", () => {
    counts.cut += deadlines.size;
  });
}

/** Calls `listener` with the result and the first argument of each call of a method. */
function after(
  owner: object,
  name: string,
  listener: (result: unknown, first: unknown) => void,
): void {
  const method = Reflect.get(owner, name) as (...args: unknown[]) => unknown;
  Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
    const result = method.apply(this, args);
    listener(result, args[0]);
    return result;
  });
}
