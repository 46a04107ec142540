// journal.test.ts covers the files of the revocation journal.

import { mkdtempSync } from "node:fs";
import { join } from "node:path";

import type { Instance } from "../../support/deployment.ts";
import type { Fixture, Steps } from "../../support/fixture.ts";
import { fixture as earlier, write } from "../ae8e04c9/fixture.ts";
import { writeCheckpoints } from "./checkpoints.ts";
import { writeAdditions } from "./data.ts";
import { writeExpressSessions } from "./express-session.ts";

export const fixture: Fixture = {
  environment: (folder, phase) => ({
    ...earlier.environment(folder, phase),
    ...(phase === "write" && { COATCHECK_JOURNAL_DIR: mkdtempSync(join(folder, "journal-")) }),
    COATCHECK_REDIS_SERVER_NAME: "localhost",
    COATCHECK_REDIS_REPLICAS: "0",
    COATCHECK_REDIS_SKIP_CHECKS: "version,eviction-policy,clock",
  }),
  redisCommands: earlier.redisCommands,
  keyTypes: [...earlier.keyTypes, /^o:[\w-]+$/, /^o:[\w-]+:l$/],
  write: writeWith,
};

/** `writeLater` adds the data of a later release. */
export async function writeWith(instance: Instance, writeLater?: Fixture["write"]): Promise<Steps> {
  return await write(instance, () => writeMore(instance, writeLater));
}

/**
 * The earlier data ends with an incident mode. It is off while SDKs are at work, because they
 * discard a response that takes longer than its staleness bound of 1 s.
 */
async function writeMore(instance: Instance, writeLater?: Fixture["write"]): Promise<Steps> {
  await endIncident(instance);
  const steps = {
    "end of the incident": endIncident,
    ...(await writeCheckpoints(instance)),
    ...(await writeAdditions(instance)),
    ...(await writeExpressSessions(instance)),
    ...(await writeLater?.(instance)),
  };
  const incident = { maxStaleness: { seconds: 1n }, lasts: { seconds: 3_000n } };
  await instance.call("setIncidentMode", incident);
  return steps;
}

async function endIncident({ call }: Instance): Promise<void> {
  await call("setIncidentMode", { lasts: { seconds: 0n } });
}
