import { EventEmitter } from "node:events";

import type { Clock } from "#client/base/clock.ts";
import { AuthorityClocks } from "#client/transport/authority-clocks.ts";
import { RetryBudget } from "#client/transport/retry.ts";
import { type CallContext, OpenCalls } from "#client/transport/unary-call.ts";
import {
  type SessionServiceClient,
  StreamValidationsRequest,
  StreamValidationsResponse,
} from "@coatcheck/proto";
import { Metadata, type status } from "@grpc/grpc-js";

export type WrittenItem = StreamValidationsRequest["items"][number];

/** A validation stream or write stream on which the test acts as the authority. */
export class FakeValidationCall extends EventEmitter {
  readonly messages: WrittenItem[][] = [];
  readonly encodedMessages: Buffer[] = [];
  bytes = 0;
  state: "open" | "half-closed" | "cancelled" = "open";
  peer = "10.0.0.1:7443";
  decode: (message: Uint8Array) => unknown = () => undefined;

  get items(): WrittenItem[] {
    return this.messages.flat();
  }

  /** Called by the SDK. */
  write(message: Buffer): void {
    if (this.state !== "open") throw new Error(`A message was written to a ${this.state} stream`);
    const { items } = StreamValidationsRequest.decode(message);
    this.bytes += message.length;
    this.messages.push(items);
    this.encodedMessages.push(message);
    this.emit("written", items);
  }

  /** Called by the SDK. */
  end(): void {
    this.state = "half-closed";
  }

  /** Called by the SDK. */
  cancel(): void {
    this.state = "cancelled";
  }

  /** Called by the SDK. */
  getPeer(): string {
    return this.peer;
  }

  respond(response: Partial<StreamValidationsResponse> = {}): void {
    const message = { items: [], credit: 256, retiring: false, ...response };
    this.receive(StreamValidationsResponse.encode(message).finish());
  }

  /** Delivers an encoded response. */
  receive(message: Uint8Array): void {
    this.emit("data", this.decode(message));
  }

  fail(code: status, details = "failed"): void {
    this.emit("error", { code, details, metadata: new Metadata() });
  }
}

/** A channel that records its validation streams, and the timeouts that are reported to it. */
export class FakeValidationChannel {
  readonly calls: FakeValidationCall[] = [];
  timeouts = 0;
  generation = 0;
  client = this.#newClient();
  onCall: ((call: FakeValidationCall) => void) | undefined;

  get last(): FakeValidationCall {
    const call = this.calls.at(-1);
    if (call === undefined) throw new Error("No validation stream was opened");
    return call;
  }

  /** Returns the dependencies of the code under test, with a new retry budget. */
  context(clock: Clock): CallContext<SessionServiceClient> {
    const retries = {
      clock,
      randomness: { fraction: () => 0.5 },
      budget: new RetryBudget(),
      ejector: { recentOutcome: () => undefined, suspect: () => undefined },
    };
    const clocks = new AuthorityClocks(clock);
    const context = { channel: this, open: new OpenCalls(), retries, clocks };
    return context as unknown as CallContext<SessionServiceClient>;
  }

  replace(): void {
    this.generation += 1;
    this.client = this.#newClient();
  }

  /** Called by the SDK. */
  call(): object {
    return {
      client: this.client,
      recordEnd: () => undefined,
      recordTimeout: () => (this.timeouts += 1),
    };
  }

  #newClient(): object {
    return {
      getChannel: () => ({ getTarget: () => "target" }),
      makeBidiStreamRequest: (
        _path: string,
        _encode: unknown,
        decode: FakeValidationCall["decode"],
      ) => {
        const call = Object.assign(new FakeValidationCall(), { decode });
        this.calls.push(call);
        this.onCall?.(call);
        return call;
      },
    };
  }
}
