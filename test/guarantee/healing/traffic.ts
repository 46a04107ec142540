import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { PARTITION_COUNT, subjectPartition } from "#server/session/partition.ts";
import type { SessionClient } from "@coatcheck/client";

import { validationOutcome } from "../../kit/clients/sdk.ts";
import { SEED } from "../../kit/random/seed.ts";
import { pick, seededRandom } from "../../kit/random/seeded-random.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { Member } from "./member.ts";
import type { Setup } from "./setup.ts";

/** Sessions wait in a pool, so that a stale primary knows some of those that are logged out later. */
const POOL_SIZE = 64;
/** Twice the staleness bound, which counts from a replay. */
const UNDONE_MS_MAX = 16_000;

/** Logins, validations and logouts, through one SDK client for each instance. */
export class Traffic {
  /** Each acknowledged logout. */
  readonly logouts: { readonly token: string; readonly description: string }[] = [];
  readonly counts = { logins: 0, failures: 0 };
  readonly #setup: Setup;
  readonly #clients: readonly { readonly instance: Member; readonly sdk: SessionClient }[];
  readonly #pool: string[] = [];
  readonly #random = seededRandom(SEED);
  #subjects = 0;

  constructor(setup: Setup) {
    this.#setup = setup;
    this.#clients = setup.instances.map((instance) => ({ instance, sdk: setup.connect(instance) }));
  }

  /** Sends a login and a logout about every 2 s to each instance, until the process exits. */
  async run(): Promise<void> {
    await Promise.all(
      this.#clients.map(async ({ instance, sdk }) => {
        for (let step = 0; ; step += 1) {
          await this.#step(instance, sdk, step % PARTITION_COUNT).catch(() => {
            this.counts.failures += 1;
          });
          await sleep(4_000 * this.#random());
        }
      }),
    );
  }

  /** Rejects unless an instance is ready and serves each partition. Records its progress in `served`. */
  async checkService(instance: Member, served: Set<string>): Promise<void> {
    const { sdk } = this.#clients.find((client) => client.instance === instance) ?? assert.fail();
    if (!served.has(instance.name)) await this.#setup.checkReady(instance);
    served.add(instance.name);
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      const label = `${instance.name}, partition ${partition}`;
      if (served.has(label)) continue;
      await this.#step(instance, sdk, partition).catch((error: unknown) => {
        throw new Error(`${label}: ${String(error)}`);
      });
      served.add(label);
    }
  }

  /** Checks the logouts from the index `first` on. Returns how many Redis has as revoked. */
  async checkLogouts(first: number): Promise<number> {
    // A new client, because the others remember their own logouts.
    const reader = this.#setup.connect(...this.#setup.instances);
    let revoked = 0;
    for (const { token, description } of this.logouts.slice(first)) {
      await eventually(
        async () => {
          const outcome = await validationOutcome(reader, token);
          // A failover can lose the login too.
          assert(["revoked", "not-found"].includes(outcome), `${description} is now ${outcome}`);
          const isCached = this.#clients.some(({ sdk }) => sdk.peek(token)?.kind === "valid");
          assert(!isCached, `${description} is valid in a cache`);
          if (outcome === "revoked") revoked += 1;
          return true;
        },
        { timeoutMs: UNDONE_MS_MAX, intervalMs: 500 },
      );
    }
    await reader.close();
    return revoked;
  }

  async #step({ name }: Member, sdk: SessionClient, partition: number): Promise<void> {
    let subject: string;
    do subject = `user-${(this.#subjects += 1)}`;
    while (subjectPartition("acme", subject) !== partition);
    const created = await sdk.create({ subject });
    this.counts.logins += 1;
    this.#pool.push(created.token);
    assert.equal(await validationOutcome(sdk, created.token), "valid");
    if (this.#pool.length <= POOL_SIZE) return;
    const token = pick(this.#random, this.#pool);
    this.#pool.splice(this.#pool.indexOf(token), 1);
    const { found, achieved } = await sdk.revoke({ token });
    const result = found ? achieved : "not found";
    const description = `the session that ${name} logged out at ${new Date().toISOString()} (${result})`;
    this.logouts.push({ token, description });
  }
}
