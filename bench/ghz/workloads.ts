import { randomBytes, randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";

import { DEFAULT_POLICY } from "#server/session/policy.js";

import { type SeededSession, SESSION_DATA } from "../runner/seed.js";
import type { Counts } from "./outcomes.js";

export const BATCH_ITEMS = 64;

/** The data and the expected effect of the file with the same name in `configs/`. */
interface Workload {
  /** The subjects that are seeded by default. */
  readonly subjects: number;
  /** @default 1 */
  readonly sessionsEach?: number;
  /** The requests, as protobuf's JSON. ghz sends them in turn. */
  readonly requests: (tenantId: string, sessions: readonly SeededSession[]) => object[];
  /** The rise of the authority's counters for each call. */
  readonly effect: Counts;
  /** @default "OK" */
  readonly status?: string;
  readonly isSingleUse?: boolean;
  /** True if the load is meant to exceed the capacity, so that calls may fail. */
  readonly isOverload?: boolean;
}

function validations(tenantId: string, sessions: readonly SeededSession[]): object[] {
  return sessions.map(({ token }) => ({ tenantId, token }));
}

/** Splits items into full batches. The last batch is padded with the first items. */
export function inBatches<Item>(items: readonly Item[]): Item[][] {
  return Array.from({ length: Math.ceil(items.length / BATCH_ITEMS) }, (_batch, batch) =>
    Array.from(
      { length: BATCH_ITEMS },
      (_item, at) => items[(batch * BATCH_ITEMS + at) % items.length] as Item,
    ),
  );
}

function mutation(fields: object): Workload {
  return {
    subjects: 10_000,
    requests: (tenantId, sessions) =>
      sessions.map(({ token }) => ({ tenantId, token, requestId: randomUUID(), ...fields })),
    effect: { events: 1 },
    isSingleUse: true,
  };
}

const HOT: Workload = { subjects: 1_000, requests: validations, effect: { VALID: 1 } };

const WORKLOADS: Readonly<Record<string, Workload>> = {
  "validate-hot": HOT,
  "validate-uniform": { ...HOT, subjects: 100_000 },
  stepped: { ...HOT, isOverload: true },
  batch: {
    subjects: 1_024,
    requests: (tenantId, sessions) =>
      inBatches(validations(tenantId, sessions)).map((items) => ({ items })),
    effect: { VALID: BATCH_ITEMS },
  },
  create: {
    subjects: 1_000,
    // Each subject is at its limit, so each creation evicts.
    sessionsEach: DEFAULT_POLICY.maxSessionsPerSubject,
    requests: (tenantId, sessions) =>
      sessions.map(({ subject }) => ({
        ...SESSION_DATA,
        tenantId,
        subject,
        requestId: "{{.UUID}}",
        retrySecret: randomBytes(32).toString("base64"),
      })),
    effect: { created: 1, events: 1 },
  },
  rotate: mutation({ trigger: "ROTATION_TRIGGER_PERIODIC" }),
  revoke: mutation({ reason: "REVOCATION_REASON_USER_LOGOUT" }),
  watch: {
    subjects: 0,
    requests: (tenantId) => [{ tenantIds: [tenantId], clientName: "ghz", instanceId: "ghz" }],
    effect: { watchers: 1 },
    // A stream that stays open ends by ghz's timeout.
    status: "DeadlineExceeded",
  },
};

export const WORKLOAD_NAMES = [...Object.keys(WORKLOADS), "mixed"];

/** The part of a workload that one ghz process sends. */
export interface WorkloadPart extends Workload {
  readonly name: string;
  readonly config: { readonly total?: number };
}

/** Lists the parts of a load. A ghz process calls one method, so `mixed` has several. */
export function partsOf(load: string): WorkloadPart[] {
  const overrides = load === "mixed" ? readConfig(load) : { [load]: {} };
  return Object.entries(overrides).map(([name, override]: [string, object]) => {
    const workload = WORKLOADS[name];
    if (workload === undefined)
      throw new Error(`Unknown workload "${name}". Valid workloads: ${WORKLOAD_NAMES.join(", ")}`);
    return { ...workload, name, config: { ...readConfig(name), ...override } };
  });
}

function readConfig(name: string): object {
  return JSON.parse(
    readFileSync(new URL(`configs/${name}.json`, import.meta.url), "utf8"),
  ) as object;
}
