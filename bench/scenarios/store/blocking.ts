import assert from "node:assert/strict";

import { subjectPartition } from "#server/session/partition.ts";
import type { Store } from "#server/store/store.ts";
import type { Redis } from "ioredis";

import { revokeCommand, validateCommand } from "../../load/store-commands.ts";
import { createInStore, startStore } from "../../load/store.ts";
import type { Figure, Scenario } from "../../runner/scenario.ts";
import { TENANT } from "../../runner/seed.ts";
import { cost, count } from "../../runner/statistics.ts";

const SUBJECT = "subject";
const PARTITION = subjectPartition(TENANT, SUBJECT);
const DATA_BYTES = [200, 8_192];

type Sessions = readonly Awaited<ReturnType<typeof createInStore>>[];

interface Operation {
  readonly name: string;
  /** The numbers of items per call to measure. */
  readonly sizes: readonly number[];
  readonly call: (store: Store, sessions: Sessions) => Promise<unknown>;
}

const OPERATIONS: readonly Operation[] = [
  {
    name: "Validate",
    sizes: [1, 16, 64, 256],
    call: (store, sessions) =>
      Promise.all(sessions.map((session) => store.sessions.validate(validateCommand(session)))),
  },
  {
    name: "Touch",
    sizes: [16, 1_000],
    call: (store, sessions) =>
      store.sessions.touch(
        PARTITION,
        sessions.map((session) => ({ ...session, tenantId: TENANT, idleForMs: 1 })),
      ),
  },
  {
    name: "List",
    sizes: [50, 500],
    call: (store, { length: limit }) =>
      store.sessions.list({ tenantId: TENANT, subject: SUBJECT, limit, after: undefined }),
  },
  {
    name: "Read the audit trail",
    sizes: [100],
    call: (store, { length: limit }) =>
      store.audit.read({ partition: PARTITION, stream: "audit", before: undefined, limit }),
  },
  {
    name: "Revoke",
    sizes: [1],
    call: (store, [session]) => store.sessions.revoke(revokeCommand(session ?? assert.fail())),
  },
  {
    name: "Read the revocation log",
    sizes: [1],
    call: (store) => store.log.pull(PARTITION, undefined, 1),
  },
];

const CASES = OPERATIONS.flatMap(({ name, sizes, call }) =>
  sizes.map((items) => ({ name: `${name}, ${items}`, items, call })),
);

export const scenario: Scenario = {
  title: "Time that scripts block Redis",
  question: "How long does each store operation block Redis?",
  async run(bench) {
    const rounds = bench.quick ? 3 : 15;
    const figures: Figure[] = [];
    for (const bytes of DATA_BYTES) {
      bench.progress(`${bytes} B`);
      const { store, admin } = await startStore(bench, { pubSub: false });
      const sessions = [];
      while (sessions.length < 1_000 + rounds)
        sessions.push(await createInStore(store, SUBJECT, bytes));
      await admin.config("SET", "slowlog-max-len", 4_096, "slowlog-log-slower-than", 0);
      for (const { name, items, call } of CASES) {
        const times: number[][] = [];
        for (let round = 0; round < rounds; round += 1) {
          await admin.slowlog("RESET");
          // Each round starts at the next session, so that a revocation finds a live one.
          await call(store, sessions.slice(round, round + items));
          times.push(await scriptTimesUs(admin));
        }
        const total = Math.min(...times.map((round) => round.reduce((sum, us) => sum + us, 0)));
        const row = `${name}, ${bytes} B`;
        figures.push(
          count(`${row}: scripts`, times.at(-1)?.length ?? 0),
          cost(`${row}: total`, "µs", [total]),
          cost(`${row}: per item`, "µs", [total / items]),
          cost(`${row}: longest`, "µs", [Math.min(...times.map((round) => Math.max(...round)))]),
        );
      }
    }
    return {
      figures,
      notes: [
        `The scenario calls the store directly, on the sessions of one subject, and reads the script times from Redis's slow log. Every other call waits while a script runs. Each time is the lowest of ${rounds} rounds, because other work on the machine can only add to it.`,
      ],
    };
  },
};

async function scriptTimesUs(admin: Redis): Promise<number[]> {
  const entries = (await admin.slowlog("GET", -1)) as [number, number, number, string[]][];
  return entries.flatMap(([, , us, [command = ""]]) =>
    /^eval(?:sha)?$/i.test(command) ? [us] : [],
  );
}
