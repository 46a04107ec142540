import * as fc from "fast-check";

import type { ClientOptions } from "./caching-client.ts";
import { KEY_BOUND_MS, PARTITIONS, TENANTS } from "./constants.ts";

/** A call from one of the two clients to one of the two authority instances. */
export interface Call {
  readonly client: number;
  readonly instance: number;
  readonly requestDelayMs: number;
  readonly responseDelayMs: number;
  readonly isLost: boolean;
}

/** One step of a schedule. `selector` picks one of the existing sessions. */
export type Step =
  | { readonly kind: "tick"; readonly ms: number }
  | { readonly kind: "suspend"; readonly client: number; readonly ms: number }
  | { readonly kind: "step-wall"; readonly client: number; readonly ms: number }
  | { readonly kind: "create"; readonly selector: number }
  | {
      readonly kind: "rotate";
      readonly selector: number;
      readonly instance: number;
      readonly trigger: "periodic" | "login";
    }
  | { readonly kind: "remove-key"; readonly waitMs: number }
  | ({
      readonly kind: "validate";
      readonly selector: number;
      /** Picks tokens of the session, counted from the newest. */
      readonly tokens: readonly number[];
    } & Call)
  | ({ readonly kind: "revoke"; readonly selector: number } & Call)
  | ({ readonly kind: "change"; readonly selector: number; readonly isQuiet: boolean } & Call)
  | ({
      readonly kind: "change-subject";
      readonly selector: number;
      /** The time between the subject's first event and the updates of its sessions. */
      readonly gapMs: number;
    } & Call)
  | { readonly kind: "sign"; readonly selector: number; readonly instance: number }
  | { readonly kind: "replay"; readonly client: number; readonly copies: readonly number[] }
  | ({
      readonly kind: "revoke-subject";
      readonly selector: number;
      readonly isExcepted: boolean;
    } & Call)
  | {
      readonly kind: "revoke-tenant";
      readonly instance: number;
      readonly partition: number;
      /** Undefined means every tenant. */
      readonly tenantId: string | undefined;
      /** Revokes only the tenant's sessions that are older than this. Undefined means any age. */
      readonly agoMs: number | undefined;
    }
  | ({
      readonly kind: "sync";
      /** The partition whose log reads fail during the Sync. */
      readonly unreadable: number | undefined;
      readonly isTruncated: boolean;
      /** Picks the signed sessions that arrive right after the response. */
      readonly copies: readonly number[];
    } & Call)
  | ({ readonly kind: "open" } & Call)
  | {
      readonly kind: "push";
      readonly instance: number;
      readonly responseDelayMs: number;
      /** If true, the events arrive in a message type that the clients do not know and ignore. */
      readonly isUnknown: boolean;
    }
  | { readonly kind: "cut"; readonly client: number }
  | ({
      readonly kind: "restart-client";
      /** Picks the signed sessions that arrive right after the first Sync's response. */
      readonly copies: readonly number[];
    } & Call)
  | { readonly kind: "restart"; readonly instance: number }
  | {
      readonly kind: "fail-over";
      readonly partition: number;
      /** The number of latest writes that the new primary lacks. */
      readonly lost: number;
      /** The instance that switches to the new primary `strandedMs` later than the other. */
      readonly instance: number;
      readonly strandedMs: number;
      /** If true, both instances restart first, so neither can replay the lost events. */
      readonly restartsInstances: boolean;
    };

const selector = fc.nat({ max: 15 });
const zeroOrOne = fc.nat({ max: 1 });
const partition = fc.constantFrom(...PARTITIONS);

/** Mostly short, but sometimes longer than the staleness bound. */
const delayMs = fc.oneof(
  { weight: 6, arbitrary: fc.integer({ min: 0, max: 50 }) },
  { weight: 3, arbitrary: fc.integer({ min: 50, max: 1_500 }) },
  { weight: 1, arbitrary: fc.integer({ min: 1_500, max: 6_000 }) },
);

const tokens = fc.array(fc.oneof(zeroOrOne, selector), { minLength: 1, maxLength: 2 });
const copies = fc.array(fc.nat({ max: 63 }), { minLength: 1, maxLength: 4 });
const trigger = fc.constantFrom("periodic", "periodic", "login");

const rarely = fc.oneof({ weight: 9, arbitrary: fc.constant(false) }, fc.constant(true));

const call: { [K in keyof Call]: fc.Arbitrary<Call[K]> } = {
  client: zeroOrOne,
  instance: zeroOrOne,
  requestDelayMs: delayMs,
  responseDelayMs: delayMs,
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

export const SCHEDULE = fc.array(
  fc.oneof(
    { weight: 19, arbitrary: step("tick", { ms: fc.integer({ min: 1, max: 900 }) }) },
    {
      weight: 1,
      arbitrary: step("suspend", { client: zeroOrOne, ms: fc.integer({ min: 100, max: 8_000 }) }),
    },
    {
      weight: 1,
      arbitrary: step("step-wall", {
        client: zeroOrOne,
        ms: fc.integer({ min: -9_000, max: 9_000 }),
      }),
    },
    { weight: 3, arbitrary: step("create", { selector }) },
    { weight: 14, arbitrary: step("validate", { selector, tokens, ...call }) },
    { weight: 3, arbitrary: step("rotate", { selector, instance: zeroOrOne, trigger }) },
    {
      weight: 1,
      arbitrary: step("remove-key", { waitMs: fc.constantFrom(0, KEY_BOUND_MS - 1_000) }),
    },
    { weight: 4, arbitrary: step("revoke", { selector, ...call }) },
    { weight: 5, arbitrary: step("change", { selector, isQuiet: fc.boolean(), ...call }) },
    { weight: 2, arbitrary: step("change-subject", { selector, gapMs: delayMs, ...call }) },
    { weight: 5, arbitrary: step("sign", { selector, instance: zeroOrOne }) },
    { weight: 5, arbitrary: step("replay", { client: zeroOrOne, copies }) },
    {
      weight: 2,
      arbitrary: step("revoke-subject", { selector, isExcepted: fc.boolean(), ...call }),
    },
    {
      weight: 1,
      arbitrary: step("revoke-tenant", {
        instance: zeroOrOne,
        partition,
        tenantId: fc.constantFrom(...TENANTS, ...TENANTS, undefined),
        agoMs: sometimes(fc.integer({ min: 0, max: 4_000 })),
      }),
    },
    {
      weight: 15,
      arbitrary: step("sync", {
        unreadable: fc.option(partition, { nil: undefined, freq: 5 }),
        isTruncated: fc.boolean(),
        copies: fc.oneof(fc.constant([]), { weight: 2, arbitrary: copies }),
        ...call,
      }),
    },
    { weight: 3, arbitrary: step("open", call) },
    {
      weight: 8,
      arbitrary: step("push", { instance: zeroOrOne, responseDelayMs: delayMs, isUnknown: rarely }),
    },
    { weight: 1, arbitrary: step("cut", { client: zeroOrOne }) },
    { weight: 2, arbitrary: step("restart-client", { copies, ...call }) },
    { weight: 1, arbitrary: step("restart", { instance: zeroOrOne }) },
    {
      weight: 5,
      arbitrary: step("fail-over", {
        partition,
        lost: fc.nat({ max: 6 }),
        instance: zeroOrOne,
        strandedMs: fc.integer({ min: 0, max: 8_000 }),
        restartsInstances: fc.nat({ max: 3 }).map((number) => number === 0),
      }),
    },
  ),
  { minLength: 15, maxLength: 65, size: "max" },
);

export const SIMULATION_OPTIONS = fc.record({
  first: client([["acme"]]),
  second: client([["acme"], ["acme"], ["globex"], ["acme", "globex"]]),
  logRetention: fc.constantFrom(2, 1_000),
  skew: fc.record({ partition, aheadMs: fc.constantFrom(0, 0, 0, 40, 1_500, 30_000) }),
});

function client(tenants: readonly (readonly string[])[]): fc.Arbitrary<ClientOptions> {
  return fc.record({
    isTiny: fc.oneof({ weight: 2, arbitrary: fc.constant(false) }, fc.constant(true)),
    clockFault: fc.constantFrom("suspend" as const, "step" as const),
    tenants: fc.constantFrom(...tenants),
    ridesOutage: fc.boolean(),
  });
}
