import fc from "fast-check";

import type { ClientOptions } from "./caching-client.js";
import { PARTITIONS, TENANTS } from "./constants.js";

/** A call of one of the two clients to one of the two replicas. Times are ms. */
export interface Call {
  readonly client: number;
  readonly replica: number;
  /** The time that the request takes, and the reply. */
  readonly thereMs: number;
  readonly backMs: number;
  /** True: the reply is lost. */
  readonly isLost: boolean;
}

/** One thing that happens. `who` picks one of the sessions there are. */
export type Step =
  | { readonly kind: "tick"; readonly ms: number }
  | { readonly kind: "suspend"; readonly client: number; readonly ms: number }
  | { readonly kind: "step-wall"; readonly client: number; readonly ms: number }
  | { readonly kind: "create"; readonly who: number }
  | ({ readonly kind: "validate"; readonly who: number } & Call)
  | ({ readonly kind: "revoke"; readonly who: number } & Call)
  | ({ readonly kind: "change"; readonly who: number; readonly isQuiet: boolean } & Call)
  | ({ readonly kind: "revoke-subject"; readonly who: number; readonly isExcepted: boolean } & Call)
  | {
      readonly kind: "revoke-tenant";
      readonly replica: number;
      readonly partition: number;
      /** Undefined: every tenant. */
      readonly tenantId: string | undefined;
      /** Only what was created that long ago, of one tenant; undefined: whatever its age. */
      readonly agoMs: number | undefined;
    }
  | ({
      readonly kind: "sync";
      /** The partition that cannot be read meanwhile. */
      readonly unreadable: number | undefined;
      /** True: there is more than one answer holds. */
      readonly isFull: boolean;
    } & Call)
  | ({ readonly kind: "open" } & Call)
  | {
      readonly kind: "push";
      readonly replica: number;
      readonly backMs: number;
      /** True: the news is in messages of a kind that the clients do not know, and pass over. */
      readonly isUnknown: boolean;
    }
  | { readonly kind: "cut"; readonly client: number }
  | { readonly kind: "restart"; readonly replica: number }
  | {
      readonly kind: "fail-over";
      readonly partition: number;
      /** The number of changes that the new primary lacks. */
      readonly lost: number;
      /** The replica that finds the new primary later than the other one, and by how much. */
      readonly replica: number;
      readonly strandedMs: number;
      /** True: both replicas have just been started, and remember nothing of what is lost. */
      readonly isForgotten: boolean;
    };

const who = fc.nat({ max: 15 });
const one = fc.nat({ max: 1 });
const partition = fc.constantFrom(...PARTITIONS);

/** Mostly short, sometimes longer than anything may be. */
const delayMs = fc.oneof(
  { weight: 6, arbitrary: fc.integer({ min: 0, max: 50 }) },
  { weight: 3, arbitrary: fc.integer({ min: 50, max: 1_500 }) },
  { weight: 1, arbitrary: fc.integer({ min: 1_500, max: 6_000 }) },
);

const rarely = fc.oneof({ weight: 9, arbitrary: fc.constant(false) }, fc.constant(true));

const call: { [K in keyof Call]: fc.Arbitrary<Call[K]> } = {
  client: one,
  replica: one,
  thereMs: delayMs,
  backMs: delayMs,
  isLost: rarely,
};

function step<K extends Step["kind"]>(
  kind: K,
  fields: Record<Exclude<keyof Extract<Step, { kind: K }>, "kind">, fc.Arbitrary<unknown>>,
): fc.Arbitrary<Step> {
  const record: fc.Arbitrary<unknown> = fc.record({ kind: fc.constant(kind), ...fields });
  return record as fc.Arbitrary<Step>;
}

function sometimes<T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> {
  return fc.option(arbitrary, { nil: undefined, freq: 2 });
}

/** The steps of one schedule. */
export const SCHEDULE = fc.array(
  fc.oneof(
    { weight: 16, arbitrary: step("tick", { ms: fc.integer({ min: 1, max: 900 }) }) },
    {
      weight: 1,
      arbitrary: step("suspend", { client: one, ms: fc.integer({ min: 100, max: 8_000 }) }),
    },
    {
      weight: 1,
      arbitrary: step("step-wall", { client: one, ms: fc.integer({ min: -9_000, max: 9_000 }) }),
    },
    { weight: 3, arbitrary: step("create", { who }) },
    { weight: 14, arbitrary: step("validate", { who, ...call }) },
    { weight: 4, arbitrary: step("revoke", { who, ...call }) },
    { weight: 3, arbitrary: step("change", { who, isQuiet: fc.boolean(), ...call }) },
    { weight: 2, arbitrary: step("revoke-subject", { who, isExcepted: fc.boolean(), ...call }) },
    {
      weight: 1,
      arbitrary: step("revoke-tenant", {
        replica: one,
        partition,
        tenantId: fc.constantFrom(...TENANTS, ...TENANTS, undefined),
        agoMs: sometimes(fc.integer({ min: 0, max: 4_000 })),
      }),
    },
    {
      weight: 12,
      arbitrary: step("sync", {
        unreadable: fc.option(partition, { nil: undefined, freq: 5 }),
        isFull: fc.boolean(),
        ...call,
      }),
    },
    { weight: 3, arbitrary: step("open", call) },
    { weight: 8, arbitrary: step("push", { replica: one, backMs: delayMs, isUnknown: rarely }) },
    { weight: 1, arbitrary: step("cut", { client: one }) },
    { weight: 1, arbitrary: step("restart", { replica: one }) },
    {
      weight: 4,
      arbitrary: step("fail-over", {
        partition,
        lost: fc.nat({ max: 6 }),
        replica: one,
        strandedMs: fc.integer({ min: 0, max: 8_000 }),
        isForgotten: fc.nat({ max: 3 }).map((number) => number === 0),
      }),
    },
  ),
  { minLength: 15, maxLength: 65, size: "max" },
);

/** The kinds of the two clients, and the number of events that the log keeps. */
export const SETTING = fc.record({
  first: client([["acme"]]),
  second: client([["acme"], ["acme"], ["globex"], ["acme", "globex"]]),
  logRetention: fc.constantFrom(2, 1_000),
});

function client(tenants: readonly (readonly string[])[]): fc.Arbitrary<ClientOptions> {
  return fc.record({
    isTiny: fc.oneof({ weight: 2, arbitrary: fc.constant(false) }, fc.constant(true)),
    lie: fc.constantFrom("suspend" as const, "step" as const),
    tenants: fc.constantFrom(...tenants),
  });
}
