// A worker process of `run.ts`. It runs each batch that it receives.

import { type Batch, runBatch } from "./batch.ts";

process.on("message", (batch: Batch) => {
  runBatch(batch).then(
    (result) => process.send?.(result),
    (error: unknown) => {
      process.stderr.write(`${String(error)}\n`);
      process.exit(1);
    },
  );
});
