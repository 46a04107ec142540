import { checkRestores } from "../../load/journal/restores.ts";
import { measureRevocations } from "../../load/journal/revocations.ts";
import { JOURNAL_SIZES, measureStartup } from "../../load/journal/startup.ts";
import type { Findings, Scenario } from "../../runner/scenario.ts";

const PARTS = { revocations: measureRevocations, startup: measureStartup, restores: checkRestores };

export const scenario: Scenario = {
  title: "Revocation journal",
  question: "What does the journal cost, and do revocations survive the restore of a backup?",
  parts: Object.keys(PARTS),
  tables: [
    {
      heading: "Revocations",
      rows: {
        latency: "Median latency, one at a time",
        throughput: "Per second, concurrently",
        size: "Journal growth per revocation",
      },
      columns: {
        "Without a journal": "*: without",
        "With a journal": "*: with",
        Ratio: "*: ratio",
      },
    },
    {
      heading: "Events in the journal",
      rows: Object.fromEntries(
        JOURNAL_SIZES.map((events) => [events, events.toLocaleString("en-US")]),
      ),
      columns: {
        "Startup, none lost": "* events, none lost: time",
        "Peak memory, none lost": "* events, none lost: memory",
        "Startup, all lost": "* events, all lost: time",
        "Peak memory, all lost": "* events, all lost: memory",
      },
    },
    {
      heading: "After the restores",
      rows: {
        "ended tokens": "Ended tokens, which must stay invalid",
        "other sessions": "Other sessions, which must stay valid",
      },
      columns: { Checked: "*: checked", Wrong: "*: wrong" },
    },
  ],
  async run(bench) {
    const results: Findings[] = [];
    for (const [part, run] of Object.entries(PARTS)) {
      if (bench.parts.includes(part)) results.push(await run(bench));
    }
    return {
      figures: results.flatMap(({ figures }) => figures),
      notes: results.flatMap(({ notes = [] }) => notes),
      violations: results.flatMap(({ violations = [] }) => violations),
    };
  },
};
