import { createHash, randomBytes } from "node:crypto";

import { systemClock } from "#server/base/clock.js";
import { subjectPartition } from "#server/session/partition.js";
import { DEFAULT_POLICY } from "#server/session/policy.js";
import { mintSessionId } from "#server/session/token.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import type { Store } from "#server/store/store.js";
import { Redis } from "ioredis";

import { startRedis } from "../../../test/kit/redis/start-redis.js";

/*
 * Measures the time that Redis spends in the scripts of one call of the store, by its own
 * slow log: the sum, and the longest script, behind which every other call waits. Of each the
 * least of some rounds counts, because other work on the machine only adds to it. The weights
 * of calls and the sizes of their steps come from here.
 */

const TENANT = "cost";
const SUBJECT = "subject";
const SESSIONS = 1_000;
const ROUNDS = 15;
const FACTS_BYTES = [200, 8_192] as const;

/** A call of the store, with the number of items that it is about. */
interface Measured {
  readonly name: string;
  readonly items: number;
  readonly call: (store: Store) => Promise<unknown>;
}

interface Made {
  readonly sessionId: string;
  readonly tokenDigest: string;
}

async function main(): Promise<void> {
  const server = await startRedis({ config: { "slowlog-max-len": "4096" } });
  const admin = new Redis(server.url);
  try {
    for (const bytes of FACTS_BYTES) {
      const store = createRedisStore({
        url: server.url,
        namespace: `${String(bytes)}:`,
        clock: systemClock,
        maxStalenessMs: 3_000,
        logRetention: 10_000,
        reapIntervalMs: 0,
        pubSub: false,
        commandTimeoutMs: 10_000,
        dangerousRedis: true,
      });
      await store.start();
      const sessions = await createSessions(store, bytes);
      print(
        `sessions of ${String(bytes)} bytes         scripts    total µs  µs per item   longest`,
      );
      for (const measured of measurements(sessions)) {
        print(await measure(admin, store, measured));
      }
      await store.close();
    }
  } finally {
    admin.disconnect();
    await server.close();
  }
}

function measurements(sessions: readonly Made[]): readonly Measured[] {
  const partition = subjectPartition(TENANT, SUBJECT);
  const commands = sessions.map((session) => ({
    ...session,
    tenantId: TENANT,
    touch: false,
    audienceClientIds: [],
    binding: undefined,
    requirements: undefined,
    minRevision: undefined,
  }));
  const uses = sessions.map((session) => ({ ...session, tenantId: TENANT, idleForMs: 1 }));
  return [
    { name: "validate", items: 1, call: (store) => store.sessions.validate(need(commands[0])) },
    ...[16, 64, 256].map((items) => ({
      name: "validate, a batch",
      items,
      call: async (store: Store) =>
        await Promise.all(
          commands.slice(0, items).map((command) => store.sessions.validate(command)),
        ),
    })),
    ...[16, 1_000].map((items) => ({
      name: "touch",
      items,
      call: async (store: Store) => await store.sessions.touch(partition, uses.slice(0, items)),
    })),
    ...[50, 500].map((items) => ({
      name: "list",
      items,
      call: async (store: Store) =>
        await store.sessions.list({
          tenantId: TENANT,
          subject: SUBJECT,
          limit: items,
          after: undefined,
        }),
    })),
    {
      name: "audit, a stretch",
      items: 100,
      call: (store) =>
        store.audit.read({ partition, stream: "audit", before: undefined, limit: 100 }),
    },
    {
      name: "revoke",
      items: 1,
      call: async (store) =>
        await store.sessions.revoke({
          sessionId: need(sessions.at(-1)).sessionId,
          presentedDigest: undefined,
          cause: { reason: "admin", initiatingEntity: "admin", reasonAdmin: "", reasonUser: "" },
          request: undefined,
          eventId: "revoke",
        }),
    },
    { name: "pull", items: 1, call: (store) => store.log.pull(partition, undefined, 1) },
  ];
}

async function measure(admin: Redis, store: Store, { name, items, call }: Measured) {
  const sums: number[] = [];
  const longest: number[] = [];
  let scripts = 0;
  for (let round = 0; round < ROUNDS; round += 1) {
    await admin.config("SET", "slowlog-log-slower-than", "0");
    await admin.slowlog("RESET");
    await call(store);
    const entries = (await admin.slowlog("GET", -1)) as readonly (readonly unknown[])[];
    const times = entries.flatMap(([, , us, words]) =>
      Array.isArray(words) && /^eval(?:sha)?$/i.test(String(words[0])) ? [Number(us)] : [],
    );
    scripts = times.length;
    sums.push(times.reduce((sum, us) => sum + us, 0));
    longest.push(Math.max(...times));
  }
  const sum = least(sums);
  return [
    `${name}, ${String(items)}`.padEnd(32),
    String(scripts).padStart(5),
    String(sum).padStart(11),
    (sum / items).toFixed(1).padStart(12),
    String(least(longest)).padStart(9),
  ].join(" ");
}

async function createSessions(store: Store, bytes: number): Promise<readonly Made[]> {
  const partition = subjectPartition(TENANT, SUBJECT);
  const made: Made[] = [];
  for (let index = 0; index < SESSIONS; index += 1) {
    const session = {
      sessionId: mintSessionId(partition),
      tokenDigest: createHash("sha256").update(randomBytes(16)).digest("hex"),
    };
    await store.sessions.create({
      ...session,
      tenantId: TENANT,
      subject: SUBJECT,
      clientId: "web",
      device: { id: "laptop", ipAddress: "192.0.2.7", userAgent: "Firefox" },
      authentication: { aal: 0, amr: [], authenticationAgeMs: undefined },
      data: randomBytes(bytes),
      nonce: "",
      recoveryDigest: undefined,
      request: undefined,
      eventId: session.sessionId,
      audit: { method: "CreateSession", caller: "bench" },
      policy: { ...DEFAULT_POLICY, maxSessionsPerSubject: 0 },
    });
    made.push(session);
  }
  return made;
}

function need<Value>(value: Value | undefined): Value {
  if (value === undefined) throw new Error("Cannot measure: no session was created");
  return value;
}

function least(values: readonly number[]): number {
  return Math.min(...values);
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

await main();
