import type { Instance } from "../../support/deployment.js";
import { commandSteps, type Fixture } from "../../support/fixture.js";
import { commands } from "./commands.js";
import { writeSessions } from "./data.js";

export const fixture: Fixture = {
  environment: () => ({}),
  // The release documented no list. A later build may ask for those of ae8e04c9.
  redisCommands: "+@all",
  keyTypes: [/^head$/, /^log$/, /^s:/, /^u:/, /^x$/, /^r:/, /^c$/, /^audit$/, /^denied$/],
  migratedFields: /^(?:audit|denied) |^head (?:audit|denied)$/,
  write: async (instance) => {
    const { steps, sessionId } = await writeSessions(instance);
    return {
      ...steps,
      ...commands(sessionId),
      ...commandSteps({ "audit --since": ["audit", "--since", "Thu, 24 Dec 2020 10:00:00 GMT"] }),
      "coatcheck --target twice": lastTargetWins,
    };
  },
};

async function lastTargetWins({ address, run }: Instance): Promise<boolean> {
  const output = await run(["--target", "localhost:1", "--target", address, "--json", "stats"]);
  return output.includes("redis");
}
