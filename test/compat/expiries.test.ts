// A watch with expiries, in a deployment that still has an instance of a release.

import type { ExpiredEvent, WatchEvent } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { Build } from "./support/build.js";
import { RELEASES } from "./support/releases.js";

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

async function firstOf(
  watch: AsyncIterableIterator<WatchEvent | ExpiredEvent>,
  ...kinds: string[]
): Promise<WatchEvent | ExpiredEvent | undefined> {
  for await (const event of watch) if (kinds.includes(event.kind)) return event;
  return undefined;
}

describe.each(RELEASES)("release $name", ({ name }) => {
  it("makes a watch with expiries throw", async () => {
    const client = deployment.sdk(await new Build(name).serve(deployment));

    await expect(firstOf(client.watch({ expiries: true }), "connected")).rejects.toMatchObject({
      reason: "not-implemented",
      message: expect.stringContaining("ListExpiries") as string,
    });
  });

  it("records expiries that a current instance delivers, or reports as a gap", async () => {
    await new Build(name).serveRedis(deployment, url);
    const current = await deployment.startAuthority({ redis: { url, reapIntervalMs: 0 } });
    const client = deployment.sdk(current, { deadlineMs: 60_000 });
    const start = await firstOf(client.watch({ expiries: true }), "connected");

    const { sessionId } = (await client.create({ absoluteTimeoutMs: 1_000 })).session;

    const watch = client.watch({ expiries: true, checkpoint: start?.checkpoint });
    expect(await firstOf(watch, "expired", "gap")).toMatchObject(
      // The first release writes no audit entry for an expiry.
      name === "12c9e9ef" ? { feed: "expiries", reason: "too-old" } : { target: { sessionId } },
    );
  });
});
