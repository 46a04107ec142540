// This release added no stored format. Its steps add the command lines and the edge's files.

import { freePort } from "../../../kit/process/free-port.ts";
import type { Fixture } from "../../support/fixture.ts";
import { fixture as earlier } from "../e32ebbd9/fixture.ts";
import { commands } from "./commands.ts";
import { EDGE_STEPS, probeHealth } from "./edge.ts";
import { INIT_STEPS } from "./init.ts";

const health = `127.0.0.1:${await freePort()}`;

export const fixture: Fixture = {
  ...earlier,
  environment: (folder, phase) => ({
    ...earlier.environment(folder, phase),
    COATCHECK_HEALTH_LISTEN: health,
  }),
  write: async (instance) => {
    const steps = await earlier.write(instance);
    const { sessions } = await instance.call("listSessions", { tenantId: "acme", subject: "ada" });
    return {
      ...steps,
      "health routes": async () => await probeHealth(health),
      ...INIT_STEPS,
      ...EDGE_STEPS,
      ...commands(instance.folder, sessions[0]?.sessionId ?? ""),
    };
  },
};
