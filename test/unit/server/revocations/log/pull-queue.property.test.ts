import {
  servingPull,
  isStalled,
  nextQueue,
  NO_PULLS,
  type PullQueueEvent,
  pullInFlight,
} from "#server/revocations/log/pull-queue.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { repetitions } from "../../../../kit/random/scale.ts";

const SPACING_MS = 20;

type Command =
  | { readonly kind: "request" }
  | { readonly kind: "call" }
  | { readonly kind: "pass"; readonly ms: number }
  | { readonly kind: "timer-early" }
  | { readonly kind: "answer"; readonly which: number; readonly hasMore: boolean }
  | { readonly kind: "fail"; readonly which: number }
  | { readonly kind: "give-up" }
  | { readonly kind: "stop" };

const which = fc.nat({ max: 3 });
const commands = fc.array(
  fc.oneof(
    { weight: 2, arbitrary: fc.constant<Command>({ kind: "request" }) },
    { weight: 6, arbitrary: fc.constant<Command>({ kind: "call" }) },
    {
      weight: 4,
      arbitrary: fc.record({ kind: fc.constant("pass" as const), ms: fc.nat({ max: 30 }) }),
    },
    { weight: 1, arbitrary: fc.constant<Command>({ kind: "timer-early" }) },
    {
      weight: 6,
      arbitrary: fc.record({
        kind: fc.constant("answer" as const),
        which,
        hasMore: fc.boolean(),
      }),
    },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("fail" as const), which }) },
    { weight: 2, arbitrary: fc.constant<Command>({ kind: "give-up" }) },
  ),
  { minLength: 1, maxLength: 60 },
);

interface Caller {
  /** The pull that it must wait for. */
  readonly pull: number;
  /** The number of pulls that had started when it made its request. */
  readonly startedBefore: number;
  end: "waiting" | "answered" | "failed";
}

/**
 * Acts as the puller, the timer and the store, and checks every step against a reference model of
 * the requests since the last pull started, and of when callers last got a pull.
 */
class PullQueueModel {
  queue = NO_PULLS;
  readonly callers: Caller[] = [];
  #nowMs = 0;
  /** The pulls without a store response, including abandoned ones. */
  #pending: number[] = [];
  readonly #abandoned = new Set<number>();
  #started = 0;
  #isInFlight = false;
  #isUpdateWanted = false;
  #lastCalledAtMs = -Infinity;

  run(command: Command): void {
    switch (command.kind) {
      case "request":
        this.#isUpdateWanted = true;
        this.#transition({ kind: "request" });
        return;
      case "call":
        this.#call();
        return;
      case "pass":
        this.#advance(command.ms);
        return;
      case "timer-early":
        this.#transition({ kind: "spaced" });
        return;
      case "answer":
      case "fail": {
        const pull = this.#pending[command.which % Math.max(1, this.#pending.length)];
        if (pull === undefined) return;
        this.#pending = this.#pending.filter((each) => each !== pull);
        if (command.kind === "answer") this.#respond(pull, command.hasMore);
        else this.#fail(pull);
        return;
      }
      case "give-up": {
        const pull = pullInFlight(this.queue);
        if (pull === undefined) return;
        expect(isStalled(this.queue, 0, this.#nowMs)).toBe(true);
        this.#abandoned.add(pull);
        this.#fail(pull);
        return;
      }
      case "stop":
        this.#isInFlight = false;
        this.#transition({ kind: "stop" });
    }
  }

  /** Runs the timer and completes pulls until the queue is idle. */
  settle(): void {
    for (let turn = 0; turn < 6; turn += 1) {
      this.#advance(SPACING_MS);
      const pull = pullInFlight(this.queue);
      if (pull !== undefined) this.#respond(pull, false);
    }
    expect(this.queue.kind).toBe("idle");
    expect(this.#isUpdateWanted, "an update was requested and no pull started").toBe(false);
  }

  #call(): void {
    const pull = servingPull(this.queue);
    if (pull === undefined) throw new Error("There is no pull to wait for");
    this.callers.push({ pull, startedBefore: this.#started, end: "waiting" });
    this.#transition({ kind: "call" });
  }

  #advance(ms: number): void {
    const untilMs = this.#nowMs + ms;
    if (this.queue.kind === "spacing" && this.queue.startsAtMs <= untilMs) {
      this.#nowMs = Math.max(this.#nowMs, this.queue.startsAtMs);
      this.#transition({ kind: "spaced" });
    }
    this.#nowMs = untilMs;
  }

  #respond(pull: number, hasMore: boolean): void {
    const counts = pullInFlight(this.queue) === pull;
    expect(counts, "only the answer of the pull in flight counts").toBe(this.#counts(pull));
    if (counts) {
      this.#end(pull, "answered");
      this.#isUpdateWanted ||= hasMore;
    }
    this.#transitionUnless(!counts, { kind: "answered", pull, hasMore });
  }

  #fail(pull: number): void {
    const counts = pullInFlight(this.queue) === pull;
    if (counts) {
      this.#end(pull, "failed");
      this.#isUpdateWanted = false;
    }
    this.#transitionUnless(!counts, { kind: "failed", pull });
  }

  #counts(pull: number): boolean {
    return this.#isInFlight && pull === this.#started && !this.#abandoned.has(pull);
  }

  #end(pull: number, end: "answered" | "failed"): void {
    this.#isInFlight = false;
    for (const caller of this.callers.filter((each) => each.pull === pull)) {
      expect(caller.end, "a caller is notified once").toBe("waiting");
      expect(pull, "answered by a pull that started after it asked").toBeGreaterThan(
        caller.startedBefore,
      );
      caller.end = end;
    }
  }

  #transitionUnless(isLate: boolean, event: PullQueueEvent): void {
    const before = this.queue;
    this.#transition(event);
    if (isLate) expect(this.queue, "a late answer changes nothing").toBe(before);
  }

  #transition(event: PullQueueEvent): void {
    const before = pullInFlight(this.queue);
    this.queue = nextQueue(this.queue, event, { nowMs: this.#nowMs, spacingMs: SPACING_MS });
    const pull = pullInFlight(this.queue);
    if (pull !== undefined && pull !== before) this.#onStart(pull);
  }

  #onStart(pull: number): void {
    expect(this.#isInFlight, "two pulls in flight").toBe(false);
    expect(pull).toBe(this.#started + 1);
    const hasCallers = this.callers.some((caller) => caller.pull === pull);
    expect(hasCallers || this.#isUpdateWanted, "an unrequested pull").toBe(true);
    if (!this.#isUpdateWanted) {
      expect(this.#nowMs - this.#lastCalledAtMs, "spacing").toBeGreaterThanOrEqual(SPACING_MS);
    }
    if (hasCallers) this.#lastCalledAtMs = this.#nowMs;
    this.#started = pull;
    this.#isInFlight = true;
    this.#isUpdateWanted = false;
    this.#pending.push(pull);
  }
}

describe("the pull queue", () => {
  it("keeps its invariants under any order of events (I4)", async () => {
    await fc.assert(
      fc.property(commands, (script) => {
        const model = new PullQueueModel();

        for (const command of script) model.run(command);
        model.settle();

        expect(model.callers.filter(({ end }) => end === "waiting")).toEqual([]);
      }),
      { numRuns: repetitions(4_000) },
    );
  });

  it("starts no pull and serves no caller once it is stopped", async () => {
    await fc.assert(
      fc.property(commands, commands, (script, after) => {
        const model = new PullQueueModel();
        for (const command of script) model.run(command);

        model.run({ kind: "stop" });
        for (const command of after) if (command.kind !== "call") model.run(command);

        expect(model.queue).toEqual({ kind: "stopped" });
        expect(servingPull(model.queue)).toBeUndefined();
      }),
      { numRuns: repetitions(800) },
    );
  });

  it("starts a caller's pull immediately if the spacing interval has elapsed", () => {
    const timing = { nowMs: 100, spacingMs: SPACING_MS };

    const queue = nextQueue(NO_PULLS, { kind: "call" }, timing);

    expect(pullInFlight(queue)).toBe(1);
  });

  it("treats a pull as unresponsive once the timeout has elapsed", () => {
    const queue = nextQueue(NO_PULLS, { kind: "request" }, { nowMs: 100, spacingMs: SPACING_MS });

    expect(isStalled(queue, 50, 149)).toBe(false);
    expect(isStalled(queue, 50, 150)).toBe(true);
  });
});
