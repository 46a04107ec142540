// eviction.test.ts covers the progress of an eviction, which needs a full Redis. failback.test.ts
// covers the voters' epochs. journal.test.ts covers replays of update proofs and unmatched
// revocations, and successors.test.ts the device digests, which an instance checks only while it runs.

import type { Instance } from "../../support/deployment.ts";
import type { Fixture, Steps } from "../../support/fixture.ts";
import { fixture as earlier, writeMore as writeEarlier } from "../483b531e/fixture.ts";
import { writeWith } from "../88e20c3d/fixture.ts";
import { writeAdditions } from "./data.ts";

export const fixture: Fixture = {
  environment: (folder, phase) => ({
    ...earlier.environment(folder, phase),
    COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: "15m",
    COATCHECK_ALLOW_FAILBACK: "1",
  }),
  filesOf: "88e20c3d",
  redisCommands: earlier.redisCommands,
  keyTypes: earlier.keyTypes,
  write: async (instance) => await writeWith(instance, writeMore),
};

export async function writeMore(instance: Instance): Promise<Steps> {
  return {
    ...(await writeEarlier(instance)),
    ...(await writeAdditions(instance)),
  };
}
