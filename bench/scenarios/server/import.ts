// `npm run bench:import`: 100,000 foreign sessions, with a kill -9 in the middle. Fails unless each
// is imported exactly once.

import {
  killAndResume,
  startImportDeployment,
} from "../../../test/kit/deployment/killed-import.js";

const SESSIONS = 100_000;

const world = await startImportDeployment();
try {
  const startedMs = performance.now();
  const { atKill, records, exchanged, report } = await killAndResume(world, SESSIONS);
  console.log(
    `The importer was killed after ${atKill} of ${SESSIONS} sessions. Output of the second run:\n${report}`,
  );
  console.log(
    `${records} records, one for each subject; ${exchanged} cookies, each exchanged once`,
  );
  console.log(`${Math.round((performance.now() - startedMs) / 1000)} s in total`);
} finally {
  await world.close();
}
