// Redis only: an instance learns of its own events from the script's reply (P-124).

import { describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { PARTITION } from "../contract/world.ts";
import { joinWorld, openWorld } from "./fixtures.ts";

async function twoInstances() {
  const { harness, world } = await openWorld(undefined, { pubSub: true });
  const other = await joinWorld(undefined, { pubSub: true, namespace: harness.namespace });
  const channel = `${harness.namespace}nudge`;
  await eventually(async () => (await harness.redis.pubsub("NUMSUB", channel))[1] === 2);
  const [own, foreign] = [world, other.world].map(({ store }) => {
    const notifications: unknown[] = [];
    store.log.onNotification((partition, written) => notifications.push([partition, written]));
    return notifications;
  });
  return { world, other: other.world, own, foreign, harness, channel };
}

describe("an instance's own write", () => {
  it("hands over the events that a pull would return, and causes no other notification", async () => {
    const { world, other, own } = await twoInstances();
    const [first, second] = [await world.create(), await other.create()];
    const { head } = await world.store.log.pull(PARTITION, undefined, 1);
    own.length = 0;

    await world.revoke(first);
    const { events } = await world.store.log.pull(PARTITION, head, 10);
    // Notifications arrive in order, so this one marks the end.
    await other.revoke(second);
    await eventually(() => own.length >= 2);

    expect(events).toHaveLength(1);
    expect(own).toEqual([
      [PARTITION, events],
      [PARTITION, undefined],
    ]);
  });

  it("notifies other instances in a form that every release parses", async () => {
    const { world, foreign, harness, channel } = await twoInstances();
    const session = await world.create();
    const subscriber = harness.redis.duplicate();
    const messages: string[] = [];
    subscriber.on("message", (_channel, message) => messages.push(message));
    await subscriber.subscribe(channel);
    foreign.length = 0;

    await world.revoke(session);
    await eventually(() => foreign.length > 0 && messages.length > 0);
    subscriber.disconnect();

    expect(foreign).toEqual([[PARTITION, undefined]]);
    expect(messages.map(Number)).toEqual([PARTITION]);
  });
});
