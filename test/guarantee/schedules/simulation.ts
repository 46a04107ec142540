import type { RevocationScope } from "#server/store/commands/revoke-sessions.js";

import { Authority } from "./authority.js";
import { CachingClient, type ClientOptions } from "./caching-client.js";
import { ClientCalls } from "./client-calls.js";
import type { Feature } from "./features.js";
import { Network } from "./network.js";
import type { Step } from "./steps.js";
import { revokeGroup } from "./store-operations.js";
import type { SimulatedTime } from "./time.js";

export interface SimulationOptions {
  readonly first: ClientOptions;
  readonly second: ClientOptions;
  readonly logRetention: number;
}

const START_MS = 10_000;

/** Two clients, two authority instances, and the network between them. */
export class Simulation {
  readonly #seen = new Set<Feature>();
  readonly #network: Network;
  readonly #authority: Authority;
  readonly #clients: readonly ClientCalls[];

  constructor({ first, second, logRetention }: SimulationOptions) {
    const time: SimulatedTime = { nowMs: START_MS };
    this.#network = new Network(time);
    this.#authority = new Authority(time, logRetention);
    const environment = { authority: this.#authority, network: this.#network, seen: this.#seen };
    this.#clients = [first, second].map(
      (options) => new ClientCalls(new CachingClient(options, time), environment),
    );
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
    if ("client" in step) this.#clients[step.client]?.act(step);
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
