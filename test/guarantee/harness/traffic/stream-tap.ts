import { machineNowMs } from "#server/base/clock.js";
import {
  SessionServiceClient,
  StreamValidationsRequest,
  type StreamValidationsResponse,
} from "@coatcheck/proto";
import type { ClientDuplexStream } from "@grpc/grpc-js";

import type { TransportCounts } from "../history.js";

type Call = ClientDuplexStream<Buffer, StreamValidationsResponse>;
type Counts = { -readonly [Name in keyof TransportCounts]: number };

/** Counts how this process's validations travel, by observing the calls that the SDK makes. */
export function tapValidations(): TransportCounts {
  const counts: Counts = { streamed: 0, unary: 0, cut: 0, late: 0 };
  after(SessionServiceClient.prototype as object, "validateSession", () => {
    counts.unary += 1;
  });
  after(SessionServiceClient.prototype as object, "makeBidiStreamRequest", (call) => {
    observe(call as Call, counts);
  });
  return counts;
}

function observe(call: Call, counts: Counts): void {
  const deadlines = new Map<number, number>();
  after(call, "write", (_, message) => {
    for (const { id, timeoutMs } of StreamValidationsRequest.decode(message as Buffer).items) {
      deadlines.set(id, machineNowMs() + timeoutMs);
    }
  });
  call.on("data", ({ items }: StreamValidationsResponse) => {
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
