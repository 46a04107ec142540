// Loaded before a compiled entry, for `readMemory`: on a signal it collects garbage and prints bytes.

import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";

let prints = 0;

process.on("SIGUSR2", () => void report(false));
process.on("SIGWINCH", () => void report(true));

async function report(releasesPages) {
  // Some objects, such as closed streams, become garbage only in a later event loop iteration.
  for (let round = 0; round < 3; round += 1) {
    globalThis.gc();
    await nextTurn();
  }
  if (releasesPages) globalThis.gc({ type: "major", execution: "sync", flavor: "last-resort" });
  const { heapUsed, external } = process.memoryUsage();
  // A background thread returns the freed pages to the operating system.
  await sleep(250);
  const rss = process.memoryUsage.rss();
  console.log(`memory ${prints++}: ${heapUsed + external} ${rss}`);
}
