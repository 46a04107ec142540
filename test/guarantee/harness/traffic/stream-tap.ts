import { machineNowMs } from "#server/base/clock.js";
import {
  decodeRequestFrames,
  ITEM_FIELDS,
  type ResultFrames,
  SessionServiceClient,
  SessionServiceService,
} from "@coatcheck/proto";
import type { ClientDuplexStream } from "@grpc/grpc-js";

import type { CallCounts, TransportCounts } from "../history.js";

type Call = ClientDuplexStream<Buffer, ResultFrames>;
type Counts = { -readonly [Name in keyof CallCounts]: number };

/** Counts how this process's validations and writes travel, by observing the SDK's calls. */
export function tapStreams(): TransportCounts {
  const validations: Counts = { streamed: 0, unary: 0, cut: 0, late: 0 };
  const writes = { ...validations };
  for (const method of Object.keys(ITEM_FIELDS)) {
    after(SessionServiceClient.prototype as object, method, () => {
      (method === "validateSession" ? validations : writes).unary += 1;
    });
  }
  after(SessionServiceClient.prototype as object, "makeBidiStreamRequest", (call, path) => {
    observe(
      call as Call,
      path === SessionServiceService.streamValidations.path ? validations : writes,
    );
  });
  return { validations, writes };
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
