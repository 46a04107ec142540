import {
  type StreamSyncsRequest,
  type StreamSyncsResponse,
  SyncRevocationsRequest,
  type SyncRevocationsResponse,
} from "@coatcheck/proto";
import type { ClientDuplexStream, ServiceError } from "@grpc/grpc-js";

import { eventually } from "../time/eventually.ts";
import { readDetails, readFailure, type SessionApi } from "./session-api.ts";

type Form = "sync" | "renewal";
type Request = Partial<SyncRevocationsRequest>;

/** A StreamSyncs call from a plain gRPC client. It records everything that it receives. */
export class TestSyncStream {
  readonly call: ClientDuplexStream<StreamSyncsRequest, StreamSyncsResponse>;
  readonly responses: StreamSyncsResponse[] = [];
  /** Resolves to the stream's error, or to "OK". */
  readonly ended: Promise<ReturnType<typeof readFailure> | "OK">;
  /** The id of the last item. The next item's id is one higher. */
  lastId = 0;

  constructor(api: SessionApi) {
    this.call = api.revocations.streamSyncs();
    this.call.on("data", (response: StreamSyncsResponse) => this.responses.push(response));
    this.ended = new Promise((resolve) => {
      this.call.on("error", (error: ServiceError) => {
        resolve(readFailure(error));
      });
      this.call.on("end", () => {
        setImmediate(resolve, "OK");
      });
    });
  }

  /** Sends one item, and returns its response. Throws unless that has the form of the request. */
  async send(form: Form, request: Request = {}, timeoutMs = 0): Promise<SyncRevocationsResponse> {
    const result = await this.#exchange(form, request, timeoutMs);
    if (result.$case === form) return result.value;
    throw new Error(result.$case === "status" ? result.value.message : "The form has changed");
  }

  /** Sends one item, and returns its error. Throws if the item succeeds. */
  async refusal(form: Form, request: Request = {}): Promise<ReturnType<typeof readDetails>> {
    const result = await this.#exchange(form, request, 0);
    if (result.$case === "status") return readDetails(result.value);
    throw new Error("The item was expected to fail and did not");
  }

  async #exchange(form: Form, request: Request, timeoutMs: number) {
    const id = ++this.lastId;
    const value = SyncRevocationsRequest.create(request);
    this.call.write({ items: [{ id, timeoutMs, request: { $case: form, value } }] });
    return await eventually(
      () => this.responses.flatMap(({ items }) => items).find((item) => item.id === id)?.result,
      { intervalMs: 1 },
    );
  }
}
