import type { Clock } from "#server/base/clock.ts";
import { type SheddingClass, SHEDDING_CLASS_OF } from "#server/calls/method-table.ts";
import { RpcError } from "#server/calls/status.ts";
import { resolveLimits } from "#server/configuration/limits.ts";
import { EventLoopDelay } from "#server/overload/shedding/event-loop-delay.ts";
import { LoadShedder, type SheddingLimits } from "#server/overload/shedding/load-shedder.ts";
import { SHEDDING_CLASSES } from "#server/overload/shedding/shedding-order.ts";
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

function createShedder(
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
  shedder: LoadShedder,
  kind: SheddingClass,
  caller = "probe",
): RpcError | undefined {
  try {
    shedder.enter(PATHS[kind], caller, 1);
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return error;
  }
  shedder.leave(caller, 1);
  return undefined;
}

function admitted(shedder: LoadShedder): readonly SheddingClass[] {
  return CLASSES.filter((kind) => refusal(shedder, kind) === undefined);
}

/** Adds `calls` calls in flight. They are revocations, because those are shed last. */
function hold(shedder: LoadShedder, calls: number, caller = "holder"): void {
  for (let call = 0; call < calls; call += 1) shedder.enter(PATHS.revoke, caller, 1);
}

function release(shedder: LoadShedder, calls: number, caller = "holder"): void {
  for (let call = 0; call < calls; call += 1) shedder.leave(caller, 1);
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
    const shedder = createShedder();

    hold(shedder, calls);

    expect(admitted(shedder)).toEqual(expected);
  });

  it("rejects with OVERLOADED, the class that was shed and a retry delay", () => {
    const shedder = createShedder();
    hold(shedder, 100);

    const rejection = refusal(shedder, "validate");

    expect(rejection).toMatchObject({
      reason: "OVERLOADED",
      details: { metadata: { shed: "validate" } },
    });
    expect(rejection?.details.retryAfterMs).toBeGreaterThanOrEqual(250);
    expect(rejection?.details.retryAfterMs).toBeLessThan(750);
    expect(shedder.counters.shed.get(PATHS.validate.slice(1))).toBe(1);
    expect(shedder.counters.shed.get(PATHS.revoke.slice(1))).toBe(0);
  });

  const { listExpiries, ...logMethods } = RevocationServiceService;

  it.each(Object.values(logMethods))("refuses $path as a Sync", ({ path }) => {
    expect(createShedder().shed(path).details.metadata).toEqual({ shed: "sync" });
  });

  it("refuses a poll for expiries as a list, because no lease depends on it", () => {
    expect(createShedder().shed(listExpiries.path).details.metadata).toEqual({ shed: "list" });
  });

  it("readmits classes in reverse order, each only well below the load at which it was shed", () => {
    const shedder = createShedder();
    hold(shedder, 95);
    const steps: [number, readonly SheddingClass[]][] = [];

    for (let calls = 95; calls >= 0; calls -= 1) {
      const now = admitted(shedder);
      if (now.length !== steps.at(-1)?.[1].length) steps.push([calls, now]);
      if (calls > 0) release(shedder, 1);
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
    const shedder = createShedder();
    hold(shedder, 100);

    release(shedder, 1);

    expect(refusal(shedder, "revoke")).toBeUndefined();
  });

  it("stops shedding once all calls have finished, even if some were rejected meanwhile", () => {
    const shedder = createShedder({ callsPerCallerMax: 34 });
    hold(shedder, 100);
    for (const kind of CLASSES) refusal(shedder, kind);

    release(shedder, 100);

    expect(shedder.shedding).toEqual([]);
    expect(admitted(shedder)).toEqual(CLASSES);
  });
});

describe("calls in flight", () => {
  it("are counted from admission until they finish, and rejected calls are not counted", () => {
    const shedder = createShedder({ callsInFlightMax: 4 });
    hold(shedder, 4);

    expect(refusal(shedder, "revoke")).toBeDefined();
    expect(shedder.inFlight).toBe(4);
    release(shedder, 3);
    expect(shedder.inFlight).toBe(1);
  });

  it("delay idle() until the last one has finished, and idle() resolves at once if there are none", async () => {
    const shedder = createShedder();
    const events: string[] = [];
    hold(shedder, 2);
    const idle = shedder.idle().then(() => events.push("idle"));

    release(shedder, 1);
    await new Promise((resolve) => setImmediate(resolve));
    expect(events).toEqual([]);
    release(shedder, 1);
    await idle;
    await shedder.idle();
    expect(events).toEqual(["idle"]);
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
    expect(admitted(createShedder({}, { delayMs }))).toEqual(expected);
  });

  it("sheds nothing if the limit is 0", () => {
    expect(admitted(createShedder({ eventLoopDelayMaxMs: 0 }, { delayMs: 60_000 }))).toEqual(
      CLASSES,
    );
  });
});

describe("a caller with too many calls in flight", () => {
  it("is rejected at its own limit without affecting other callers", () => {
    const shedder = createShedder({ callsPerCallerMax: 3 });
    hold(shedder, 2, "greedy");
    expect(refusal(shedder, "validate", "greedy")).toBeUndefined();
    hold(shedder, 1, "greedy");

    const rejection = refusal(shedder, "validate", "greedy");

    expect(rejection).toMatchObject({
      reason: "RATE_LIMITED",
      message: expect.stringContaining("their total weight has reached 3,") as string,
      details: { metadata: { limit: "calls_per_caller_max", bound: "3" } },
    });
    expect(rejection?.details.retryAfterMs).toBeGreaterThan(0);
    expect(refusal(shedder, "validate", "modest")).toBeUndefined();
    expect(shedder.counters.callerBusy).toBe(1);
  });

  it("may still send Syncs up to twice its limit, and revocations up to three times its limit", () => {
    const shedder = createShedder({ callsPerCallerMax: 3 });
    for (const [calls, expected] of [
      [2, CLASSES],
      [3, ["sync", "revoke"]],
      [5, ["sync", "revoke"]],
      [6, ["revoke"]],
      [8, ["revoke"]],
      [9, []],
    ] as const) {
      hold(shedder, calls, "greedy");
      expect(CLASSES.filter((kind) => refusal(shedder, kind, "greedy") === undefined)).toEqual(
        expected,
      );
      release(shedder, calls, "greedy");
    }
  });

  it("cannot cause other callers' validations or revocations to be shed with any flood, S-39", () => {
    const { callsInFlightMax, callsPerCallerMax, eventLoopDelayMaxMs } = resolveLimits(
      {},
      { hasCallers: true },
    );
    for (const kind of CLASSES) {
      const shedder = createShedder({ callsInFlightMax, callsPerCallerMax, eventLoopDelayMaxMs });
      for (let call = 0; call < 10 * callsPerCallerMax; call += 1) {
        try {
          shedder.enter(PATHS[kind], "greedy", 1);
        } catch (error) {
          if (!(error instanceof RpcError)) throw error;
        }
      }
      expect(refusal(shedder, "validate", "modest"), kind).toBeUndefined();
      expect(refusal(shedder, "revoke", "modest"), kind).toBeUndefined();
    }
  });

  it("is admitted again when one of its calls finishes", () => {
    const shedder = createShedder({ callsPerCallerMax: 3 });
    hold(shedder, 3, "greedy");

    release(shedder, 1, "greedy");

    expect(refusal(shedder, "list", "greedy")).toBeUndefined();
  });
});

describe("calls of different weight", () => {
  it("count towards the limits by their weight until they finish", () => {
    const shedder = createShedder({ callsPerCallerMax: 30 });

    shedder.enter(PATHS.validate, "greedy", 30);
    expect(refusal(shedder, "validate", "greedy")?.reason).toBe("RATE_LIMITED");
    shedder.enter(PATHS.validate, "other", 30);
    expect(admitted(shedder)).toEqual(["touch", "validate", "sync", "revoke"]);
    shedder.leave("greedy", 30);
    shedder.leave("other", 30);

    expect(admitted(shedder)).toEqual(CLASSES);
    expect(refusal(shedder, "validate", "greedy")).toBeUndefined();
    expect(shedder.loadRatios.get("weight")).toBe(0);
  });

  it("are admitted regardless of weight if no other call is in flight", () => {
    const shedder = createShedder({ callsPerCallerMax: 10 });

    shedder.enter(PATHS.validate, "greedy", 256);

    expect(shedder.inFlight).toBe(1);
  });

  it("never cause a Sync or a revocation of any caller to be rejected", () => {
    const shedder = createShedder({ callsPerCallerMax: 10 });
    shedder.enter(PATHS.validate, "greedy", 9);
    shedder.enter(PATHS.validate, "greedy", 256);

    for (const caller of ["greedy", "modest"]) {
      expect(refusal(shedder, "sync", caller)).toBeUndefined();
      expect(refusal(shedder, "revoke", caller)).toBeUndefined();
    }
    expect(refusal(shedder, "validate", "modest")?.reason).toBe("OVERLOADED");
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
      expect(admitted(createShedder({}, { storeWaitMs }))).toEqual(expected);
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

it("leaves the last tenth of a caller's limit to its logins", () => {
  const shedder = createShedder({ callsPerCallerMax: 20 });
  function enterRoutine(): void {
    shedder.requireCapacity(PATHS.create, "shop", true);
    shedder.enter(PATHS.create, "shop", 1);
  }
  for (let call = 0; call < 18; call += 1) enterRoutine();

  expect(enterRoutine).toThrow(expect.objectContaining({ reason: "RATE_LIMITED" }));
  expect(refusal(shedder, "create", "shop")).toBeUndefined();
});
