import type { Clock } from "#server/base/clock.js";
import { resolveLimits } from "#server/configuration/limits.js";
import { SHEDDING_CLASSES, type SheddingClass } from "#server/overload/queues/shedding-order.js";
import { EventLoopDelay } from "#server/overload/shedding/event-loop-delay.js";
import { LoadShedder, type SheddingLimits } from "#server/overload/shedding/load-shedder.js";
import { SHEDDING_CLASS_OF } from "#server/rpc/auth/method-table.js";
import { RpcError } from "#server/rpc/wire/status.js";
import {
  AdminServiceService,
  RevocationServiceService,
  SessionServiceService,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

const PATHS = {
  list: "/coatcheck.v1.SessionService/ListSessions",
  create: "/coatcheck.v1.SessionService/CreateSession",
  touch: "/coatcheck.v1.SessionService/TouchSessions",
  validate: "/coatcheck.v1.SessionService/ValidateSession",
  sync: "/coatcheck.v1.RevocationService/SyncRevocations",
  revoke: "/coatcheck.v1.SessionService/RevokeSession",
} as const;
const CLASSES: readonly SheddingClass[] = ["list", "create", "touch", "validate", "sync", "revoke"];

function make(
  limits: Partial<SheddingLimits> = {},
  { delayMs = 0, storeWaitMs = 0 }: { delayMs?: number; storeWaitMs?: number } = {},
): LoadShedder {
  return new LoadShedder(
    {
      callsInFlightMax: 100,
      callsPerCallerMax: 0,
      eventLoopDelayMaxMs: 1000,
      storeWaitMaxMs: 1000,
      ...limits,
    },
    { delayMs: () => delayMs, storeWaitMs: () => storeWaitMs },
  );
}

/**
 * Tries to admit a call. Returns the error if it is rejected, or else ends the call immediately and
 * returns undefined.
 */
function refusal(
  overload: LoadShedder,
  kind: SheddingClass,
  caller = "probe",
): RpcError | undefined {
  try {
    overload.enter(PATHS[kind], caller, 1);
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return error;
  }
  overload.leave(caller, 1);
  return undefined;
}

function admitted(overload: LoadShedder): readonly SheddingClass[] {
  return CLASSES.filter((kind) => refusal(overload, kind) === undefined);
}

/** Adds `calls` calls in flight. They are revocations, because those are shed last. */
function hold(overload: LoadShedder, calls: number, caller = "holder"): void {
  for (let call = 0; call < calls; call += 1) overload.enter(PATHS.revoke, caller, 1);
}

function release(overload: LoadShedder, calls: number, caller = "holder"): void {
  for (let call = 0; call < calls; call += 1) overload.leave(caller, 1);
}

describe("the load-shedding order", () => {
  it("has a row for every unary method and no other", () => {
    const unary = [
      ...Object.values(SessionServiceService),
      ...Object.values(RevocationServiceService),
      ...Object.values(AdminServiceService),
    ]
      .filter(({ responseStream }) => !responseStream)
      .map(({ path }) => path);

    expect(Object.keys(SHEDDING_CLASS_OF).sort()).toEqual(unary.sort());
  });

  it("sheds revocations and incident calls last, and Syncs just before them", () => {
    const last = Object.keys(SHEDDING_CLASS_OF).filter((path) =>
      /Revoke|Incident/.test(path.split("/")[2] ?? ""),
    );

    expect(last.map((path) => SHEDDING_CLASS_OF[path])).toEqual(last.map(() => "revoke"));
    expect(last).toHaveLength(8);
    expect(SHEDDING_CLASS_OF[PATHS.sync]).toBe("sync");
    expect(SHEDDING_CLASSES.slice(-3)).toEqual(["validate", "sync", "revoke"]);
  });
});

describe("an authority instance with too many calls in flight", () => {
  it.each([
    [49, CLASSES],
    [50, ["create", "touch", "validate", "sync", "revoke"]],
    [59, ["create", "touch", "validate", "sync", "revoke"]],
    [60, ["touch", "validate", "sync", "revoke"]],
    [69, ["touch", "validate", "sync", "revoke"]],
    [70, ["validate", "sync", "revoke"]],
    [84, ["validate", "sync", "revoke"]],
    [85, ["sync", "revoke"]],
    [94, ["sync", "revoke"]],
    [95, ["revoke"]],
    [99, ["revoke"]],
    [100, []],
  ])("admits, with %i of 100 calls in flight, only %j", (calls, expected) => {
    const overload = make();

    hold(overload, calls);

    expect(admitted(overload)).toEqual(expected);
  });

  it("rejects with OVERLOADED, the class that was shed and a retry delay", () => {
    const overload = make();
    hold(overload, 100);

    const told = refusal(overload, "validate");

    expect(told).toMatchObject({
      reason: "OVERLOADED",
      details: { metadata: { shed: "validate" } },
    });
    expect(told?.details.retryAfterMs).toBeGreaterThanOrEqual(250);
    expect(told?.details.retryAfterMs).toBeLessThan(750);
    expect(overload.counters.shed.get(PATHS.validate.slice(1))).toBe(1);
    expect(overload.counters.shed.get(PATHS.revoke.slice(1))).toBe(0);
  });

  it("readmits classes in reverse order, each only well below the load at which it was shed", () => {
    const overload = make();
    hold(overload, 95);
    const steps: [number, readonly SheddingClass[]][] = [];

    for (let calls = 95; calls >= 0; calls -= 1) {
      const now = admitted(overload);
      if (now.length !== steps.at(-1)?.[1].length) steps.push([calls, now]);
      if (calls > 0) release(overload, 1);
    }

    expect(steps).toEqual([
      [95, ["revoke"]],
      [84, ["sync", "revoke"]],
      [69, ["validate", "sync", "revoke"]],
      [55, ["touch", "validate", "sync", "revoke"]],
      [47, ["create", "touch", "validate", "sync", "revoke"]],
      [39, CLASSES],
    ]);
  });

  it("admits a revocation as soon as the number of calls is below the limit", () => {
    const overload = make();
    hold(overload, 100);

    release(overload, 1);

    expect(refusal(overload, "revoke")).toBeUndefined();
  });

  it("stops shedding once all calls have finished, even if some were rejected meanwhile", () => {
    const overload = make({ callsPerCallerMax: 34 });
    hold(overload, 100);
    for (const kind of CLASSES) refusal(overload, kind);

    release(overload, 100);

    expect(overload.shedding).toEqual([]);
    expect(admitted(overload)).toEqual(CLASSES);
  });
});

describe("calls in flight", () => {
  it("are counted from admission until they finish, and rejected calls are not counted", () => {
    const overload = make({ callsInFlightMax: 4 });
    hold(overload, 4);

    expect(refusal(overload, "revoke")).toBeDefined();
    expect(overload.inFlight).toBe(4);
    release(overload, 3);
    expect(overload.inFlight).toBe(1);
  });

  it("delay idle() until the last one has finished, and idle() resolves at once if there are none", async () => {
    const overload = make();
    const told: string[] = [];
    hold(overload, 2);
    const idle = overload.idle().then(() => told.push("idle"));

    release(overload, 1);
    await new Promise((resolve) => setImmediate(resolve));
    expect(told).toEqual([]);
    release(overload, 1);
    await idle;
    await overload.idle();
    expect(told).toEqual(["idle"]);
  });
});

describe("an authority instance whose event loop is delayed", () => {
  it.each([
    [499, CLASSES],
    [500, ["create", "touch", "validate", "sync", "revoke"]],
    [600, ["touch", "validate", "sync", "revoke"]],
    [700, ["validate", "sync", "revoke"]],
    [850, ["sync", "revoke"]],
    [60_000, ["sync", "revoke"]],
  ])("admits, at a delay of %i ms and a limit of 1000 ms, only %j", (delayMs, expected) => {
    expect(admitted(make({}, { delayMs }))).toEqual(expected);
  });

  it("sheds nothing if the limit is 0", () => {
    expect(admitted(make({ eventLoopDelayMaxMs: 0 }, { delayMs: 60_000 }))).toEqual(CLASSES);
  });
});

describe("a caller with too many calls in flight", () => {
  it("is rejected at its own limit without affecting other callers", () => {
    const overload = make({ callsPerCallerMax: 3 });
    hold(overload, 2, "greedy");
    expect(refusal(overload, "validate", "greedy")).toBeUndefined();
    hold(overload, 1, "greedy");

    const told = refusal(overload, "validate", "greedy");

    expect(told).toMatchObject({
      reason: "RATE_LIMITED",
      message: expect.stringContaining("their total weight has reached 3,") as string,
      details: { metadata: { limit: "calls_per_caller_max", bound: "3" } },
    });
    expect(told?.details.retryAfterMs).toBeGreaterThan(0);
    expect(refusal(overload, "validate", "modest")).toBeUndefined();
    expect(overload.counters.callerBusy).toBe(1);
  });

  it("may still send Syncs up to twice its limit, and revocations up to three times its limit", () => {
    const overload = make({ callsPerCallerMax: 3 });
    for (const [calls, expected] of [
      [2, CLASSES],
      [3, ["sync", "revoke"]],
      [5, ["sync", "revoke"]],
      [6, ["revoke"]],
      [8, ["revoke"]],
      [9, []],
    ] as const) {
      hold(overload, calls, "greedy");
      expect(CLASSES.filter((kind) => refusal(overload, kind, "greedy") === undefined)).toEqual(
        expected,
      );
      release(overload, calls, "greedy");
    }
  });

  it("cannot cause other callers' validations or revocations to be shed with any flood, S-39", () => {
    const { callsInFlightMax, callsPerCallerMax, eventLoopDelayMaxMs } = resolveLimits(
      {},
      { hasCallers: true },
    );
    for (const kind of CLASSES) {
      const overload = make({ callsInFlightMax, callsPerCallerMax, eventLoopDelayMaxMs });
      for (let call = 0; call < 10 * callsPerCallerMax; call += 1) {
        try {
          overload.enter(PATHS[kind], "greedy", 1);
        } catch (error) {
          if (!(error instanceof RpcError)) throw error;
        }
      }
      expect(refusal(overload, "validate", "modest"), kind).toBeUndefined();
      expect(refusal(overload, "revoke", "modest"), kind).toBeUndefined();
    }
  });

  it("is admitted again when one of its calls finishes", () => {
    const overload = make({ callsPerCallerMax: 3 });
    hold(overload, 3, "greedy");

    release(overload, 1, "greedy");

    expect(refusal(overload, "list", "greedy")).toBeUndefined();
  });
});

describe("calls of different weight", () => {
  it("count towards the limits by their weight until they finish", () => {
    const overload = make({ callsPerCallerMax: 30 });

    overload.enter(PATHS.validate, "greedy", 30);
    expect(refusal(overload, "validate", "greedy")?.reason).toBe("RATE_LIMITED");
    overload.enter(PATHS.validate, "other", 30);
    expect(admitted(overload)).toEqual(["touch", "validate", "sync", "revoke"]);
    overload.leave("greedy", 30);
    overload.leave("other", 30);

    expect(admitted(overload)).toEqual(CLASSES);
    expect(refusal(overload, "validate", "greedy")).toBeUndefined();
    expect(overload.loadRatios.get("weight")).toBe(0);
  });

  it("are admitted regardless of weight if no other call is in flight", () => {
    const overload = make({ callsPerCallerMax: 10 });

    overload.enter(PATHS.validate, "greedy", 256);

    expect(overload.inFlight).toBe(1);
  });

  it("never cause a Sync or a revocation of any caller to be rejected", () => {
    const overload = make({ callsPerCallerMax: 10 });
    overload.enter(PATHS.validate, "greedy", 9);
    overload.enter(PATHS.validate, "greedy", 256);

    for (const caller of ["greedy", "modest"]) {
      expect(refusal(overload, "sync", caller)).toBeUndefined();
      expect(refusal(overload, "revoke", caller)).toBeUndefined();
    }
    expect(refusal(overload, "validate", "modest")?.reason).toBe("OVERLOADED");
  });
});

describe("an authority instance whose store is slow", () => {
  it.each([
    [499, CLASSES],
    [500, ["create", "touch", "validate", "sync", "revoke"]],
    [850, ["sync", "revoke"]],
    [60_000, ["sync", "revoke"]],
  ])(
    "admits, at a store latency of %i ms and a limit of 1000 ms, only %j",
    (storeWaitMs, expected) => {
      expect(admitted(make({}, { storeWaitMs }))).toEqual(expected);
    },
  );
});

describe("the measured delay of the event loop", () => {
  /** A clock that lets the test choose how late each timer fires. */
  class LateClock implements Clock {
    #nowMs = 0;
    #due: { readonly atMs: number; readonly run: () => void } | undefined;

    monotonicMs(): number {
      return this.#nowMs;
    }

    wallMs(): number {
      return this.#nowMs;
    }

    setTimer(delayMs: number, run: () => void): { cancel: () => void } {
      this.#due = { atMs: this.#nowMs + delayMs, run };
      return { cancel: () => (this.#due = undefined) };
    }

    /** Fires the next timers in sequence, each late by the given number of milliseconds. */
    run(...latenessMs: readonly number[]): void {
      for (const lateMs of latenessMs) {
        if (this.#due === undefined) return;
        this.#nowMs = this.#due.atMs + lateMs;
        this.#due.run();
      }
    }
  }

  function start(): { clock: LateClock; delay: EventLoopDelay; samples: () => number } {
    const clock = new LateClock();
    let samples = 0;
    const delay = new EventLoopDelay(clock, () => (samples += 1));
    delay.start();
    return { clock, delay, samples: () => samples };
  }

  it("is the smallest delay among the last five timers", () => {
    const { clock, delay } = start();

    clock.run(900, 800, 700, 900);
    expect(delay.sustainedMs).toBe(0);
    clock.run(900);
    expect(delay.sustainedMs).toBe(700);
    clock.run(900, 900, 900);
    expect(delay.sustainedMs).toBe(900);
  });

  it("ignores a single pause, however long", () => {
    const { clock, delay } = start();

    clock.run(0, 0, 0, 0, 60_000);

    expect(delay.sustainedMs).toBe(0);
  });

  it("drops as soon as one timer fires on time", () => {
    const { clock, delay } = start();
    clock.run(900, 900, 900, 900, 900);

    clock.run(1);

    expect(delay.sustainedMs).toBe(1);
  });

  it("is sampled until stop() is called", () => {
    const { clock, delay, samples } = start();
    clock.run(0, 0);

    delay.stop();
    clock.run(0, 0);

    expect(samples()).toBe(2);
  });
});
