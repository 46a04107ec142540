import { bind } from "#server/transport/bind.ts";
import {
  type RevocationServiceClient,
  type RevocationServiceServer,
  RevocationServiceService,
  type StreamSyncsRequest,
  type StreamSyncsResponse,
  type SyncRevocationsRequest,
} from "@coatcheck/proto";
import {
  type ClientReadableStream,
  Server,
  ServerCredentials,
  type ServerWritableStream,
  type status,
} from "@grpc/grpc-js";

type Call = Pick<ServerWritableStream<unknown, unknown>, "write" | "emit" | "writableEnded"> & {
  end(): unknown;
  on(event: "cancelled", listener: () => void): unknown;
};

/** The responses of one stream, on their way to the client. */
class RelayedStream<Response> {
  isOpen = true;
  /** True if the stream closed before the authority had ended it. */
  wasCancelled = false;
  /** The responses that wait for `release`. Undefined while responses pass. */
  held: Response[] | undefined;
  readonly call: Call;

  constructor(call: Call, upstream: ClientReadableStream<Response>) {
    this.call = call;
    upstream.on("data", (response: Response) => this.held?.push(response) ?? call.write(response));
    upstream.on("error", (error) => call.emit("error", error)).on("end", () => call.end());
    call.on("cancelled", () => {
      this.isOpen = false;
      this.wasCancelled = !call.writableEnded;
      upstream.cancel();
    });
  }

  hold(): void {
    this.held = [];
  }

  release(): void {
    for (const response of this.held ?? []) this.call.write(response);
    this.held = undefined;
  }
}

/** A gRPC proxy for the revocation service. It records Syncs, and can stall single streams. */
export class SyncRelay {
  address = "";
  /** What happens to a new Sync stream. A status code refuses it. */
  mode: "forward" | "buffer" | status = "forward";
  refusals = 0;
  readonly syncs: { form: "unary" | "sync" | "renewal"; request: SyncRevocationsRequest }[] = [];
  readonly syncStreams: RelayedStream<StreamSyncsResponse>[] = [];
  readonly watchStreams: RelayedStream<unknown>[] = [];
  readonly #server = new Server();

  async start(upstream: RevocationServiceClient): Promise<this> {
    const handlers: Pick<
      RevocationServiceServer,
      "syncRevocations" | "watchRevocations" | "streamSyncs"
    > = {
      syncRevocations: ({ request }, callback) => {
        this.syncs.push({ form: "unary", request });
        upstream.syncRevocations(request, callback);
      },
      watchRevocations: (call) => {
        this.watchStreams.push(new RelayedStream(call, upstream.watchRevocations(call.request)));
      },
      streamSyncs: (call) => {
        if (typeof this.mode === "number") {
          this.refusals += 1;
          call.emit("error", { code: this.mode });
          return;
        }
        const forwarded = upstream.streamSyncs();
        const stream = new RelayedStream<StreamSyncsResponse>(call, forwarded);
        if (this.mode === "buffer") stream.hold();
        this.syncStreams.push(stream);
        call.on("end", () => forwarded.end());
        call.on("data", (message: StreamSyncsRequest) => {
          for (const { request } of message.items) {
            if (request) this.syncs.push({ form: request.$case, request: request.value });
          }
          forwarded.write(message);
        });
      },
    };
    this.#server.addService(RevocationServiceService, handlers);
    const listen = { host: "127.0.0.1", port: 0 };
    this.address = (await bind(this.#server, listen, ServerCredentials.createInsecure())).address;
    return this;
  }

  /** Returns the forms of the Syncs since the previous call. */
  takeForms(): string[] {
    return this.syncs.splice(0).map(({ form }) => form);
  }

  close(): void {
    this.#server.forceShutdown();
  }
}
