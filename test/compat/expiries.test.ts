// A watch with expiries, in a deployment that still has an instance of a release.

import type { ExpiredEvent, WatchEvent } from "@coatcheck/client";
import { expect, it } from "vitest";

import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { Build, CURRENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

async function firstOf(
  watch: AsyncIterableIterator<WatchEvent | ExpiredEvent>,
  ...kinds: string[]
): Promise<WatchEvent | ExpiredEvent | undefined> {
  for await (const event of watch) if (kinds.includes(event.kind)) return event;
  return undefined;
}

it.each(SUPPORTED)(
  "release $name records expiries that a current instance delivers",
  async ({ name }) => {
    await new Build(name).serveRedis(deployment, url);
    const current = await deployment.startAuthority({ redis: { url, reapIntervalMs: 0 } });
    const client = deployment.sdk(current);
    const start = await firstOf(client.watch({ expiries: true }), "connected");

    const { sessionId } = (await client.create({ absoluteTimeoutMs: 1_000 })).session;

    const watch = client.watch({ expiries: true, checkpoint: start?.checkpoint });
    expect(await firstOf(watch, "expired", "gap")).toMatchObject({ target: { sessionId } });
  },
);

it.each(SUPPORTED)(
  "release $name and the current build resume each other's checkpoints without a gap",
  async ({ name }) => {
    async function connect(build: Build) {
      return await build.connect(deployment, await build.serveRedis(deployment, url));
    }
    const [older, current] = [await connect(new Build(name)), await connect(CURRENT)];
    const ofOlder = await firstOf(older.watch({ expiries: true }), "connected");
    const ofCurrent = await firstOf(current.watch({ expiries: true }), "connected");

    const { sessionId } = (await older.create({ subject: "ada", absoluteTimeoutMs: 1_000 }))
      .session;

    for (const watch of [
      current.watch({ expiries: true, checkpoint: ofOlder?.checkpoint }),
      older.watch({ expiries: true, checkpoint: ofCurrent?.checkpoint }),
    ]) {
      expect(await firstOf(watch, "expired", "gap")).toMatchObject({
        kind: "expired",
        target: { sessionId },
      });
    }
  },
);

it.each(SUPPORTED)(
  "release $name delivers an anonymous expiry that a current instance recorded",
  async ({ name }) => {
    const older = await new Build(name).serveRedis(deployment, url);
    const client = deployment.sdk(await deployment.startAuthority({ redis: { url } }));
    const start = await firstOf(client.watch({ expiries: true }), "connected");
    const options = { expiries: true, checkpoint: start?.checkpoint } as const;

    // The release must not be the one that records the expiry.
    process.kill(older.child.pid, "SIGSTOP");
    const { sessionId } = (await client.create({ absoluteTimeoutMs: 1_000 })).session;
    const delivered = await firstOf(client.watch(options), "expired", "gap");
    process.kill(older.child.pid, "SIGCONT");

    expect(delivered).toMatchObject({ kind: "expired", target: { sessionId } });
    expect(await firstOf(deployment.sdk(older).watch(options), "expired", "gap")).toMatchObject({
      kind: "expired",
      target: { sessionId },
    });
  },
);
