// A watch with expiries, in a deployment that still has an instance of a release.

import type { ExpiredEvent, WatchEvent } from "@coatcheck/client";
import { expect, it } from "vitest";

import { LONG_TIMING } from "../kit/deployment/timing.js";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { Build, CURRENT } from "./support/build.js";
import { FLEETS, fleetsBefore, fleetsSince } from "./support/fleets.js";
import { isSince } from "./support/releases.js";

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

async function firstOf(
  watch: AsyncIterableIterator<WatchEvent | ExpiredEvent>,
  ...kinds: string[]
): Promise<WatchEvent | ExpiredEvent | undefined> {
  for await (const event of watch) if (kinds.includes(event.kind)) return event;
  return undefined;
}

it.each(fleetsBefore("e436f6c3"))(
  "release $name makes a watch with expiries throw",
  async ({ name }) => {
    const client = deployment.sdk(await new Build(name).serve(deployment));

    await expect(firstOf(client.watch({ expiries: true }), "connected")).rejects.toMatchObject({
      reason: "not-implemented",
      message: expect.stringContaining("ListExpiries") as string,
    });
  },
);

it.each(FLEETS)(
  "release $name records expiries that a current instance delivers, or reports as a gap",
  async ({ name }) => {
    await new Build(name).serveRedis(deployment, url);
    const current = await deployment.startAuthority({ redis: { url, reapIntervalMs: 0 } });
    const client = deployment.sdk(current);
    const start = await firstOf(client.watch({ expiries: true }), "connected");

    const { sessionId } = (await client.create({ absoluteTimeoutMs: 1_000 })).session;

    const watch = client.watch({ expiries: true, checkpoint: start?.checkpoint });
    expect(await firstOf(watch, "expired", "gap")).toMatchObject(
      // The first release writes no audit entry for an expiry.
      name === "12c9e9ef" ? { feed: "expiries", reason: "too-old" } : { target: { sessionId } },
    );
  },
);

it.each(fleetsSince("e436f6c3"))(
  "release $name and the current build resume each other's checkpoints without a gap",
  async ({ name }) => {
    async function connect(build: Build) {
      const { address: target } = await build.serveRedis(deployment, url);
      const names = { tenantId: "acme", clientName: "shop", ...LONG_TIMING.client };
      const { createSessionClient } = await build.loadSdk();
      const client = deployment.use(
        createSessionClient({ target, credentials: "plaintext", ...names }),
      );
      await client.ready();
      return client;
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

it.each(fleetsSince("e436f6c3"))(
  "release $name delivers an anonymous expiry that a current instance recorded, or reports a gap",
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
    expect(await firstOf(deployment.sdk(older).watch(options), "expired", "gap")).toMatchObject(
      isSince(name, "483b531e")
        ? { kind: "expired", target: { sessionId } }
        : { kind: "gap", feed: "expiries" },
    );
  },
);
