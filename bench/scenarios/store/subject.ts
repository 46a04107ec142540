import { randomBytes } from "node:crypto";

import { subjectPartition } from "#server/session/partition.ts";
import type { ListCursor } from "#server/store/commands/read-sessions.ts";

import { revokeCommand } from "../../load/store-commands.ts";
import { AUDIT, type BenchStore, createInStore, startStore } from "../../load/store.ts";
import type { Figure, Scenario } from "../../runner/scenario.ts";
import { TENANT } from "../../runner/seed.ts";
import { cost, count, median } from "../../runner/statistics.ts";

const CALLS_PER_ROUND = 9;
const PAGE_SIZE = 50;
const RATIO_MAX = 2;

/** The size that each operation is compared with. Three sessions fill no page or revocation step. */
const BASELINES = {
  Create: 3,
  "List the first page": 100,
  "List the last page": 100,
  "Revoke all sessions": 100,
};

interface Sample {
  readonly operation: keyof typeof BASELINES;
  readonly size: number;
  readonly scripts: number;
  readonly us: number;
}

export const scenario: Scenario = {
  title: "Subjects with many sessions",
  question: "Do the operations on a subject take longer if it has many sessions?",
  async run(bench) {
    const [rounds, largest] = bench.quick ? [2, 300] : [7, 10_000];
    const sizes = [3, 100, largest];
    const store = await startStore(bench);
    const samples: Sample[] = [];
    for (let round = 1; round <= rounds; round += 1) {
      bench.progress(`round ${round} of ${rounds}`);
      for (const size of sizes) samples.push(...(await measureSubject(store, size)));
    }
    const figures: Figure[] = [];
    const violations: string[] = [];
    for (const [operation, baseline] of Object.entries(BASELINES)) {
      function medianAt(size: number, field: "us" | "scripts"): number {
        const matching = samples.filter(
          (each) => each.operation === operation && each.size === size,
        );
        return median(matching.map((each) => each[field]));
      }
      const ratio = medianAt(largest, "us") / medianAt(baseline, "us");
      const scripts = medianAt(largest, "scripts");
      figures.push(
        ...sizes.map((size) =>
          cost(`${operation}: ${size} sessions`, "µs", [medianAt(size, "us")]),
        ),
        cost(`${operation}: ratio`, "×", [ratio]),
        count(`${operation}: scripts`, scripts),
      );
      const comparison = `with ${largest} sessions than with ${baseline}`;
      if (ratio > RATIO_MAX && !bench.quick)
        violations.push(`${operation}: over ${RATIO_MAX} times slower ${comparison}`);
      if (scripts !== medianAt(baseline, "scripts"))
        violations.push(`${operation}: a different number of scripts ${comparison}`);
    }
    return {
      figures,
      violations,
      notes: [
        `The scenario calls the store directly. Each time is the median that Redis spent in the operation's scripts, from \`INFO commandstats\`, over ${rounds} subjects of each size. A page has ${PAGE_SIZE} sessions. The baseline is 3 sessions for a creation, and 100 for the other operations.`,
      ],
    };
  },
};

/** Creates a subject with `size` sessions, and times each operation on it. */
async function measureSubject({ admin, store }: BenchStore, size: number): Promise<Sample[]> {
  const samples: Sample[] = [];
  async function timed<Result>(operation: Sample["operation"], run: () => Promise<Result>) {
    await admin.config("RESETSTAT");
    const result = await run();
    const stats = await admin.info("commandstats");
    const [, scripts, us] = /cmdstat_evalsha:calls=(\d+),usec=(\d+)/.exec(stats) ?? [];
    // The first call of a script sends its source with EVAL, and is not counted.
    if (us !== undefined)
      samples.push({ operation, size, scripts: Number(scripts), us: Number(us) });
    return result;
  }
  const subject = randomBytes(8).toString("hex");
  const cursors: ListCursor[] = [];
  while (cursors.length < size) {
    const length = Math.min(PAGE_SIZE, size - cursors.length);
    const page = await Promise.all(Array.from({ length }, () => createInStore(store, subject)));
    cursors.push(...page.map(({ cursor }) => cursor));
  }
  const { sessions } = store;
  const query = { tenantId: TENANT, subject, limit: PAGE_SIZE };
  for (let call = 0; call < CALLS_PER_ROUND; call += 1) {
    await timed("List the first page", () => sessions.list({ ...query, after: undefined }));
    await timed("List the last page", () =>
      sessions.list({ ...query, after: cursors.at(-PAGE_SIZE - 1) }),
    );
    await sessions.revoke(
      revokeCommand(await timed("Create", () => createInStore(store, subject))),
    );
  }
  await timed("Revoke all sessions", () =>
    sessions.revokeScope({
      scope: { kind: "subject", tenantId: TENANT, subject, exceptSessionId: undefined },
      partition: subjectPartition(TENANT, subject),
      cause: { reason: "admin", initiatingEntity: "admin", reasonAdmin: "", reasonUser: "" },
      audit: AUDIT,
      request: undefined,
      eventId: subject,
    }),
  );
  return samples;
}
