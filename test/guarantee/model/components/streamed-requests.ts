import type { PendingValidation } from "#client/cache/verdict.ts";
import { ItemBacklog, itemMethod, type PendingItem } from "#client/transport/item-backlog.ts";
import { ItemStream } from "#client/transport/item-stream.ts";
import {
  ValidateSessionRequest,
  ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";
import { encodeItem, ITEM_FIELDS } from "@coatcheck/proto/internal/item-frames";
import { status } from "@grpc/grpc-js";

import { FakeValidationChannel } from "../../../unit/client/support/fake-validation-streams.ts";
import { createClock } from "../../schedules/time.ts";

/** Deadlines never pass in the model: a late response is checked like any other. */
const FROZEN_CLOCK = createClock(() => 0);

const METHOD = itemMethod("ValidateSession", ITEM_FIELDS.validateSession);

/** Stands for the response, whose content the model passes to the cache directly. */
const RESULT = {
  $case: "response",
  value: ValidateSessionResponse.create({ outcome: ValidationOutcome.NOT_FOUND }),
} as const;

/**
 * The real validation stream, between the model's requests and their responses. The stream
 * decides when a request is captured, and which capture a response is paired with (P-112).
 */
export class StreamedRequests {
  /** The latest capture of each request in flight, by slot. */
  readonly captures = new Map<number, PendingValidation>();
  readonly #channel = new FakeValidationChannel();
  readonly #backlog = new ItemBacklog();
  readonly #items = new Map<number, PendingItem>();
  #stream: ItemStream | undefined;
  #paired: number | undefined;

  /** Writes a slot's request. If its previous stream was cut, the same item is written again. */
  write(slot: number, capture: () => PendingValidation): void {
    this.#stream ??= new ItemStream(
      {
        ...this.#channel.context(FROZEN_CLOCK),
        method: { name: "StreamValidations", ageCheckIntervalMs: 1 },
      },
      {
        onFailure: fail,
        onAccepted: () => undefined,
        onResponse: () => undefined,
        onEnd: () => (this.#stream = undefined),
      },
      undefined,
    );
    const item = this.#items.get(slot) ?? this.#newItem(slot, capture);
    this.#items.set(slot, item);
    this.#backlog.add(item);
    this.#stream.write(this.#backlog);
  }

  /** Breaks the stream. No request in flight gets a response. */
  cut(): void {
    this.#channel.last.fail(status.UNAVAILABLE);
  }

  /** Delivers the result for a slot's request. Returns the capture that the stream pairs it with. */
  respond(slot: number): PendingValidation | undefined {
    const call = this.#channel.last;
    const { id = 0 } = call.items.findLast(({ request }) => request?.token === String(slot)) ?? {};
    this.#paired = undefined;
    call.respond({ items: [{ id, result: RESULT }] });
    const capture = this.#pairedCapture();
    this.#items.delete(slot);
    this.captures.delete(slot);
    return capture;
  }

  #pairedCapture(): PendingValidation | undefined {
    return this.#paired === undefined ? undefined : this.captures.get(this.#paired);
  }

  #newItem(slot: number, capture: () => PendingValidation): PendingItem {
    return {
      outgoing: {
        method: METHOD,
        request: encodeItem(
          ValidateSessionRequest,
          ValidateSessionRequest.create({ token: String(slot) }),
        ),
        read: () => undefined,
        callUnary: fail,
        partition: 0,
        deadlineMs: 1,
        onSend: () => this.captures.set(slot, capture()),
        onLate: fail,
      },
      deadlineAtMs: 1,
      parentSpans: undefined,
      resolve: () => (this.#paired = slot),
      reject: fail,
      failures: 0,
      mayHaveApplied: false,
    };
  }
}

function fail(): never {
  throw new Error("A streamed request failed or expired");
}
