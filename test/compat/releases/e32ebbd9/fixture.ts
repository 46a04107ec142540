// idle-eviction.test.ts covers the cursors of an idle eviction, which needs a full Redis.
// enterprise.test.ts covers the head fields and journals of COATCHECK_REDIS_ENTERPRISE, which cannot
// be combined with the earlier COATCHECK_VOTER and COATCHECK_REDIS_REPLICAS.

import type { Instance } from "../../support/deployment.js";
import type { Fixture, Steps } from "../../support/fixture.js";
import { writeWith } from "../88e20c3d/fixture.js";
import { fixture as earlier, writeMore as writeEarlier } from "../89ad1710/fixture.js";
import { writeAdditions } from "./data.js";
import { writeSetup } from "./setup.js";

export const fixture: Fixture = {
  environment: (folder, phase) => ({
    ...earlier.environment(folder, phase),
    COATCHECK_EVICT_IDLE_SESSIONS_AFTER: "1h",
    COATCHECK_REDIS_ENTERPRISE: "off",
  }),
  filesOf: "88e20c3d",
  redisCommands: earlier.redisCommands,
  keyTypes: earlier.keyTypes,
  write: async (instance) => await writeWith(instance, writeMore),
};

async function writeMore(instance: Instance): Promise<Steps> {
  return {
    ...(await writeEarlier(instance)),
    ...(await writeAdditions(instance)),
    ...(await writeSetup(instance)),
  };
}
