// Preloaded into a process. On SIGUSR2 it collects garbage and prints the bytes still in use,
// including those outside the heap.

import { heapBytes } from "../../kit/process/heap-bytes.ts";

let prints = 0;

process.on("SIGUSR2", () => {
  heapBytes().then(
    (heap) => {
      prints += 1;
      const bytes = heap + process.memoryUsage().external;
      process.stdout.write(`memory ${String(prints)}: ${String(bytes)}\n`);
    },
    () => undefined,
  );
});
