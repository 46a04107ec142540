import type { RevocationScope } from "#server/store/commands/revoke-sessions.ts";

import { Authority, type StoreOptions } from "./authority.ts";
import { CachingClient, type ClientOptions } from "./caching-client.ts";
import { ClientCalls } from "./client-calls.ts";
import type { Feature } from "./features.ts";
import { Network } from "./network.ts";
import type { Step } from "./steps.ts";
import { revokeGroup } from "./store-operations.ts";
import type { SimulatedTime } from "./time.ts";

export interface SimulationOptions extends StoreOptions {
  readonly first: ClientOptions;
  readonly second: ClientOptions;
}

const START_MS = 10_000;

/** Two clients, two authority instances, and the network between them. */
export class Simulation {
  readonly #seen = new Set<Feature>();
  readonly #time: SimulatedTime = { nowMs: START_MS };
  readonly #network: Network;
  readonly #authority: Authority;
  readonly #clients: ClientCalls[];

  constructor({ first, second, ...store }: SimulationOptions) {
    this.#network = new Network(this.#time);
    this.#authority = new Authority(this.#time, store);
    this.#clients = [first, second].map((options) => this.#startClient(options));
  }

  features(): ReadonlySet<Feature> {
    const { lost, replayed } = this.#authority.counts;
    if (lost > 0) this.#seen.add("a revocation lost in a failover");
    if (replayed > 0) this.#seen.add("a revocation replayed");
    if (this.#clients.some(({ client }) => client.hasWithheld)) {
      this.#seen.add("an event of another tenant withheld");
    }
    return this.#seen;
  }

  /** Performs one step, and then checks every client. */
  async step(step: Step): Promise<void> {
    if (step.kind === "restart-client") this.#restartClient(step);
    else if ("client" in step) this.#clients[step.client]?.act(step);
    else await this.#applySystemStep(step);
    for (const client of this.#clients) client.check();
  }

  async #applySystemStep(step: Exclude<Step, { client: number }>): Promise<void> {
    const authority = this.#authority;
    switch (step.kind) {
      case "tick":
        await this.#network.advance(step.ms);
        return;
      case "create":
        authority.create(step.selector);
        return;
      case "rotate": {
        const session = authority.pick(step.selector);
        if (session) authority.rotate(authority.instance(step.instance), session, step.trigger);
        return;
      }
      case "sign": {
        const session = authority.pick(step.selector);
        if (session && authority.sign(authority.instance(step.instance), session))
          this.#seen.add("a session signed on a replaced primary");
        return;
      }
      case "remove-key":
        authority.removeKey();
        await this.#network.advance(step.waitMs);
        return;
      case "revoke-tenant": {
        const scope = this.#scopeOf(step);
        const eventId = authority.newEvent();
        authority.change(authority.instance(step.instance), step.partition, (data) =>
          revokeGroup(data, scope, eventId),
        );
        return;
      }
      case "push": {
        const instance = authority.instance(step.instance);
        await instance.pull();
        for (const client of this.#clients) await client.push(instance, step);
        return;
      }
      case "restart":
        this.#restart(step.instance);
        return;
      case "fail-over": {
        const { partition, lost, strandedMs } = step;
        if (step.restartsInstances) for (const instance of [0, 1]) this.#restart(instance);
        const stranded = authority.instance(step.instance);
        authority.failOver(partition, { lost, stranded });
        this.#network.send(strandedMs, undefined, () => {
          authority.find(stranded, partition);
        });
      }
    }
  }

  #startClient(options: ClientOptions): ClientCalls {
    const environment = { authority: this.#authority, network: this.#network, seen: this.#seen };
    return new ClientCalls(new CachingClient(options, this.#time), environment);
  }

  /** Replaces a client with one that has an empty cache, and sends that one's first requests. */
  #restartClient(call: Extract<Step, { kind: "restart-client" }>): void {
    const options = this.#clients[call.client]?.client.options;
    if (options === undefined) return;
    const started = this.#startClient(options);
    started.client.isRestarted = true;
    started.client.earlierCopies = [...this.#authority.signed];
    this.#clients[call.client] = started;
    started.act({ ...call, kind: "open" });
    started.act({ ...call, kind: "sync", unreadable: undefined, isTruncated: false });
  }

  #restart(instance: number): void {
    for (const client of this.#clients) client.cut(this.#authority.instance(instance));
    this.#authority.restart(instance);
  }

  #scopeOf({ tenantId, agoMs }: Extract<Step, { kind: "revoke-tenant" }>): RevocationScope {
    if (tenantId === undefined) return { kind: "all" };
    const createdBeforeMs = agoMs === undefined ? undefined : this.#network.nowMs - agoMs;
    return { kind: "tenant", tenantId, clientId: "", createdBeforeMs };
  }
}
