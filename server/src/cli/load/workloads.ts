import { randomBytes, randomUUID } from "node:crypto";

import { STRICT_LIMIT } from "../../session/shipped-policies.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import type { Counts } from "./outcomes.ts";

/** The default tenant of test sessions. */
export const TENANT = "bench";

/** The limit for `--subjects`. All requests are in one JSON file, which ghz holds in memory. */
export const SUBJECTS_MAX = 500_000;

/** The data of each test session, in protobuf's JSON format. */
export const SESSION_DATA = {
  clientId: "web",
  device: { id: "phone" },
  attributes: { locale: "en" },
};

export interface SeededSession {
  readonly token: string;
  readonly sessionId: string;
  readonly subject: string;
}

export const BATCH_ITEMS = 64;

const SESSIONS = "coatcheck.v1.SessionService";

/** A built-in policy that has `STRICT_LIMIT`. */
const STRICT_POLICY = "web";

/** The calls that ghz sends, and their expected effect. */
interface Workload {
  /** Keys of ghz's configuration file. */
  readonly config: {
    readonly total?: number;
    readonly rps?: number;
    readonly [key: string]: unknown;
  };
  /** The subjects that are seeded by default. */
  readonly subjects: number;
  /** @default 1 */
  readonly sessionsEach?: number;
  /** The policy of the seeded sessions, if it is not the default one. */
  readonly policy?: string;
  /** The requests, as protobuf's JSON. ghz sends them in turn. */
  readonly requests: (tenantId: string, sessions: readonly SeededSession[]) => object[];
  /** The rise of the authority's counters for each call. */
  readonly effect: Counts;
  /** @default "OK" */
  readonly status?: string;
  readonly isSingleUse?: boolean;
  /** True if the load is meant to exceed the capacity, so that calls may fail in any way. */
  readonly isOverload?: boolean;
}

function validations(tenantId: string, sessions: readonly SeededSession[]): object[] {
  return sessions.map(({ token }) => ({ tenantId, token }));
}

/** Splits items into full batches. The last batch is padded with the first items. */
function inBatches<Item>(items: readonly Item[]): Item[][] {
  return Array.from({ length: Math.ceil(items.length / BATCH_ITEMS) }, (_batch, batch) =>
    Array.from(
      { length: BATCH_ITEMS },
      (_item, at) => items[(batch * BATCH_ITEMS + at) % items.length] as Item,
    ),
  );
}

function mutation(method: string, fields: object): Workload {
  return {
    config: { call: `${SESSIONS}.${method}` },
    subjects: 10_000,
    requests: (tenantId, sessions) =>
      sessions.map(({ token }) => ({ tenantId, token, requestId: randomUUID(), ...fields })),
    effect: { events: 1 },
    isSingleUse: true,
  };
}

const HOT: Workload = {
  config: { call: `${SESSIONS}.ValidateSession`, duration: "10s" },
  subjects: 1_000,
  requests: validations,
  effect: { VALID: 1 },
};

const WORKLOADS: Readonly<Record<string, Workload>> = {
  "validate-hot": HOT,
  "validate-uniform": { ...HOT, config: { ...HOT.config, duration: "30s" }, subjects: 100_000 },
  stepped: {
    ...HOT,
    config: {
      ...HOT.config,
      duration: "30s",
      timeout: "1s",
      "load-schedule": "step",
      "load-start": 1000,
      "load-step": 1000,
      "load-step-duration": "3s",
      async: true,
    },
    isOverload: true,
  },
  batch: {
    config: { call: `${SESSIONS}.BatchValidateSessions`, concurrency: 16, duration: "10s" },
    subjects: 1_024,
    requests: (tenantId, sessions) =>
      inBatches(validations(tenantId, sessions)).map((items) => ({ items })),
    effect: { VALID: BATCH_ITEMS },
  },
  create: {
    config: { call: `${SESSIONS}.CreateSession`, duration: "10s", "disable-template-data": false },
    subjects: 1_000,
    // Each subject is at its limit, so each creation evicts.
    sessionsEach: STRICT_LIMIT.maxSessionsPerSubject,
    policy: STRICT_POLICY,
    requests: (tenantId, sessions) =>
      sessions.map(({ subject }) => ({
        ...SESSION_DATA,
        policy: STRICT_POLICY,
        tenantId,
        subject,
        requestId: "{{.UUID}}",
        retrySecret: randomBytes(32).toString("base64"),
      })),
    effect: { created: 1, events: 1 },
  },
  rotate: mutation("RotateSession", { trigger: "ROTATION_TRIGGER_PERIODIC" }),
  revoke: mutation("RevokeSession", { reason: "REVOCATION_REASON_USER_LOGOUT" }),
  watch: {
    config: {
      call: "coatcheck.v1.RevocationService.WatchRevocations",
      concurrency: 1000,
      connections: 20,
      rps: 200,
      total: 1000,
      timeout: "10s",
    },
    subjects: 0,
    requests: (tenantId) => [{ tenantIds: [tenantId], clientName: "ghz", instanceId: "ghz" }],
    effect: { watchers: 1 },
    // A stream that stays open ends by ghz's timeout.
    status: "DeadlineExceeded",
  },
};

export const WORKLOAD_NAMES = [...Object.keys(WORKLOADS), "mixed"];

/** The parts of `mixed`, and their changes to the configuration. */
const MIXED = {
  "validate-hot": { rps: 2000 },
  create: { rps: 50 },
  rotate: { rps: 25, total: 250 },
  revoke: { rps: 25, total: 250 },
  watch: { concurrency: 20, total: 20 },
};

const COMMON_CONFIG = {
  concurrency: 50,
  connections: 4,
  "duration-stop": "wait",
  "disable-template-functions": true,
  "disable-template-data": true,
};

/** The calls of one method in a workload. */
export interface WorkloadPart extends Workload {
  readonly name: string;
  readonly config: Workload["config"] & typeof COMMON_CONFIG;
}

/** Lists the parts of a load. A ghz process calls one method, so `mixed` has several. */
export function partsOf(load: string): WorkloadPart[] {
  const overrides = load === "mixed" ? MIXED : { [load]: {} };
  return Object.entries(overrides).map(([name, override]: [string, object]) => {
    const workload = WORKLOAD_NAMES.includes(name) ? WORKLOADS[name] : undefined;
    if (workload === undefined) {
      throw new CommandError(
        EXIT.usage,
        `Unknown workload "${name}". Valid workloads: ${WORKLOAD_NAMES.join(", ")}`,
      );
    }
    return { ...workload, name, config: { ...COMMON_CONFIG, ...workload.config, ...override } };
  });
}
