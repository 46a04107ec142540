import {
  type StreamValidationsRequest,
  type StreamValidationsRequest_Item,
  type StreamValidationsResponse,
  type StreamValidationsResponse_Item,
  ValidateSessionRequest,
  ValidationOutcome,
} from "@coatcheck/proto";
import type { ClientDuplexStream, ServiceError } from "@grpc/grpc-js";

import { eventually } from "../time/eventually.ts";
import { readDetails, readFailure, type SessionApi } from "./session-api.ts";

const OUTCOMES = new Map(Object.entries(ValidationOutcome).map(([name, value]) => [value, name]));

/** A StreamValidations call from a plain gRPC client. It records everything that it receives. */
export class TestValidationStream {
  readonly call: ClientDuplexStream<StreamValidationsRequest, StreamValidationsResponse>;
  readonly responses: StreamValidationsResponse[] = [];
  /** Resolves to the stream's error, or to "OK". */
  readonly ended: Promise<ReturnType<typeof readFailure> | "OK">;
  #lastId = 0;

  constructor(api: SessionApi) {
    this.call = api.client.streamValidations();
    this.call.on("data", (response: StreamValidationsResponse) => this.responses.push(response));
    this.ended = new Promise((resolve) => {
      this.call.on("error", (error: ServiceError) => {
        resolve(readFailure(error));
      });
      this.call.on("end", () => {
        setImmediate(resolve, "OK");
      });
    });
  }

  get results(): StreamValidationsResponse_Item[] {
    return this.responses.flatMap(({ items }) => items);
  }

  /** Sends one message. Ids count from 1, and the tenant defaults to "acme". Returns the last id. */
  send(
    requests: readonly Partial<ValidateSessionRequest>[],
    fields: Partial<StreamValidationsRequest_Item> = {},
  ): number {
    const items = requests.map((request) => ({
      id: ++this.#lastId,
      request: ValidateSessionRequest.create({ tenantId: "acme", ...request }),
      timeoutMs: 0,
      traceparent: "",
      ...fields,
    }));
    this.call.write({ items });
    return this.#lastId;
  }

  /** Waits for an item's result, and returns the name of its outcome or its error's reason. */
  async outcomeOf(id: number): Promise<string> {
    const result = await eventually(() => this.results.find((item) => item.id === id)?.result);
    return result.$case === "status"
      ? readDetails(result.value).reason
      : String(OUTCOMES.get(result.value.outcome));
  }

  /** Sends one item and waits for its outcome. */
  async validate(
    request: Partial<ValidateSessionRequest>,
    fields: Partial<StreamValidationsRequest_Item> = {},
  ): Promise<string> {
    return await this.outcomeOf(this.send([request], fields));
  }

  async untilGreeted(): Promise<this> {
    await eventually(() => this.responses.length > 0);
    return this;
  }

  async untilRetiring(): Promise<void> {
    await eventually(() => this.responses.some(({ retiring }) => retiring));
  }
}
