// voter-files.test.ts covers the voters' files and elections, which need a quorum. journal.test.ts
// covers the journal's subject updates.

import type { Instance } from "../../support/deployment.ts";
import type { Fixture, Steps } from "../../support/fixture.ts";
import { writeWith } from "../88e20c3d/fixture.ts";
import { fixture as earlier, writeMore as writeEarlier } from "../e436f6c3/fixture.ts";
import { writeAdditions } from "./data.ts";

export const fixture: Fixture = {
  environment: (folder, phase) => ({
    ...earlier.environment(folder, phase),
    // Only the writer has a journal, which a voter needs.
    ...(phase === "write" && { COATCHECK_VOTER: "0" }),
    COATCHECK_REQUIRE_VOTES: "0",
  }),
  filesOf: "88e20c3d",
  redisCommands: earlier.redisCommands,
  keyTypes: [...earlier.keyTypes, /^w:[\w-]+$/, /^a:routine$/, /^a:routine_expired$/],
  write: async (instance) => await writeWith(instance, writeMore),
};

export async function writeMore(instance: Instance): Promise<Steps> {
  return {
    ...(await writeEarlier(instance)),
    ...(await writeAdditions(instance)),
  };
}
