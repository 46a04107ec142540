import "./replacement.mjs";

import { sessions } from "./sdk.mjs";

/* replacement.mjs, which also prints a numbered reading of the SDK's counters at each SIGUSR2. */

let readings = 0;
process.on("SIGUSR2", () => {
  readings += 1;
  console.log(`counters ${readings} ${JSON.stringify(sessions.status().counters)}`);
});
