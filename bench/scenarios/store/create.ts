import { randomBytes, randomUUID } from "node:crypto";

import { call } from "#server/cli/common/connection.js";
import { PARTITION_COUNT, subjectPartition } from "#server/session/partition.js";
import { CreateSessionRequest } from "@coatcheck/proto";

import { type BenchInstance, startInstance } from "../../load/instance.js";
import { interleave } from "../../runner/rounds.js";
import type { Bench, Figure, Scenario } from "../../runner/scenario.js";
import { SESSION_DATA, TENANT } from "../../runner/seed.js";
import { ratio } from "../../runner/statistics.js";

const RELEASE = "ae8e04c9";

/** The logins of each subject, in order. The default policy allows three sessions. */
const LOGINS = ["first login", "second login", "third login", "evicting login"] as const;
const CONCURRENCY = 32;
const NO_RATE_LIMITS = { creates_per_caller_max: 0, creates_per_tenant_max: 0 };

/** To fill an audit trail quickly, it has the least length and all subjects share one partition. */
const TRAILS = {
  "growing trail": { length: 20_000, partitions: PARTITION_COUNT, seeded: 0 },
  "full trail": { length: 1_000, partitions: 1, seeded: 1_000 },
};
type Trail = keyof typeof TRAILS;

const ROWS = Object.keys(TRAILS).flatMap((trail) =>
  [...LOGINS, "all logins"].map((login) => `${login}, ${trail}`),
);

export const scenario: Scenario = {
  title: "Redis CPU per create",
  question: `How much CPU time does Redis spend on a new session, compared with release ${RELEASE}?`,
  tables: [
    {
      heading: "Login and audit trail",
      rows: Object.fromEntries(ROWS.map((row) => [row, row])),
      columns: { Now: "*: now", [`At ${RELEASE}`]: "*: release", Ratio: "*: ratio" },
    },
  ],
  async run(bench) {
    const figures = [
      ...(await compare(bench, "growing trail")),
      ...(await compare(bench, "full trail")),
    ];
    return {
      figures,
      notes: [
        `Each build has its own Redis, without persistence. In each round, new subjects log in four times through gRPC, with ${CONCURRENCY} calls in flight, request ids, the default policy, the audit trail and statistics. The fourth login evicts the oldest session. The time is the user and system time of the whole Redis process, from \`INFO cpu\`.`,
      ],
    };
  },
};

async function compare(bench: Bench, trail: Trail): Promise<Figure[]> {
  const { length, partitions, seeded } = TRAILS[trail];
  const limits = { ...NO_RATE_LIMITS, audit_events: length };
  const now = await startInstance(bench, { limits });
  const release = await startInstance(bench, { limits, build: RELEASE, name: "release" });
  for (const instance of [now, release]) await logIn(instance, subjectsIn(partitions, seeded), 0);

  async function round(instance: BenchInstance): Promise<number[]> {
    const subjects = subjectsIn(partitions, bench.quick ? 50 : 200);
    const times: number[] = [];
    for (const login of LOGINS) {
      times.push(await logIn(instance, subjects, login === "evicting login" ? 1 : 0));
    }
    return [...times, times.reduce((sum, us) => sum + us) / times.length];
  }
  const rounds = await interleave(bench, 15, {
    now: async () => await round(now),
    release: async () => await round(release),
  });
  await Promise.all([now.child.kill("SIGTERM"), release.child.kill("SIGTERM")]);

  return [...LOGINS, "all logins"].flatMap((login, index) => {
    function time(side: keyof typeof rounds): Figure {
      const samples = rounds[side].map((times) => times[index] ?? NaN);
      return { name: `${login}, ${trail}: ${side}`, unit: "µs", better: "lower", samples };
    }
    const times = [time("now"), time("release")] as const;
    const figures = [...times, ratio(`${login}, ${trail}: ratio`, times)];
    if (login !== "all logins") return figures;
    const name = `Redis CPU per create with a ${trail}, relative to ${RELEASE}`;
    return [ratio(name, times, { atMost: 0.7 }), ...figures];
  });
}

function subjectsIn(partitions: number, count: number): string[] {
  const subjects: string[] = [];
  while (subjects.length < count) {
    const subject = randomUUID();
    if (subjectPartition(TENANT, subject) < partitions) subjects.push(subject);
  }
  return subjects;
}

/** Creates a session for each subject, and returns Redis's CPU time per session in µs. */
async function logIn(
  instance: BenchInstance,
  subjects: string[],
  evictions: number,
): Promise<number> {
  const { connection } = instance;
  const queue = subjects.values();
  async function work(): Promise<void> {
    for (const subject of queue) {
      const request = CreateSessionRequest.create({
        ...SESSION_DATA,
        attributes: new Map(Object.entries(SESSION_DATA.attributes)),
        tenantId: TENANT,
        subject,
        requestId: randomUUID(),
        retrySecret: randomBytes(32),
      });
      const { evicted } = await call(connection, "createSession", request);
      if (evicted.length !== evictions) {
        throw new Error(`The run is invalid: a login evicted ${evicted.length} sessions`);
      }
    }
  }
  const beforeUs = await redisCpuUs(instance);
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  return ((await redisCpuUs(instance)) - beforeUs) / subjects.length;
}

/** Redis reports its CPU time in µs, whereas `/proc` has steps of 10 ms. */
async function redisCpuUs({ redis }: BenchInstance): Promise<number> {
  const times = (await redis.admin.info("cpu")).matchAll(/^used_cpu_(?:sys|user):([\d.]+)/gm);
  return [...times].reduce((sum, [, seconds]) => sum + Number(seconds) * 1e6, 0);
}
