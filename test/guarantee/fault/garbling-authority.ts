import type { EventEmitter } from "node:events";

import { RevocationServiceService, SessionServiceService } from "@coatcheck/proto";
import {
  Client,
  credentials,
  type ClientReadableStream,
  type handleBidiStreamingCall,
  type handleServerStreamingCall,
  type handleUnaryCall,
  type MethodDefinition,
  Server,
  ServerCredentials,
  type ServiceDefinition,
  type UntypedHandleCall,
  type UntypedServiceImplementation,
} from "@grpc/grpc-js";

import { pick, seededRandom } from "../../kit/random/seeded-random.ts";

type Method = MethodDefinition<unknown, unknown>;

const LOG_SERVICE = "RevocationService";

/** The number of earlier replies that are kept, to be sent in place of others. */
const EARLIER_REPLIES_MAX = 200;

/** Boundary varints: the largest one, those around JavaScript's safe integer limit, and zero. */
const HUGE = [
  Buffer.from("ffffffffffffffffff01", "hex"),
  Buffer.from("ffffffffffffff0f", "hex"),
  Buffer.from("8080808080808010", "hex"),
  Buffer.from("00", "hex"),
];

/**
 * A gRPC server that forwards calls to a real authority. While `isGarbling`, it corrupts the
 * replies or repeats earlier ones. It changes whole messages, which a TCP proxy cannot do without
 * breaking HTTP/2 framing.
 */
export class GarblingAuthority {
  isGarbling = false;
  /** Passes the replies of the revocation service on unchanged. */
  isLogExempt = false;
  /** The number of changed replies. */
  garbled = 0;
  readonly #random: () => number;
  readonly #client: Client;
  readonly #server = new Server();
  readonly #earlierReplies: Buffer[] = [];
  #port = 0;

  private constructor(address: string, seed: number) {
    this.#random = seededRandom(seed);
    this.#client = new Client(address, credentials.createInsecure());
  }

  static async start(address: string, seed: number): Promise<GarblingAuthority> {
    const proxy = new GarblingAuthority(address, seed);
    for (const service of [SessionServiceService, RevocationServiceService]) {
      const methods = Object.entries(service as Readonly<Record<string, Method>>);
      const raw = methods.map(([name, method]) => [name, { ...method, ...RAW }] as const);
      const handlers = methods.map(([name, method]) => [name, proxy.#handlerOf(method)] as const);
      const definition: ServiceDefinition = Object.fromEntries(raw);
      const implementation: UntypedServiceImplementation = Object.fromEntries(handlers);
      proxy.#server.addService(definition, implementation);
    }
    proxy.#port = await new Promise<number>((resolve, reject) => {
      proxy.#server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, port) => {
        if (error === null) resolve(port);
        else reject(error);
      });
    });
    return proxy;
  }

  get address(): string {
    return `127.0.0.1:${String(this.#port)}`;
  }

  close(): void {
    this.#server.forceShutdown();
    this.#client.close();
  }

  #handlerOf({ path, requestStream, responseStream }: Method): UntypedHandleCall {
    if (requestStream) return this.#bidiStreamOf(path);
    return responseStream ? this.#serverStreamOf(path) : this.#unaryOf(path);
  }

  #unaryOf(path: string): handleUnaryCall<Buffer, Buffer> {
    return ({ request }, callback) => {
      this.#client.makeUnaryRequest(path, identity, identity, request, (error, reply) => {
        callback(error, reply === undefined ? reply : this.#garble(path, reply));
      });
    };
  }

  #serverStreamOf(path: string): handleServerStreamingCall<Buffer, Buffer> {
    return (call) => {
      const stream = this.#client.makeServerStreamRequest(path, identity, identity, call.request);
      this.#relay(path, stream, call);
    };
  }

  #bidiStreamOf(path: string): handleBidiStreamingCall<Buffer, Buffer> {
    return (call) => {
      const stream = this.#client.makeBidiStreamRequest(path, identity, identity);
      call.on("data", (message: Buffer) => stream.write(message));
      call.on("end", () => stream.end());
      this.#relay(path, stream, call);
    };
  }

  #relay(
    path: string,
    stream: ClientReadableStream<Buffer>,
    call: EventEmitter & { write(message: Buffer): boolean; end(): unknown },
  ): void {
    stream.on("data", (message: Buffer) => call.write(this.#garble(path, message)));
    stream.on("error", (error) => call.emit("error", error));
    stream.on("end", () => {
      call.end();
    });
    call.on("cancelled", () => {
      stream.cancel();
    });
  }

  #garble(path: string, reply: Buffer): Buffer {
    if (this.#earlierReplies.length < EARLIER_REPLIES_MAX) this.#earlierReplies.push(reply);
    // Leave some replies intact, so that the client makes progress.
    if (!this.isGarbling || this.#random() < 0.2) return reply;
    if (this.isLogExempt && path.includes(LOG_SERVICE)) return reply;
    this.garbled += 1;
    const at = this.#randomOffset(reply);
    const [before, after] = [reply.subarray(0, at), reply.subarray(at)];
    return pick(this.#random, [
      () => before,
      () => Buffer.concat([before, Buffer.from([this.#random() * 256]), after.subarray(1)]),
      () => Buffer.concat([before, pick(this.#random, HUGE), after.subarray(1)]),
      () => Buffer.concat([before, after.subarray(this.#randomOffset(after))]),
      () => Buffer.concat([reply, reply.subarray(at)]),
      () => pick(this.#random, this.#earlierReplies),
    ])();
  }

  #randomOffset(bytes: Buffer): number {
    return Math.floor(this.#random() * bytes.length);
  }
}

function identity(bytes: Buffer): Buffer {
  return bytes;
}

const RAW = {
  requestSerialize: identity,
  requestDeserialize: identity,
  responseSerialize: identity,
  responseDeserialize: identity,
};
