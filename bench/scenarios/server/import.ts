import {
  killAndResume,
  startImportDeployment,
} from "../../../test/kit/deployment/killed-import.ts";
import type { Scenario } from "../../runner/scenario.ts";
import { cost, count } from "../../runner/statistics.ts";

export const scenario: Scenario = {
  title: "An interrupted import",
  question: "Is each session imported exactly once if the importer is killed and run again?",
  async run(bench) {
    const sessions = bench.quick ? 600 : 100_000;
    const deployment = await startImportDeployment();
    bench.defer(() => deployment.close());
    const startMs = performance.now();
    const { atKill, records, exchanged } = await killAndResume(deployment, sessions);
    return {
      figures: [
        count("sessions at the kill", atKill),
        count("sessions", records),
        count("cookies", exchanged),
        cost("duration", "s", [(performance.now() - startMs) / 1000]),
      ],
      notes: [
        `\`coatcheck import\` reads ${sessions.toLocaleString("en-US")} sessions of connect-redis. It is killed with \`SIGKILL\` halfway, and then resumes from its checkpoint. The authority instance runs in the scenario's process.`,
      ],
    };
  },
};
