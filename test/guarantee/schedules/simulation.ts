import type { RevocationScope } from "#server/store/commands/revoke-sessions.js";

import { Authority } from "./authority.js";
import { CachingClient, type ClientOptions } from "./caching-client.js";
import { ClientCalls } from "./client-calls.js";
import type { Feature } from "./features.js";
import { Network } from "./network.js";
import type { Step } from "./steps.js";
import { revokeMany } from "./store-operations.js";
import type { WorldTime } from "./time.js";

/** The kinds of the two clients, and the number of events that a log keeps. */
export interface Setting {
  readonly first: ClientOptions;
  readonly second: ClientOptions;
  readonly logRetention: number;
}

const START_MS = 10_000;

/** Two clients and two replicas of an authority, with everything that lies between them. */
export class World {
  readonly #seen = new Set<Feature>();
  readonly #network: Network;
  readonly #authority: Authority;
  readonly #clients: readonly ClientCalls[];

  constructor({ first, second, logRetention }: Setting) {
    const time: WorldTime = { nowMs: START_MS };
    this.#network = new Network(time);
    this.#authority = new Authority(time, logRetention);
    const around = { authority: this.#authority, network: this.#network, seen: this.#seen };
    this.#clients = [first, second].map(
      (options) => new ClientCalls(new CachingClient(options, time), around),
    );
  }

  /** The things that this schedule has come to. */
  features(): ReadonlySet<Feature> {
    const { lost, saidAgain } = this.#authority.counts;
    if (lost > 0) this.#seen.add("an end lost in a failover");
    if (saidAgain > 0) this.#seen.add("an end said again");
    if (this.#clients.some(({ client }) => client.hasWithheld)) {
      this.#seen.add("an event of another tenant withheld");
    }
    return this.#seen;
  }

  /** Does one thing, then checks everything. */
  async do(step: Step): Promise<void> {
    if ("client" in step) this.#clients[step.client]?.act(step);
    else await this.#happen(step);
    for (const client of this.#clients) client.check();
  }

  async #happen(step: Exclude<Step, { client: number }>): Promise<void> {
    const authority = this.#authority;
    switch (step.kind) {
      case "tick":
        await this.#network.pass(step.ms);
        return;
      case "create":
        authority.create(step.who);
        return;
      case "revoke-tenant": {
        const scope = this.#scopeOf(step);
        const eventId = authority.newEvent();
        authority.change(authority.replica(step.replica), step.partition, (data) =>
          revokeMany(data, scope, eventId),
        );
        return;
      }
      case "push": {
        const replica = authority.replica(step.replica);
        await replica.pull();
        for (const client of this.#clients) await client.push(replica, step);
        return;
      }
      case "restart":
        this.#restart(step.replica);
        return;
      case "fail-over": {
        const { partition, lost, strandedMs } = step;
        if (step.isForgotten) for (const replica of [0, 1]) this.#restart(replica);
        const stranded = authority.replica(step.replica);
        authority.failOver(partition, { lost, stranded });
        this.#network.send(strandedMs, undefined, () => {
          authority.find(stranded, partition);
        });
      }
    }
  }

  #restart(replica: number): void {
    for (const client of this.#clients) client.cut(this.#authority.replica(replica));
    this.#authority.restart(replica);
  }

  #scopeOf({ tenantId, agoMs }: Extract<Step, { kind: "revoke-tenant" }>): RevocationScope {
    if (tenantId === undefined) return { kind: "all" };
    const createdBeforeMs = agoMs === undefined ? undefined : this.#network.nowMs - agoMs;
    return { kind: "tenant", tenantId, clientId: "", createdBeforeMs };
  }
}
