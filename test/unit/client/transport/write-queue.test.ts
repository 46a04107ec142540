// What the item queue does for writes. validation-queue.test.ts covers the rules that all items share.

import { METHODS, writeStream } from "#client/transport/streamed-calls.ts";
import {
  RevokeSessionRequest,
  RevokeSessionResponse,
  StreamRevokerWritesRequest,
  StreamRevokerWritesResponse,
} from "@coatcheck/proto";
import { status } from "@grpc/grpc-js";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";
import {
  type FakeValidationCall,
  FakeValidationChannel,
} from "../support/fake-validation-streams.ts";

const RESPONSE = RevokeSessionResponse.create({ found: true, achieved: 1 });

function itemsOf(call: FakeValidationCall): StreamRevokerWritesRequest["items"] {
  return call.encodedMessages.flatMap(
    (message) => StreamRevokerWritesRequest.decode(message).items,
  );
}

function requestIdsOf(call: FakeValidationCall): (string | undefined)[] {
  return itemsOf(call).map(({ request }) => request?.value.requestId);
}

function start() {
  const clock = new ManualClock();
  const channel = new FakeValidationChannel();
  const context = { ...channel.context(clock), onProxyFull: new Set<() => void>() };
  const send = writeStream(context, "StreamRevokerWrites", true);
  async function advance(ms = 0): Promise<void> {
    await clock.advanceAsync(ms);
    await clock.advanceAsync(0);
  }
  /** Resolves to "done", or to the error's reason and `applied`. */
  function write(
    requestId: string,
    { deadlineMs = 1_000, reasonAdmin = "" } = {},
  ): Promise<string> {
    const request = RevokeSessionRequest.create({ requestId, reasonAdmin });
    return send(METHODS.revoke, { request }, { deadlineMs }).then(
      () => "done",
      (error: unknown) =>
        `${String(Reflect.get(error as object, "reason"))} ${String(Reflect.get(error as object, "applied"))}`,
    );
  }
  function respond(call: FakeValidationCall, ids: readonly number[], credit = 256): void {
    const result = { $case: "revokeSession", value: RESPONSE } as const;
    call.receive(
      StreamRevokerWritesResponse.encode({
        items: ids.map((id) => ({ id, result })),
        credit,
        retiring: false,
      }).finish(),
    );
  }
  return { channel, context, advance, write, respond };
}

describe("`applied` of a streamed write (P-113)", () => {
  it("is `no` after a timeout without a connection, and the write can then no longer be sent", async () => {
    const { channel, advance, write, respond } = start();
    channel.onCall = (call) => (call.peer = "target");
    const [early, late] = [write("early"), write("late", { deadlineMs: 5_000 })];
    await advance();

    await advance(1_000);
    await advance();

    expect(await early).toBe("timeout no");
    expect(channel.calls.map(({ state }) => state)).toEqual(["cancelled", "open"]);
    expect(requestIdsOf(channel.last)).toEqual(["late"]);
    respond(channel.last, [1]);
    expect(await late).toBe("done");
  });

  it("stays `unknown` if the streams after a broken one cannot connect", async () => {
    const { channel, advance, write, respond } = start();
    const result = write("a");
    await advance();
    respond(channel.last, []);
    channel.onCall = (call) => (call.peer = "target");

    for (const code of [status.PERMISSION_DENIED, status.UNAVAILABLE, status.UNAVAILABLE]) {
      channel.last.fail(code);
      await advance(50);
    }

    expect(await result).toBe("unreachable unknown");
  });

  it("distinguishes sent from queued writes when the client closes", async () => {
    const { context, advance, write } = start();
    const sent = write("sent");
    await advance();
    const queued = write("queued");

    context.open.cancelAll();

    expect([await sent, await queued]).toEqual(["closed unknown", "closed no"]);
  });

  it("is never `no` for a write that a peer has seen or can still see", async () => {
    const step = fc.constantFrom(
      "write",
      "connect",
      "greet",
      "respond",
      "break",
      "wait",
      "long-wait",
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 25, size: "max" }), async (steps) => {
        const { channel, context, advance, write, respond } = start();
        channel.onCall = (call) => (call.peer = "target");
        const results: Promise<string>[] = [];
        const answered = new Map<FakeValidationCall, number>();
        for (const name of steps) {
          const call = channel.calls.findLast(({ state }) => state !== "cancelled");
          if (name === "write") results.push(write(String(results.length)));
          else if (name.endsWith("wait")) await advance(name === "wait" ? 60 : 700);
          else if (call === undefined) continue;
          else if (name === "break")
            call.fail(answered.has(call) ? status.INVALID_ARGUMENT : status.UNAVAILABLE);
          else {
            call.peer = "10.0.0.1:7443";
            const from = answered.get(call) ?? 0;
            const ids =
              name === "respond"
                ? itemsOf(call)
                    .slice(from, from + 1)
                    .map(({ id }) => id)
                : [];
            if (name !== "connect") {
              answered.set(call, from + ids.length);
              respond(call, ids, 2);
            }
          }
          await advance();
        }
        context.open.cancelAll();

        const seen = channel.calls.filter(({ peer }) => peer !== "target").flatMap(requestIdsOf);
        for (const [index, result] of (await Promise.all(results)).entries())
          if (result.endsWith(" no")) expect(seen).not.toContain(String(index));
      }),
    );
  });
});

describe("a write stream (P-115)", () => {
  it("is half-closed soon after its last result, but not while a result is awaited", async () => {
    const { channel, advance, write, respond } = start();
    const result = write("a");
    await advance();
    respond(channel.last, []);
    await advance(900);
    expect(channel.last.state).toBe("open");

    respond(channel.last, [1]);
    await advance(100);

    expect([await result, channel.last.state]).toEqual(["done", "half-closed"]);
  });

  it("gets empty messages while a result is overdue, so that a proxy reports a failure (P-113)", async () => {
    const { channel, advance, write, respond } = start();
    const result = write("a");
    await advance();
    respond(channel.last, []);

    await advance(399);
    expect(channel.last.encodedMessages).toHaveLength(1);
    await advance(1);
    expect(channel.last.encodedMessages.slice(1)).toEqual([Buffer.alloc(0)]);
    respond(channel.last, [1]);
    expect(await result).toBe("done");
  });

  it("is given up for a full proxy only while it is idle (P-128)", async () => {
    const { channel, context, advance, write, respond } = start();
    function refuseAnotherCall(): string {
      for (const giveUp of context.onProxyFull) giveUp();
      return channel.last.state;
    }
    const result = write("a");
    await advance();

    expect(refuseAnotherCall()).toBe("open");
    respond(channel.last, [1]);
    expect([refuseAnotherCall(), await result]).toEqual(["half-closed", "done"]);
  });

  it("is replaced outside the retry budget if a proxy loses its instance (P-86)", async () => {
    const { channel, context, advance, write, respond } = start();
    while (context.retries.budget.spend());
    const result = write("a");
    await advance();

    for (let streams = 0; streams < 4; streams += 1) {
      respond(channel.last, []);
      channel.last.fail(status.INTERNAL, "Received RST_STREAM with code 2 (Internal server error)");
      await advance(10);
    }
    respond(channel.last, [1]);

    expect(await result).toBe("done");
  });

  it("is not replaced without limit while large writes await their results", async () => {
    const { channel, advance, write, respond } = start();
    const results = Array.from({ length: 200 }, (_, at) =>
      write(String(at), { reasonAdmin: "x".repeat(40_000) }),
    );
    channel.onCall = (call) => setImmediate(respond, call, []);
    for (let turn = 0; turn < 40; turn += 1) await advance();
    expect(channel.calls).toHaveLength(2);

    respond(
      channel.last,
      itemsOf(channel.last).map(({ id }) => id),
    );
    await advance();

    expect(channel.calls).toHaveLength(3);
    await advance(1_100);
    expect(await results[199]).toMatch(/^timeout/);
  });
});
