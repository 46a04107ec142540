// A process of `run.ts`: it plays the batches that it is sent, one after the other.

import { type Batch, runBatch } from "./batch.js";

process.on("message", (batch: Batch) => {
  runBatch(batch).then(
    (result) => process.send?.(result),
    (error: unknown) => {
      process.stderr.write(`${String(error)}\n`);
      process.exit(1);
    },
  );
});
