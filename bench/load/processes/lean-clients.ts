// Idle clients that send the same messages as the SDK, but use Node's HTTP/2 directly and cache
// nothing. They never fall back to unary calls. An event ends the process.

import assert from "node:assert/strict";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { isDeepStrictEqual } from "node:util";

import * as wire from "@coatcheck/proto";
import {
  decodeResultFrames,
  encodeItem,
  encodeRequestFrames,
  ITEM_FIELDS,
  ITEM_STATUS_FIELD,
  type ResultFrame,
} from "@coatcheck/proto/internal/item-frames";

import { runConcurrently } from "../../runner/concurrency.ts";
import { TENANT } from "../../runner/seed.ts";
import { serveCalls } from "./serve-calls.ts";

const { streamSyncs, watchRevocations } = wire.RevocationServiceService;
const { sync: SYNC, renewal: RENEWAL } = ITEM_FIELDS;
const BOUND_MS = 3_000;
const TIMEOUT_MS = BOUND_MS / 4;
const KEEPALIVE_MS = 20_000;
const LIFETIME_MIN_MS = 180_000;
const ALL_PARTITIONS = 0xffff;
const PREFIX_BYTES = 5;
const RESULT_FIELDS = new Set([ITEM_STATUS_FIELD, SYNC, RENEWAL]);
const FAILURE = { field: ITEM_STATUS_FIELD, bytes: new Uint8Array() };
const RENEWAL_REQUEST = encodeSync({ mayWait: true });

const [address = ""] = process.argv.slice(2);
const clients: LeanClient[] = [];
const counts = { syncs: 0, lateSyncs: 0, lapses: 0 };

function encodeSync(request: Partial<wire.SyncRevocationsRequest>): Uint8Array {
  return encodeItem(wire.SyncRevocationsRequest, wire.SyncRevocationsRequest.create(request));
}

function withPrefix(message: Uint8Array): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(PREFIX_BYTES), message]);
  bytes.writeUInt32BE(message.length, 1);
  return bytes;
}

function call(session: ClientHttp2Session, path: string): ClientHttp2Stream {
  const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc" };
  return session.request({ ...headers, te: "trailers" });
}

function ignore(): void {
  // The stream closes after an error.
}

class LeanClient {
  /** When the Sync was sent that gave the current lease. */
  leasedAtMs = Infinity;
  readonly #syncs = connect(`http://${address}`);
  readonly #identity = { tenantIds: [TENANT], clientName: "lean", instanceId: `${clients.length}` };
  readonly #position = new Map<number, wire.Revision>();
  #deploymentId = "";
  /** True if the stream's last request has stated the current position. */
  #mayRenew = false;
  #stream = this.#openStream();
  #replaceAtMs = 0;
  #id = 0;
  #sentAtMs = 0;
  #isWaiting = false;

  async start(): Promise<void> {
    const session = connect(`http://${address}`);
    await this.#watch(session);
    setInterval(() => session.ping(() => undefined), KEEPALIVE_MS);
    this.#replaceAtMs = performance.now() + LIFETIME_MIN_MS * (1 + Math.random());
    this.#send();
  }

  /** Keeps a watch stream open. Resolves with its first message. */
  async #watch(session: ClientHttp2Session): Promise<void> {
    const request = wire.WatchRevocationsRequest.create({
      ...this.#identity,
      sparseProgress: true,
    });
    await new Promise((resolve) => {
      function open(): void {
        call(session, watchRevocations.path)
          .on("data", resolve)
          .on("close", () => setTimeout(open, (BOUND_MS / 3) * (1 + Math.random())))
          .end(withPrefix(encodeItem(wire.WatchRevocationsRequest, request)));
      }
      open();
    });
  }

  #openStream(): ClientHttp2Stream {
    let unread: Buffer = Buffer.alloc(0);
    const stream = call(this.#syncs, streamSyncs.path).on("close", () => {
      if (stream !== this.#stream) return;
      // The authority has refused the stream, so its item has failed.
      if (this.#isWaiting) this.#receive({ ...FAILURE, id: this.#id });
      else this.#replaceStream();
    });
    return stream.on("error", ignore).on("data", (chunk: Buffer) => {
      unread = unread.length === 0 ? chunk : Buffer.concat([unread, chunk]);
      while (unread.length >= PREFIX_BYTES) {
        const end = PREFIX_BYTES + unread.readUInt32BE(1);
        if (unread.length < end) return;
        const { items } = decodeResultFrames(unread.subarray(PREFIX_BYTES, end), RESULT_FIELDS);
        unread = unread.subarray(end);
        for (const item of items) this.#receive(item);
      }
    });
  }

  #replaceStream(): void {
    this.#stream.end();
    this.#stream = this.#openStream();
    this.#id = 0;
    this.#mayRenew = false;
    this.#replaceAtMs = performance.now() + LIFETIME_MIN_MS * (1 + Math.random());
  }

  #completeRequest(): Uint8Array {
    const position = [...this.#position.values()];
    const deploymentId = this.#deploymentId;
    return encodeSync({ ...this.#identity, position, deploymentId, mayWait: position.length > 0 });
  }

  readonly #send = (): void => {
    const request = this.#mayRenew
      ? { field: RENEWAL, bytes: RENEWAL_REQUEST }
      : { field: SYNC, bytes: this.#completeRequest() };
    this.#mayRenew = true;
    const item = { id: ++this.#id, ...request, timeoutMs: TIMEOUT_MS, traceparent: "" };
    this.#sentAtMs = performance.now();
    this.#isWaiting = true;
    this.#stream.write(withPrefix(encodeRequestFrames([item])));
  };

  /** Moves the position to the heads, as after a reset. Returns false if a partition is missing. */
  #follow({
    events,
    heads,
    unchangedPartitions,
    deploymentId,
  }: wire.SyncRevocationsResponse): boolean {
    assert.equal(events.length, 0);
    this.#deploymentId ||= deploymentId;
    let partitions = unchangedPartitions;
    for (const head of heads) {
      partitions |= 1 << head.partition;
      this.#mayRenew &&= isDeepStrictEqual(this.#position.get(head.partition), head);
      this.#position.set(head.partition, head);
    }
    return partitions === ALL_PARTITIONS;
  }

  #receive({ id, field, bytes }: ResultFrame): void {
    const nowMs = performance.now();
    assert.equal(id, this.#id);
    this.#isWaiting = false;
    counts.syncs += 1;
    const isFailure = field === ITEM_STATUS_FIELD;
    const isInTime = !isFailure && nowMs - this.#sentAtMs <= TIMEOUT_MS;
    if (!isInTime) counts.lateSyncs += 1;
    const response = isFailure ? undefined : wire.SyncRevocationsResponse.decode(bytes);
    const isComplete = response !== undefined && this.#follow(response);
    if (isComplete && isInTime) {
      if (nowMs - this.leasedAtMs > BOUND_MS) counts.lapses += 1;
      this.leasedAtMs = this.#sentAtMs;
    }
    if (!isComplete || nowMs >= this.#replaceAtMs) this.#replaceStream();
    const advisedMs = response?.nextSyncMs ?? 0;
    const intervalMs = advisedMs > 0 ? advisedMs : (BOUND_MS / 3) * (0.9 + Math.random() / 5);
    setTimeout(this.#send, this.#sentAtMs + intervalMs - nowMs);
  }
}

const calls = {
  async growTo(count: number) {
    await runConcurrently({ count: count - clients.length, width: 20 }, async () => {
      const client = new LeanClient();
      clients.push(client);
      await client.start();
    });
  },
  /** `lapses` counts the leases that expired, including those that have not been renewed since. */
  counters() {
    const expired = clients.filter(({ leasedAtMs }) => performance.now() - leasedAtMs > BOUND_MS);
    return { ...counts, lapses: counts.lapses + expired.length, expired: expired.length };
  },
};
export type LeanClients = typeof calls;
serveCalls(calls);
