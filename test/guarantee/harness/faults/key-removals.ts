/*
 * A cache reset would hide a violation, so during every third removal the harness injects only
 * faults that reset no cache. Timing decides their number. The harness's exit code is 2 unless a
 * service accepted a token from its cache and validated it again past the bound.
 */

import { createHash, createSecretKey } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "#server/base/clock.ts";
import { fingerprintOf } from "#server/session/delegation-token.ts";

import { print } from "../../../kit/process/print.ts";
import { seededRandom } from "../../../kit/random/seeded-random.ts";
import { KEY_BOUND_MS } from "../checks/removed-keys.ts";
import { FIRST_KEY } from "../deployment/authority-instance.ts";
import type { SystemUnderTest } from "../deployment/deployment.ts";
import { HistoryWriter } from "../history.ts";

/** Only a run of at least this length removes keys, because each removal takes over a minute to check. */
export const KEY_REMOVAL_RUN_S = 180;
/** The pause between two steps of a removal, in which the services cache the new tokens. */
const STEP_MS = 4_000;
/** With the steps, a removal happens every 70 to 90 s. */
const PAUSE_MS = { min: 58_000, spread: 14_000 };
/** Every third removal must keep the caches, starting with the first. */
const KEEP_CACHES_EVERY = 3;

/** Replaces the delegation key again and again, concurrently with the other faults (J-42). */
export class KeyRemovals {
  readonly #system: SystemUnderTest;
  readonly #history: HistoryWriter;
  readonly #stopped = new AbortController();
  readonly #done: Promise<string | undefined>;
  #keepCachesUntilMs = 0;

  constructor(system: SystemUnderTest, folder: string, seed: number) {
    this.#system = system;
    this.#history = new HistoryWriter(folder, "operator");
    this.#done = this.#run(seededRandom(seed)).catch((error: unknown) =>
      this.#stopped.signal.aborted ? undefined : String(error),
    );
  }

  /** A cache reset discards the verifications, which would hide one that outlasts the bound. */
  get mustKeepCaches(): boolean {
    return machineNowMs() < this.#keepCachesUntilMs;
  }

  /** Returns the reason if a removal failed. */
  async stop(): Promise<string | undefined> {
    this.#stopped.abort();
    const failure = await this.#done;
    this.#history.close();
    return failure;
  }

  async #run(random: () => number): Promise<never> {
    for (let round = 0, old = FIRST_KEY; ; round += 1) {
      const keepsCaches = round % KEEP_CACHES_EVERY === 0;
      if (keepsCaches) this.#keepCachesUntilMs = Infinity;
      // A fault can make any one attempt fail.
      for (let attempt = 0; attempt < 3; attempt += 1) await this.#issueTokens(STEP_MS);
      const next = `key-${String(round + 1)}`;
      const isStaged = random() < 0.5;
      if (isStaged) {
        await this.#setKeys([old, next], old);
        await this.#setKeys([old, next], next);
      }
      await this.#setKeys([next], next);
      const atMs = machineNowMs();
      // `keysSection` derives a key from its id.
      const key = fingerprintOf(createSecretKey(createHash("sha256").update(old).digest()));
      this.#history.write({ kind: "key-removed", atMs, key });
      print(`delegation key ${old} removed ${isStaged ? "after a staged rotation" : "at once"}`);
      if (keepsCaches) this.#keepCachesUntilMs = atMs + KEY_BOUND_MS + STEP_MS;
      old = next;
      // These tokens are older than the bound at the next removal.
      await this.#issueTokens(PAUSE_MS.min + PAUSE_MS.spread * random());
    }
  }

  async #issueTokens(pauseMs: number): Promise<void> {
    for (const service of this.#system.services) service.issueExemptTokens();
    await sleep(pauseMs, undefined, { signal: this.#stopped.signal });
  }

  async #setKeys(ids: readonly string[], write: string): Promise<void> {
    const { signal } = this.#stopped;
    await Promise.all(this.#system.authorities.map((each) => each.setKeys({ ids, write }, signal)));
  }
}
