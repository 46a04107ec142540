// Handles every revocation at least once, including those that happen while it is not running.

import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";

import { announce, log, run } from "./runtime.ts";

const FILE = process.env["CHECKPOINT_FILE"] ?? "setup/data/watcher.checkpoint";

await run("watcher", async (sessions, signal) => {
  const checkpoint = existsSync(FILE) ? readFileSync(FILE, "utf8") : undefined;
  for await (const event of sessions.watch({ checkpoint, signal })) {
    // Put your own work here, such as deleting the data of an ended session. Make it idempotent.
    if (event.kind === "revoked" || event.kind === "changed") {
      log.info({ target: event.target, reason: event.reason }, event.kind);
    }
    if (event.kind === "gap") log.warn({ reason: event.reason }, "check all stored sessions again");
    if (event.kind === "disconnected") log.warn(event.error, "disconnected");

    // Save the checkpoint of every event, atomically, and only after handling it.
    writeFileSync(`${FILE}.new`, event.checkpoint, { flush: true });
    renameSync(`${FILE}.new`, FILE);
    if (event.kind === "connected") announce();
  }
});
