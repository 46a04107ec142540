// Loaded before a compiled entry, for `readMemory`: on SIGUSR2 it collects garbage and prints bytes.

import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";

let prints = 0;

process.on("SIGUSR2", async () => {
  // Objects that end with a turn of the event loop, such as closed streams, free more in the next.
  for (let round = 0; round < 3; round += 1) {
    globalThis.gc();
    await nextTurn();
  }
  const { heapUsed, external } = process.memoryUsage();
  // Another thread returns the pages that were emptied.
  await sleep(250);
  const rss = process.memoryUsage.rss();
  console.log(`memory ${prints++}: ${heapUsed + external} ${rss}`);
});
