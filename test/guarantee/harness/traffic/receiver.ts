import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "#server/base/clock.ts";
import type { SessionClient, SessionClientOptions } from "@coatcheck/client";

import { shuffled } from "../../../kit/random/seeded-random.ts";
import type { History, HistoryWriter } from "../history.ts";
import type { IssuedToken, RevokedToken } from "./messages.ts";
import { Prober } from "./prober.ts";

const PROBE_INTERVAL_MS = 25;
/** A new client misses on all of its tokens during an outage, and that load would delay the recovery. */
const PAUSE_FACTOR = 8;
/** How long a client runs after its cache first became fresh. */
const LIFETIME_MS = { min: 3_000, spread: 9_000 };
/** The number of recent tokens that each new client gets again, even if they have ended. */
const REPLAYED_MAX = 48;
/** Some tokens are withheld, so that their session can end before the client first sees them. */
const WITHHELD_FRACTION = 0.5;
const WITHHELD_MS_MAX = 6_000;
/** A starting client gets a few tokens, one after another, while it may still be reading the log. */
const EARLY = { tokens: 12, intervalMs: 4 };
/** Every second client forgets revocations within seconds, which leaves only its floor (P-63). */
const FORGETFUL = { cacheEntriesMax: 16 };

interface ReceiverContext {
  readonly connect: (options: Partial<SessionClientOptions>) => SessionClient;
  readonly history: HistoryWriter;
  readonly random: () => number;
  readonly isStopping: () => boolean;
}

/**
 * A service behind a gateway, which sees only header tokens and their signed sessions. Every few
 * seconds, it replaces its SDK client with one that has an empty cache.
 */
export class Receiver {
  readonly #context: ReceiverContext;
  #recent: readonly IssuedToken[] = [];
  /** The time at which the current client gets each token that it has not seen yet. */
  readonly #dueMs = new Map<IssuedToken, number>();
  #prober: Prober | undefined;

  constructor(context: ReceiverContext) {
    this.#context = context;
  }

  add(issued: IssuedToken): void {
    if (issued.signedSession === undefined) return;
    this.#recent = [...this.#recent, issued].slice(-REPLAYED_MAX);
    this.#schedule(issued);
  }

  probeMinRevision(revoked: RevokedToken): void {
    this.#prober?.probeMinRevision(revoked);
  }

  async run(): Promise<void> {
    const { connect, history, isStopping } = this.#context;
    for (let number = 0; !isStopping(); number += 1) {
      const ownHistory = history.forClient(`receiver-${number}`);
      ownHistory.write({ kind: "started", atMs: machineNowMs() });
      const client = connect(number % 2 === 0 ? {} : FORGETFUL);
      // A client connects at its first use. `#start` outlasts a fault that makes this reject.
      client.ready().catch(() => undefined);
      await this.#probe(client, ownHistory);
      await client.close();
    }
  }

  async #probe(client: SessionClient, history: History): Promise<void> {
    const { random, isStopping } = this.#context;
    const prober = new Prober({
      client,
      history,
      random,
      onSuccess: () => undefined,
      pauseFactor: PAUSE_FACTOR,
    });
    const early = await this.#start(client, prober);
    this.#prober = prober;
    this.#dueMs.clear();
    for (const issued of this.#recent) if (!early.has(issued)) this.#schedule(issued);
    const endsAtMs = machineNowMs() + LIFETIME_MS.min + LIFETIME_MS.spread * random();
    while (!isStopping() && machineNowMs() < endsAtMs) {
      for (const [issued, dueMs] of this.#dueMs)
        if (dueMs <= machineNowMs() && this.#dueMs.delete(issued)) prober.add(issued);
      prober.probeDueTokens();
      await sleep(PROBE_INTERVAL_MS);
    }
    this.#prober = undefined;
    prober.finish();
  }

  /**
   * Waits until the client is fresh, and returns the tokens that it got meanwhile. Most tokens wait,
   * because a client without keys ignores every signed session, and then remembers the rejections.
   */
  async #start(client: SessionClient, prober: Prober): Promise<ReadonlySet<IssuedToken>> {
    const { random, isStopping } = this.#context;
    const waiting = shuffled(random, this.#recent).slice(0, EARLY.tokens);
    const given = new Set<IssuedToken>();
    while (!isStopping() && client.status().state !== "fresh") {
      const issued = waiting.pop();
      if (issued !== undefined) {
        given.add(issued);
        prober.add(issued);
        prober.probeDueTokens();
      }
      await sleep(issued === undefined ? PROBE_INTERVAL_MS : EARLY.intervalMs);
    }
    return given;
  }

  #schedule(issued: IssuedToken): void {
    const { random } = this.#context;
    const withheldMs = random() < WITHHELD_FRACTION ? WITHHELD_MS_MAX * random() : 0;
    this.#dueMs.set(issued, machineNowMs() + withheldMs);
  }
}
