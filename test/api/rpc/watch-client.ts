import type { AuthorityOptions } from "#server/authority/create-authority.ts";
import { createMemoryStore, type MemoryStore } from "#server/store/memory/memory-store.ts";
import {
  type RevocationServiceClient,
  type SyncRevocationsRequest,
  SyncRevocationsRequest as SyncRequest,
  type SyncRevocationsResponse,
  type WatchRevocationsRequest,
  WatchRevocationsRequest as WatchRequest,
  type WatchRevocationsResponse,
} from "@coatcheck/proto";
import type { ClientReadableStream, ServiceError } from "@grpc/grpc-js";

import { type Failure, failure, invoke, readFailure } from "../../kit/clients/session-api.ts";
import { StuckWatch } from "../../kit/clients/stuck-watch.ts";
import type { Instance } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";

/** One stream as a client sees it. */
export class TestWatch {
  readonly messages: WatchRevocationsResponse[] = [];
  readonly call: ClientReadableStream<WatchRevocationsResponse>;
  refusal: Failure | undefined;
  #onEnd: () => void = () => undefined;
  readonly ended = new Promise<void>((resolve) => {
    this.#onEnd = resolve;
  });

  constructor(call: ClientReadableStream<WatchRevocationsResponse>) {
    this.call = call;
    call.on("error", (error: ServiceError) => {
      this.refusal = readFailure(error);
      this.#onEnd();
    });
    call.on("data", (message: WatchRevocationsResponse) => this.messages.push(message));
  }

  /** The name of each message's body. */
  kinds(): string[] {
    return this.messages.map(({ body }) => body?.$case ?? "");
  }

  eventIds(): string[] {
    return this.messages.flatMap(({ body }) =>
      body?.$case === "batch" ? body.value.events.map(({ eventId }) => eventId) : [],
    );
  }
}

/** An authority over the memory store, the store itself, and a client of the revocation service. */
export async function startWatchAuthority(options: AuthorityOptions = {}): Promise<WatchAuthority> {
  let store: MemoryStore | undefined;
  const authority = await deployment.startAuthority({
    drainReconnectMs: 200,
    ...options,
    createStore: (storeOptions) => {
      store = createMemoryStore(storeOptions);
      return options.createStore?.(storeOptions) ?? store;
    },
  });
  if (store === undefined) throw new Error("No store was made");
  return new WatchAuthority(authority, store);
}

export class WatchAuthority {
  readonly authority: Instance;
  readonly store: MemoryStore;
  readonly client: RevocationServiceClient;
  #events = 0;

  constructor(authority: Instance, store: MemoryStore) {
    this.authority = authority;
    this.store = store;
    this.client = this.connect();
  }

  /** A client with a connection of its own. */
  connect(): RevocationServiceClient {
    return deployment.api(this.authority).revocations;
  }

  watch(request: Partial<WatchRevocationsRequest> = {}, { client = this.client } = {}): TestWatch {
    const call = client.watchRevocations(WatchRequest.fromPartial(request));
    return new TestWatch(call);
  }

  async sync(request: Partial<SyncRevocationsRequest> = {}): Promise<SyncRevocationsResponse> {
    return await invoke(
      this.client.syncRevocations.bind(this.client),
      SyncRequest.fromPartial(request),
    );
  }

  async syncRefusal(request: Partial<SyncRevocationsRequest>): Promise<Failure> {
    return await failure(this.sync(request));
  }

  /** Commits one event in a partition, through the store as a revocation would. Returns its id. */
  async revoke(partition: number, { tenantId = "acme", subject = "nobody" } = {}): Promise<string> {
    this.#events += 1;
    const eventId = `event-${this.#events}`;
    await this.store.sessions.revokeScope({
      partition,
      scope: { kind: "subject", tenantId, subject, exceptSessionId: undefined },
      cause: { reason: "admin", initiatingEntity: "admin", reasonAdmin: "", reasonUser: "" },
      request: undefined,
      eventId,
    });
    return eventId;
  }

  /** A client that never reads. */
  stuckWatch(): StuckWatch {
    return deployment.use(new StuckWatch(this.authority.address));
  }
}
