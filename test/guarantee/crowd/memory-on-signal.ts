// Loaded into a process before its entry: on SIGUSR2 it collects garbage and prints the bytes
// that are left in use, those outside of the heap included.

import { heapBytes } from "../../kit/process/heap-bytes.js";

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
