// Applications store watch checkpoints, and resume from them after they are upgraded.

import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";

import { eventually } from "../../../kit/time/eventually.ts";
import { outputOf } from "../../support/build.ts";
import type { Instance } from "../../support/deployment.ts";
import { without, type Steps } from "../../support/fixture.ts";

export async function writeCheckpoints(instance: Instance): Promise<Steps> {
  const file = join(instance.folder, `${instance.build.name}.checkpoint`);
  const watch = ["--json", "watch", "--tenant", "acme", "--limit", "1", "--checkpoint"];
  await using client = await instance.connectSdk();
  async function revokeOne(): Promise<string> {
    const { sessionId } = (await client.create({ subject: "quinn" })).session;
    await client.revoke({ sessionId });
    return sessionId;
  }

  // Without a checkpoint, the command prints only what is revoked after its stream has opened.
  const command = instance.start([...watch, file]);
  await eventually(async () => (await revokeOne()) !== "" && command.hasEnded, { intervalMs: 200 });
  await outputOf(command);
  let checkpoint = "";
  for await ({ checkpoint } of client.watch()) break;
  const sessionId = await revokeOne();
  const target = { kind: "session", sessionId };

  return {
    "checkpoint of watch()": async ({ connectSdk }) => {
      await using client = await connectSdk();
      for await (const event of client.watch({ checkpoint, signal: AbortSignal.timeout(60_000) })) {
        if (event.kind === "revoked" && isDeepStrictEqual(event.target, target)) {
          return without(["checkpoint"], event);
        }
      }
      throw new Error("The watch did not deliver the revocation after its checkpoint");
    },
    "checkpoint of coatcheck watch": async ({ phase, start }) => {
      copyFileSync(file, `${file}.${phase}`);
      const resumed = start([
        "--json",
        "watch",
        "--tenant",
        "acme",
        "--checkpoint",
        `${file}.${phase}`,
      ]);
      try {
        const [line] = await resumed.waitForLine(new RegExp(`.*${sessionId}.*`));
        return without(["checkpoint"], JSON.parse(line));
      } finally {
        await resumed.kill();
      }
    },
  };
}
