import { Deployment } from "../../../test/kit/deployment/deployment.ts";
import { AUDIT_READERS } from "../../load/flood/audit-readers.ts";
import type { Flood } from "../../load/flood/flood.ts";
import { HEAVY_CALLS } from "../../load/flood/heavy-calls.ts";
import { UNREAD_REPLIES } from "../../load/flood/unread-replies.ts";
import type { Figure, Scenario, Table } from "../../runner/scenario.ts";

const FLOODS = [...UNREAD_REPLIES, ...HEAVY_CALLS, ...AUDIT_READERS];
const MEMORY_COLUMNS = { "Memory before": "*: RSS before", "Peak memory": "*: RSS peak" };

export const scenario: Scenario = {
  title: "One caller floods an instance",
  question: "Is a second caller still served, and is memory bounded, while one caller floods?",
  parts: FLOODS.map(({ name }) => name),
  tables: [
    tableOf(UNREAD_REPLIES, MEMORY_COLUMNS),
    tableOf(HEAVY_CALLS, {
      "Creations OK": "*: create",
      "Revocations OK": "*: revoke",
      ...MEMORY_COLUMNS,
    }),
    tableOf(AUDIT_READERS, {
      "Validation p99 without auditors": "*: validate alone, p99",
      "Page p50": "*: page, p50",
    }),
  ],
  async run(bench) {
    const figures: Figure[] = [];
    const violations: string[] = [];
    for (const { name, run } of FLOODS.filter((flood) => bench.parts.includes(flood.name))) {
      bench.progress(name);
      await using deployment = new Deployment();
      for (const { violation, ...figure } of await run({ bench, deployment })) {
        figures.push({ ...figure, name: `${name}: ${figure.name}` });
        // The bounds depend on the machine's speed, and a quick run makes too few calls for them.
        if (violation !== undefined && !bench.quick) violations.push(`${name}: ${violation}`);
      }
    }
    return {
      figures,
      violations,
      notes: [
        "Each flood has its own authority instance with the default overload limits. The flooding caller never backs off. The validations, creations and revocations are those of a second caller, and memory is the instance's resident set. The floods of the first table use the memory store.",
      ],
    };
  },
};

function tableOf(floods: readonly Flood[], columns: Table["columns"]): Table {
  return {
    heading: "Flood",
    rows: Object.fromEntries(
      floods.map(({ name, description }) => [name, `\`${name}\`: ${description}`]),
    ),
    columns: { "Validations OK": "*: validate", "Validation p99": "*: validate, p99", ...columns },
  };
}
