import type { RevocationEvent } from "#client/base/event.ts";
import type { ValidationReply } from "#client/base/session.ts";
import { sessionIdOf } from "#client/base/token.ts";
import type { SessionClientOptions } from "#client/options/client-options.ts";
import { onTestFinished } from "vitest";

import { createHarness } from "./client-harness.ts";
import { authorityError, type FakeTransport } from "./fake-transport.ts";
import { range, reply, rev, session } from "./fixtures.ts";
import { tokenInPartition } from "./partition-tokens.ts";

type Call = FakeTransport["validations"][number];

/** Returns the id of a session in partition 0. */
export function idAt(index: number): string {
  return sessionIdOf(tokenInPartition(0, index)) ?? "";
}

/** Returns the id of the session that a call asks about. */
export function idOf({ call }: Call): string {
  return call.followed?.sessionId ?? sessionIdOf(call.token) ?? "";
}

/** Creates a client for following alice's sessions. Each call waits until the test settles it. */
export async function createFollowing(options: Partial<SessionClientOptions> = {}) {
  const { client, transport, clock } = await createHarness(options);
  onTestFinished(() => client.close());
  let takenCount = 0;
  let sequence = 0;
  const batchSize = options.inFlightMax ?? 10_000;

  /** Returns the calls that were sent since the last use. */
  function takeCalls(): readonly Call[] {
    const calls = transport.validations.slice(takenCount);
    takenCount += calls.length;
    return calls;
  }
  /** A check ends in one turn of the event loop, and the next one starts in another. */
  async function settle(): Promise<void> {
    await clock.advanceAsync(0);
    await clock.advanceAsync(0);
  }
  async function accept(calls: readonly Call[], overrides: Partial<ValidationReply> = {}) {
    for (const call of calls) {
      const data = session({ sessionId: idOf(call) });
      const terms = { asOf: rev(sequence), tokenFamily: rev(0), ...overrides };
      call.reply.resolve(reply({ session: data, ...terms }));
    }
    await settle();
  }
  return {
    client,
    transport,
    clock,
    takeCalls,
    accept,
    fail: async (calls: readonly Call[]) => {
      for (const call of calls) call.reply.reject(authorityError("unreachable"));
      await settle();
    },
    /** Follows sessions, and confirms each. */
    follow: async (count: number, overrides?: Partial<ValidationReply>) => {
      const follows = [];
      for (let index = 0; index < count; index += 1) {
        follows.push(client.follow(tokenInPartition(0, index)));
        if (index % batchSize === batchSize - 1) await accept(takeCalls(), overrides);
      }
      await accept(takeCalls(), overrides);
      return follows;
    },
    emit: async (...events: RevocationEvent[]) => {
      const from = sequence;
      sequence = events.at(-1)?.revision.sequence ?? from;
      transport.emit({ kind: "batch", ranges: [range(from, sequence)], events });
      await settle();
    },
    /** Causes a reset through a gap in the stream. */
    reset: () => {
      sequence += 10;
      transport.emit({ kind: "batch", ranges: [range(sequence - 1, sequence)], events: [] });
    },
  };
}
