// Redis only: an instance does not wait for Pub/Sub to learn of its own revocations.

import { describe, expect, it } from "vitest";

import { PARTITION } from "../contract/world.js";
import { openWorld } from "./fixtures.js";

describe("a revocation", () => {
  it.each([
    [1, [1]],
    [10, [1, 1, 1, 1]],
  ])(
    "triggers a pull that finds it, but a bounded number in a burst: %i at once, P-97",
    async (length, found) => {
      const { world } = await openWorld(undefined, { pubSub: true });
      const { log } = world.store;

      for (const session of [await world.create(), await world.create()]) {
        const { head } = await log.pull(PARTITION, undefined, 1);
        const pulls: ReturnType<typeof log.pull>[] = [];
        const unsubscribe = log.onNotification((partition) =>
          pulls.push(log.pull(partition, head, 10)),
        );
        const revocations = Array.from({ length }, () => world.revoke(session));
        unsubscribe();
        await Promise.all(revocations);

        expect((await Promise.all(pulls)).map(({ events }) => events.length)).toEqual(found);
      }
    },
  );
});
