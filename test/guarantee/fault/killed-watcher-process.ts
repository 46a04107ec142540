// A watcher that appends each event to a file, and then saves the event's checkpoint.

import { appendFileSync, existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";

const [target = "", folder = "", flag] = process.argv.slice(2);
const saved = `${folder}/checkpoint`;
const checkpoint = existsSync(saved) ? readFileSync(saved, "utf8") : undefined;

const expiries = flag === "--expiries";

for await (const event of createTestClient(target, PRODUCTION_TIMING.client).watch({
  checkpoint,
  expiries,
})) {
  const isEnd = event.kind === "revoked" || event.kind === "expired";
  const isSession = isEnd && event.target.kind === "session";
  if (isSession) appendFileSync(`${folder}/events`, `${event.target.sessionId}\n`);
  if (event.kind === "gap")
    appendFileSync(
      `${folder}/events`,
      `gap ${event.reason}${event.feed === undefined ? "" : ` in ${event.feed}`}\n`,
    );
  writeFileSync(`${saved}.new`, event.checkpoint);
  renameSync(`${saved}.new`, saved);
  process.stdout.write(`${event.kind}\n`);
}
