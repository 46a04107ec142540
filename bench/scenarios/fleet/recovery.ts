import {
  type Fleet,
  measureHandshakes,
  measureOutage,
  type Outage,
  RECOVERY_MAX_MS,
  SETTLE_MS,
} from "../../load/outages.ts";
import { SETUP_NOTE } from "../../load/setup.ts";
import type { Figure, Scenario } from "../../runner/scenario.ts";
import { cost, count, ratio } from "../../runner/statistics.ts";

const MEASURES = {
  faultDials: "Dials during the fault",
  dials: "Dials in total",
  seconds: "Time until all are served",
};
type Measure = keyof typeof MEASURES;

interface Part extends Outage {
  readonly label: string;
  /** The measured fleet and then its baseline, by name. */
  readonly fleets: Readonly<Record<string, Fleet>>;
  readonly atMost?: Partial<Record<Measure, number>>;
  /** The targets relative to the baseline. */
  readonly ratioAtMost?: Partial<Record<Measure, number>>;
}

const CURRENT = { SDKs: { kind: "sdk" }, "plain clients": { kind: "plain" } } as const;
const STALL = {
  label: "30 s instance stall",
  clients: 100,
  fault: { kind: "stall", ms: 30_000 },
} as const;

const PARTS: Readonly<Record<string, Part>> = {
  stall: { ...STALL, fleets: CURRENT, atMost: { faultDials: 1_200 }, ratioAtMost: { seconds: 2 } },
  start: { label: "Cold start", clients: 200, fleets: CURRENT, atMost: { dials: 900 } },
  restart: {
    label: "Restart after 5 s",
    clients: 200,
    fault: { kind: "kill", ms: 5_000 },
    fleets: CURRENT,
    ratioAtMost: { dials: 2, seconds: 1.25 },
  },
  redis: {
    label: "15 s Redis stall",
    clients: 100,
    fault: { kind: "redis", ms: 15_000 },
    fleets: CURRENT,
    atMost: { dials: 500 },
  },
};

export const scenario: Scenario = {
  title: "Recovery of a fleet",
  question: "How often does a fleet dial during an outage, and how soon is it served afterwards?",
  parts: [...Object.keys(PARTS), "handshake"],
  options: {
    "skip-baselines": { type: "boolean", description: "run only the first fleet of each part" },
  },
  async run(bench) {
    const figures: Figure[] = [];
    let pinning = "";
    for (const part of bench.parts.flatMap((name) => PARTS[name] ?? [])) {
      const results: FleetResult[] = [];
      for (const [name, fleet] of Object.entries(part.fleets)) {
        bench.progress(rowOf(part, name));
        const result = await measureOutage(bench, fleet, part);
        results.push({ name, ...result });
        ({ pinning } = result);
        if (bench.options["skip-baselines"] === true) break;
        // One baseline is enough to check the plain clients and the ratios.
        if (bench.quick && part !== PARTS["restart"]) break;
      }
      for (const measure of Object.keys(MEASURES) as Measure[]) {
        figures.push(...figuresOf(part, measure, results));
      }
    }
    if (bench.parts.includes("handshake")) {
      const samples = await measureHandshakes(bench);
      figures.push({ ...cost("Instance CPU per TLS handshake", "ms", samples), target: {} });
    }
    return {
      figures,
      notes: [
        `Each row is a single run, with a new authority instance, a new Redis and one process for all clients. ${SETUP_NOTE} A stall is a SIGSTOP, and the restart follows a SIGKILL. ${pinning}`,
        "Each client validates another session every second, so no call is a cache hit. The SDKs have default options. A plain client is grpc-js with its default backoff. Like an SDK, it keeps three channels connected, and validates on one of them with a deadline of 1 s.",
        `The time runs from the end of the stall, or the start of the clients or of the new instance's process, until the latest call of every client has succeeded. A fleet that does not recover shows ${RECOVERY_MAX_MS / 1000} s. A dial is a TCP connection attempt, even a refused one. The total runs from the start of the event until ${SETTLE_MS / 1000} s after the recovery. The CPU time of a handshake includes opening and closing the HTTP/2 connection.`,
      ],
    };
  },
};

type FleetResult = { name: string } & Record<Measure, number | undefined>;

function rowOf({ label, clients }: Part, fleet: string): string {
  return `${label}, ${clients} ${fleet}`;
}

function figuresOf(part: Part, measure: Measure, results: readonly FleetResult[]): Figure[] {
  const [measured, baseline] = results.map(({ name: fleet, [measure]: value }) => {
    if (value === undefined) return undefined;
    const name = `${rowOf(part, fleet)}: ${MEASURES[measure].toLowerCase()}`;
    return measure === "seconds" ? cost(name, "s", [value]) : count(name, value);
  });
  if (measured === undefined) return [];
  const [atMost, ratioAtMost] = [part.atMost?.[measure], part.ratioAtMost?.[measure]];
  const figure = atMost === undefined ? measured : { ...measured, target: { atMost } };
  if (baseline === undefined) return [figure];
  if (ratioAtMost === undefined) return [figure, baseline];
  const name = `${measured.name}, relative to ${results[1]?.name ?? ""}`;
  return [figure, baseline, ratio(name, [measured, baseline], { atMost: ratioAtMost })];
}
