import { describe, expect, it } from "vitest";

import {
  batch,
  createHarness,
  ended,
  PARTITION,
  SESSION_ID,
  TOKEN,
  validReply,
} from "../support/client-harness.ts";
import { fakeToken } from "../support/fake-token.ts";
import { authorityError } from "../support/fake-transport.ts";
import { rev, session } from "../support/fixtures.ts";

const MANY = Array.from({ length: 1_500 }, (_, index) => fakeToken(index));
/** Sends its request with `touch: false`, so the activity is reported separately. */
const PEEKED = { requirements: { minAal: 1 } };

describe("touches", () => {
  it("coalesce cache hits into one report per interval", async () => {
    await using harness = await createHarness();
    await harness.warm();
    for (let hits = 0; hits < 10; hits += 1) harness.client.peek(TOKEN);
    harness.client.peek(TOKEN, { touch: false });
    await harness.clock.advanceAsync(5_000);

    expect(harness.transport.touches).toMatchObject([
      [{ sessionId: SESSION_ID, tenantId: "acme" }],
    ]);
    await harness.clock.advanceAsync(5_000);
    expect(harness.transport.touches.length).toBe(1);
  });

  it("are first reported after a random part of the interval", async () => {
    const randomness = { fraction: () => 0, requestId: () => "r", secret: () => Buffer.alloc(32) };
    await using harness = await createHarness({ randomness });
    await harness.warm();
    for (const waitMs of [500, 5_000]) {
      harness.client.peek(TOKEN);
      await harness.clock.advanceAsync(waitMs);
    }

    const idleForMs = harness.transport.touches.map((uses) =>
      Math.round(uses[0]?.idleForMs ?? NaN),
    );
    expect(idleForMs).toEqual([500, 5_000]);
  });

  it("are retried in the next report after a failure", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.client.peek(TOKEN);
    harness.transport.touchOutcome = authorityError("unreachable");
    await harness.clock.advanceAsync(5_000);
    harness.transport.touchOutcome = "valid";
    await harness.clock.advanceAsync(5_000);

    expect(harness.transport.touches.map((uses) => uses[0]?.idleForMs)).toEqual([5_000, 10_000]);
  });

  it("honour the authority's retry-after, even near an idle deadline", async () => {
    await using harness = await createHarness();
    const { transport, clock } = harness;
    transport.touchOutcome = authorityError("overloaded", 700);
    for (let uses = 0; uses < 20; uses += 1) {
      const validation = harness.validate({ requirements: { minAal: 1 } });
      transport.lastValidation.reply.resolve(validReply({ validForMs: 5_000 }));
      await validation;
      await clock.advanceAsync(0);
    }
    expect(transport.touches.length).toBe(1);

    transport.touchOutcome = "valid";
    await clock.advanceAsync(699);
    expect(transport.touches.length).toBe(1);
    await clock.advanceAsync(1);
    expect(transport.touches.length).toBe(2);
  });

  it("are dropped at the first failure on close, however many are queued", async () => {
    const { client, transport } = await createHarness();
    const { touches } = transport;
    transport.touchOutcome = authorityError("timeout");
    for (const { token, session_id: sessionId } of MANY) {
      const validation = client.validate(token, PEEKED);
      const partition = Number.parseInt(sessionId.slice(0, 2), 16);
      transport.lastValidation.reply.resolve(
        validReply({
          session: session({ sessionId }),
          asOf: rev(0, 1, partition),
          issued: rev(0, 1, partition),
        }),
      );
      await validation;
    }
    await client.close();

    expect(touches.map((uses) => uses.length)).toEqual([1_000]);
    expect(client.status().counters.touchesDropped).toBe(1_500);
  });

  it("in flight are awaited when the client closes", async () => {
    const harness = await createHarness();
    const { client, clock, transport } = harness;
    await harness.warm();
    const touch = transport.touch.bind(transport);
    const resolvers: (() => void)[] = [];
    transport.touch = async (uses) => {
      await new Promise<void>((resolve) => resolvers.push(resolve));
      return await touch(uses);
    };
    client.peek(TOKEN);
    await clock.advanceAsync(5_000);

    const closing = client.close();
    await clock.advanceAsync(0);
    expect(transport.isClosed).toBe(false);
    resolvers[0]?.();
    await closing;

    expect(client.status().counters).toMatchObject({ touchesReported: 1, touchesDropped: 0 });
  });

  it("drop the entry of a session that the authority says has ended", async () => {
    await using harness = await createHarness();
    await harness.warm();
    harness.client.peek(TOKEN);
    harness.transport.touchOutcome = "expired-idle";
    await harness.clock.advanceAsync(5_000);

    expect(harness.client.status().entries).toBe(0);
  });
});

describe("touches that are not due, P-82", () => {
  /** Returns a client whose cached session has its next touch due in a minute. */
  async function start(touchDueInMs = 60_000) {
    const harness = await createHarness();
    const validation = harness.validate();
    await harness.respond(validReply({ touchDueInMs }));
    await validation;
    return harness;
  }

  it("are skipped and counted until the due time", async () => {
    await using harness = await start();
    const { client, clock, transport } = harness;
    await clock.advanceAsync(59_999);
    client.peek(TOKEN);
    client.peek(TOKEN, { touch: false });
    await clock.advanceAsync(1);
    client.peek(TOKEN);
    await clock.advanceAsync(5_000);

    expect(transport.touches).toMatchObject([[{ idleForMs: 5_000 }]]);
    expect(client.status().counters).toMatchObject({ touchesSkipped: 1, touchesReported: 1 });
  });

  it("do not exist if the response states no due time", async () => {
    await using harness = await createHarness();
    await harness.warm();
    for (let clicks = 0; clicks < 5; clicks += 1) {
      harness.client.peek(TOKEN);
      await harness.clock.advanceAsync(8_000);
    }

    const { counters } = harness.client.status();
    expect(counters).toMatchObject({ touchesSkipped: 0, touchesReported: 5 });
  });

  it("include the time for which the machine was suspended", async () => {
    await using harness = await start();
    harness.clock.stepWall(60_000);
    await harness.clock.advanceAsync(2_000);
    harness.client.peek(TOKEN);
    await harness.clock.advanceAsync(5_000);

    expect(harness.transport.touches).toHaveLength(1);
  });

  it("are not postponed by a wall clock that was ahead during a report", async () => {
    await using harness = await start(0);
    const { client, clock, transport } = harness;
    transport.touchDueInMs = 10_000;
    client.peek(TOKEN);
    clock.stepWall(120_000);
    await clock.advanceAsync(5_000);
    clock.stepWall(-120_000);
    await clock.advanceAsync(10_000);

    expect(client.peek(TOKEN)?.kind).toBe("valid");
    expect(client.status().counters.touchesSkipped).toBe(0);
  });

  it("are still reported for a stale result", async () => {
    await using harness = await start();
    const { clock, transport } = harness;
    transport.syncAt = undefined;
    await clock.advanceAsync(4_000);
    const validation = harness.validate({ maxStaleOnErrorMs: 30_000 });
    transport.lastValidation.reply.reject(authorityError("unreachable"));

    expect((await validation).kind).toBe("stale");
    await clock.advanceAsync(5_000);
    expect(transport.touches).toHaveLength(1);
  });

  it("follow a refilled entry's own due time, not that of an earlier report", async () => {
    await using harness = await start(0);
    const { client, clock, transport } = harness;
    const touch = transport.touch.bind(transport);
    const response = Promise.withResolvers<undefined>();
    transport.touchDueInMs = 60_000;
    transport.touch = (uses) => response.promise.then(() => touch(uses));
    client.peek(TOKEN);
    await clock.advanceAsync(5_000);

    // The idle timeout is shortened while the report's response is on its way.
    const asOf = rev(1, 1, PARTITION);
    transport.emit(batch(0, 1, { ...ended(1), kind: "changed" }));
    const validation = harness.validate();
    await harness.respond(validReply({ asOf, touchDueInMs: 1_000 }));
    expect(await validation).toMatchObject({ source: "authority" });
    response.resolve(undefined);
    await clock.advanceAsync(1_000);

    expect(client.peek(TOKEN)?.kind).toBe("valid");
    expect(client.status().counters.touchesSkipped).toBe(0);
  });
});
