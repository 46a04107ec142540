import {
  type StreamIssuerWritesRequest_Item,
  type StreamIssuerWritesResponse_Item,
  type StreamRevokerWritesRequest_Item,
  type StreamRevokerWritesResponse_Item,
  type StreamValidatorWritesRequest_Item,
  type StreamValidatorWritesResponse_Item,
  SessionServiceService,
} from "@coatcheck/proto";
import type { ClientDuplexStream, ServiceError } from "@grpc/grpc-js";

import { eventually } from "../time/eventually.ts";
import { readDetails, readFailure, type SessionApi } from "./session-api.ts";

type Case = NonNullable<
  | StreamIssuerWritesRequest_Item["request"]
  | StreamRevokerWritesRequest_Item["request"]
  | StreamValidatorWritesRequest_Item["request"]
>;

/** The request of an item. Fields that are left out have their defaults. */
export type Write = {
  [Name in Case["$case"]]: {
    $case: Name;
    value: Partial<Extract<Case, { $case: Name }>["value"]>;
  };
}[Case["$case"]];

type ResultItem =
  | StreamIssuerWritesResponse_Item
  | StreamRevokerWritesResponse_Item
  | StreamValidatorWritesResponse_Item;

interface Response {
  readonly items: readonly ResultItem[];
  readonly credit: number;
  readonly retiring: boolean;
}

/** The streaming method that carries each write. */
export const STREAM_OF = {
  createSession: "streamIssuerWrites",
  updateSession: "streamIssuerWrites",
  rotateSession: "streamIssuerWrites",
  revokeSession: "streamRevokerWrites",
  revokeSubjectSessions: "streamRevokerWrites",
  touchSessions: "streamValidatorWrites",
} as const satisfies Record<Case["$case"], keyof SessionServiceService>;

/** A write stream from a plain gRPC client, which uses the generated message types. */
export class TestWriteStream {
  /** Accepts a message, or bytes that are sent unchanged. */
  readonly call: ClientDuplexStream<object, Response>;
  readonly responses: Response[] = [];
  /** Resolves to the stream's error, or to "OK". */
  readonly ended: Promise<ReturnType<typeof readFailure> | "OK">;
  #lastId = 0;

  constructor(api: SessionApi, method: (typeof STREAM_OF)[keyof typeof STREAM_OF]) {
    const { path, requestSerialize, responseDeserialize } = SessionServiceService[method];
    const encode: (message: object) => Buffer = requestSerialize;
    this.call = api.client.makeBidiStreamRequest<object, Response>(
      path,
      (message) => (Buffer.isBuffer(message) ? message : encode(message)),
      responseDeserialize,
    );
    this.call.on("data", (response: Response) => this.responses.push(response));
    this.ended = new Promise((resolve) => {
      this.call.on("error", (error: ServiceError) => {
        resolve(readFailure(error));
      });
      this.call.on("end", () => {
        setImmediate(resolve, "OK");
      });
    });
  }

  get results(): ResultItem[] {
    return this.responses.flatMap(({ items }) => items);
  }

  /** Sends one message. Ids count from 1. Returns the last id. */
  send(
    writes: readonly Write[],
    fields: { timeoutMs?: number; traceparent?: string } = {},
  ): number {
    this.call.write({
      items: writes.map((request) => ({ id: ++this.#lastId, request, ...fields })),
    });
    return this.#lastId;
  }

  async resultOf(id: number): Promise<NonNullable<ResultItem["result"]>> {
    return await eventually(() => this.results.find((item) => item.id === id)?.result);
  }

  /** Waits for an item's result, and returns "OK" or its error's reason. */
  async outcomeOf(id: number): Promise<string> {
    const result = await this.resultOf(id);
    return result.$case === "status" ? readDetails(result.value).reason : "OK";
  }
}

/** Sends one write on a stream of its own, and returns the item's result. */
export async function streamWrite(
  api: SessionApi,
  write: Write,
): Promise<NonNullable<ResultItem["result"]>> {
  const stream = new TestWriteStream(api, STREAM_OF[write.$case]);
  const id = stream.send([write]);
  stream.call.end();
  return await stream.resultOf(id);
}
