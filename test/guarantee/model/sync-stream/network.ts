import type { Clock } from "#client/base/clock.ts";
import type { CallContext, SendArguments } from "#client/transport/unary-call.ts";
import { toRpcError, toServiceError } from "#server/calls/status.ts";
import {
  type RevocationServiceClient,
  type SyncRevocationsRequest,
  SyncRevocationsResponse,
} from "@coatcheck/proto";
import { type ServiceError, status } from "@grpc/grpc-js";

import {
  type FakeValidationCall,
  FakeValidationChannel,
} from "../../../unit/client/support/fake-validation-streams.ts";
import type { ServedCall, SyncService } from "../../protocol/sync-service.ts";

const ONE_WAY_MS = 10;

/** The longest life of a stream (P-128), and the interval until the Sync that replaces it. */
const STREAM_AGE_MAX_MS = 361_000;

/** One Sync stream between the SDK and the authority. */
class Link {
  /** True if nothing reaches the client any more, not even the end of the stream. */
  isStalled = false;
  /** The last response that the client has received. */
  lastResponse: Buffer | undefined;
  /** True once the client has received `retiring`. */
  isRetiring = false;
  readonly openedAtMs: number;
  readonly client: FakeValidationCall;
  readonly server: ServedCall;
  readonly #clock: Clock;
  #freeAtMs = 0;

  constructor(clock: Clock, client: FakeValidationCall, server: ServedCall) {
    this.openedAtMs = clock.monotonicMs();
    this.client = client;
    this.server = server;
    this.#clock = clock;
  }

  /** Delays everything that the authority sends within this time. */
  hold(ms: number): void {
    this.#freeAtMs = this.#clock.monotonicMs() + ms;
  }

  /** Delivers a response even after a cancellation, as grpc-js can. */
  deliver(message: Buffer): void {
    this.#toClient(() => {
      this.lastResponse = message;
      // `retiring` is the last byte of every response.
      this.isRetiring ||= message.at(-1) === 1;
      this.client.receive(message);
    });
  }

  deliverEnd(): void {
    this.#toClient(() => this.client.emit("end"));
  }

  cut(): void {
    this.server.cancel();
    this.client.fail(status.UNAVAILABLE);
  }

  #toClient(arrive: () => void): void {
    const heldMs = Math.max(0, this.#freeAtMs - this.#clock.monotonicMs());
    if (!this.isStalled) this.#clock.setTimer(heldMs + ONE_WAY_MS, arrive);
  }
}

/** Connects the SDK's Sync channel to the authority's handlers. */
export class Network {
  readonly context: CallContext<RevocationServiceClient>;
  /** True if a proxy holds back the responses of new streams. */
  blocksStreams = false;
  /** The stream of the latest attempt at a Sync, or undefined if that was a unary call. */
  carrier: Link | undefined;
  /** Describes the first item that was written to an unsuitable stream. */
  misuse: string | undefined;
  /** Called once, when the authority next sends a result. */
  onResult: (() => void) | undefined;
  readonly #clock: Clock;
  readonly #service: SyncService;

  constructor(clock: Clock, service: SyncService) {
    this.#clock = clock;
    this.#service = service;
    const channel = new FakeValidationChannel();
    channel.onCall = this.#connect.bind(this);
    Object.assign(channel.client, {
      syncRevocations: this.#unary.bind(this),
      getChannel: () => ({ getTarget: () => "target", getConnectivityState: () => undefined }),
    });
    this.context = channel.context(clock) as unknown as CallContext<RevocationServiceClient>;
  }

  #connect(client: FakeValidationCall): void {
    const server = this.#service.open();
    const link = new Link(this.#clock, client, server);
    link.isStalled = this.blocksStreams;
    client.write = (message) => {
      this.carrier = link;
      this.misuse ??= this.#misuseOf(link);
      this.#clock.setTimer(ONE_WAY_MS, () => server.emit("data", message));
    };
    client.end = () => this.#clock.setTimer(ONE_WAY_MS, () => server.emit("end"));
    client.cancel = () => this.#clock.setTimer(ONE_WAY_MS, server.cancel.bind(server));
    server.on("response", (message: Buffer) => {
      // A response without results has only `credit` and `retiring`.
      if (message[0] === 0x0a) this.#reportResult();
      link.deliver(message);
    });
    server.on("status", link.deliverEnd.bind(link));
  }

  #misuseOf({ lastResponse, isRetiring, openedAtMs }: Link): string | undefined {
    if (lastResponse === undefined) return "is not confirmed";
    if (isRetiring) return "is retiring";
    return this.#clock.monotonicMs() - openedAtMs > STREAM_AGE_MAX_MS ? "is too old" : undefined;
  }

  #reportResult(): void {
    const { onResult } = this;
    this.onResult = undefined;
    onResult?.();
  }

  #unary(
    request: SyncRevocationsRequest,
    ...[, { deadline }, callback]: SendArguments<SyncRevocationsResponse>
  ): object {
    this.carrier = undefined;
    let isOver = false;
    const finish = (error: ServiceError | null, response: SyncRevocationsResponse): void => {
      this.#clock.setTimer(ONE_WAY_MS, () => {
        if (!isOver) callback(error, response);
        isOver = true;
      });
    };
    function fail(error: unknown): void {
      finish(toServiceError(toRpcError(error)), SyncRevocationsResponse.create());
    }
    this.#clock.setTimer(ONE_WAY_MS, () => {
      this.#service.unary(request, Number(deadline) - this.#clock.wallMs()).then((response) => {
        this.#reportResult();
        finish(null, response);
      }, fail);
    });
    return { getPeer: () => "10.0.0.1:7443", cancel: fail, on: () => undefined };
  }
}
