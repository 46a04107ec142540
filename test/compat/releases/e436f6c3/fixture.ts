// A restart invalidates login markers and puts a gap into the expiries, so login-marker.test.ts and
// expiries.test.ts pass both between running instances. journal.test.ts covers the lost imports.

import type { Instance } from "../../support/deployment.ts";
import type { Fixture, Steps } from "../../support/fixture.ts";
import { fixture as earlier, writeWith } from "../88e20c3d/fixture.ts";
import { writeExpiryCheckpoint } from "./checkpoints.ts";
import { writeAdditions } from "./data.ts";
import { writeExpressSession } from "./express-session.ts";

export const fixture: Fixture = {
  // COATCHECK_REDIS_DURABILITY cannot be combined with the earlier COATCHECK_REDIS_REPLICAS.
  environment: (folder, phase) => ({
    ...earlier.environment(folder, phase),
    COATCHECK_NO_WRITE_STREAMS: phase === "write" ? "0" : "1",
    COATCHECK_REDIS_TEMPORARY_REPLICAS: "1",
  }),
  filesOf: "88e20c3d",
  redisCommands: earlier.redisCommands,
  keyTypes: [...earlier.keyTypes, /^l:[\w-]+$/],
  write: async (instance) => await writeWith(instance, writeMore),
};

export async function writeMore(instance: Instance): Promise<Steps> {
  return {
    ...(await writeExpiryCheckpoint(instance)),
    ...(await writeAdditions(instance)),
    ...(await writeExpressSession(instance)),
  };
}
