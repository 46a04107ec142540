// idle-eviction.test.ts covers the cursors of an idle eviction, which needs a full Redis.
// enterprise.test.ts covers the head fields and journals of COATCHECK_REDIS_ENTERPRISE, which cannot
// be combined with the earlier COATCHECK_VOTER and COATCHECK_REDIS_REPLICAS.

import type { Instance } from "../../support/deployment.ts";
import type { Fixture, Steps } from "../../support/fixture.ts";
import { writeWith } from "../88e20c3d/fixture.ts";
import { fixture as earlier, writeMore as writeEarlier } from "../89ad1710/fixture.ts";
import { writeAdditions } from "./data.ts";
import { writeSetup } from "./setup.ts";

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
