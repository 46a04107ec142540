// The checkpoint of a watch with expiries also holds a cursor for each partition's audit trail.

import { writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Instance } from "../../support/deployment.ts";
import { without, type Steps } from "../../support/fixture.ts";

export async function writeExpiryCheckpoint({ connectSdk }: Instance): Promise<Steps> {
  await using client = await connectSdk();
  let checkpoint = "";
  for await (const event of client.watch({ expiries: true })) {
    ({ checkpoint } = event);
    if (event.kind === "connected") break;
  }
  const { sessionId } = (await client.create({ subject: "una", policy: "brief" })).session;

  return {
    "checkpoint of watch() with expiries": async ({ connectSdk }) => {
      await using client = await connectSdk();
      const signal = AbortSignal.timeout(60_000);
      for await (const event of client.watch({ expiries: true, checkpoint, signal })) {
        if (event.kind === "expired" && event.target.sessionId === sessionId) {
          return without(["checkpoint"], event);
        }
      }
      throw new Error("The watch did not deliver the expiry after its checkpoint");
    },
    "coatcheck watch --expiries": async ({ folder, phase, start }) => {
      const file = join(folder, `expiries.${phase}`);
      writeFileSync(file, `${checkpoint}\n`);
      const watch = start([
        "--json",
        "watch",
        "--tenant",
        "acme",
        "--expiries",
        "--checkpoint",
        file,
      ]);
      try {
        const [line] = await watch.waitForLine(new RegExp(`.*${sessionId}.*`));
        return without(["checkpoint"], JSON.parse(line));
      } finally {
        await watch.kill();
      }
    },
  };
}
