// The types that this release added, and the fakes that it accepts.

import assert from "node:assert/strict";

import {
  type AnyWatchEvent,
  effectOnSession,
  type FollowOptions,
  type SessionClient,
  type UntypedWatchOptions,
  type WatchEvent,
} from "@coatcheck/client";

export async function useFakes(client: SessionClient): Promise<void> {
  const { token, session } = await client.create({ subject: "cy" });
  const fake: Pick<SessionClient, "create" | "follow" | "update"> = {
    create: (options) => client.create({ ...options, predecessor: options?.predecessor }),
    follow: (followed, options?: FollowOptions) => client.follow(followed, options),
    update: (id, options) =>
      client.update(id, { ...options, baseVersion: options.baseVersion ?? 1 }),
  };
  const following = fake.follow(token);
  assert.equal((await fake.update(session.sessionId, { set: { a: "b" } })).session.version, 2);
  assert.equal(following.signal.aborted, false);
  following.close();

  const effect: typeof effectOnSession = (event: WatchEvent, watched) =>
    effectOnSession(event, watched);
  const events: AsyncIterable<AnyWatchEvent> = client.watch({} as UntypedWatchOptions);
  for await (const event of events) {
    const known: WatchEvent = event;
    assert.notEqual(effect(known, session).kind, "ended");
    return;
  }
  assert.fail("The watch delivered no event");
}
