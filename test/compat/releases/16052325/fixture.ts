// moves.test.ts covers the replay of move marks from a journal. The steps of this fixture also have
// the command lines and the edge's files.

import { freePort } from "../../../kit/process/free-port.ts";
import type { Fixture } from "../../support/fixture.ts";
import { fixture as earlier } from "../cdd485ce/fixture.ts";
import { commands } from "./commands.ts";
import { writeMoveMarks } from "./data.ts";
import { EDGE_STEPS, probeHealth } from "./edge.ts";
import { INIT_STEPS } from "./init.ts";

const health = `127.0.0.1:${await freePort()}`;

export const fixture: Fixture = {
  ...earlier,
  environment: (folder, phase) => ({
    ...earlier.environment(folder, phase),
    COATCHECK_HEALTH_LISTEN: health,
    COATCHECK_REDIS_SKIP_CHECKS: "version,eviction-policy,clock,failover,persistence",
  }),
  redisCommands: `${earlier.redisCommands} +client|setname`,
  keyTypes: [...earlier.keyTypes, /^l$/],
  write: async (instance) => {
    const steps = await earlier.write(instance);
    const { sessions } = await instance.call("listSessions", { tenantId: "acme", subject: "ada" });
    return {
      ...steps,
      ...(await writeMoveMarks(instance)),
      "health routes": async () => await probeHealth(health),
      ...INIT_STEPS,
      ...EDGE_STEPS,
      ...commands(instance.folder, sessions[0]?.sessionId ?? ""),
    };
  },
};
