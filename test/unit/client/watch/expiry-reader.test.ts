// Tests the timing and the failures of the polls of `watch({ expiries: true })`.

import type { CallOptions, ExpiriesCall, ExpiryPage } from "#client/transport/transport.ts";
import type { ExpiredEvent, WatchEvent } from "#client/watch/watch-event.ts";
import { afterEach, beforeEach, expect, it, vi } from "vitest";

import { batch, createHarness, ended, SESSION_ID } from "../support/client-harness.ts";
import { allPartitionsAt, authorityError, FakeTransport } from "../support/fake-transport.ts";

const listExpiries = vi.fn<(call: ExpiriesCall, options: CallOptions) => Promise<ExpiryPage[]>>();

let harness: Awaited<ReturnType<typeof createHarness>>;

beforeEach(async () => {
  listExpiries.mockReset().mockResolvedValue(pages());
  harness = await createHarness({}, Object.assign(new FakeTransport(), { listExpiries }));
});

afterEach(async () => {
  await harness.client.close();
});

/** Returns an empty page for each partition, with changes to the first one. */
function pages(first: Partial<ExpiryPage> = {}): ExpiryPage[] {
  return Array.from({ length: 16 }, (_, partition) => ({
    ...{ partition, gap: undefined, startCursor: "0", expiries: [], endCursor: "0", more: false },
    ...(partition === 0 && first),
  }));
}

function expiry(cursor: string): ExpiryPage["expiries"][number] {
  return { sessionId: SESSION_ID, tenantId: "acme", idle: true, recordedAtMs: 1, cursor };
}

async function open(): Promise<void> {
  await harness.clock.advanceAsync(0);
  const position = allPartitionsAt(0);
  const { listener } = harness.transport.lastStream;
  listener.onMessage({ kind: "opened", position, deploymentId: "d", maxStalenessMs: 600_000 });
  await harness.clock.advanceAsync(0);
}

/** Consumes a watch, and records its events other than `progress`, and then how it ended. */
async function consume(signal?: AbortSignal): Promise<string[]> {
  const seen: string[] = [];
  function record(event: WatchEvent | ExpiredEvent): void {
    if (event.kind !== "progress") seen.push(event.kind === "gap" ? event.reason : event.kind);
  }
  (async () => {
    for await (const event of harness.client.watch({ expiries: true, signal })) record(event);
    seen.push("ended");
  })().catch((error: unknown) => seen.push(String(error)));
  await open();
  return seen;
}

it("polls once a second while idle, and not at all without the option", async () => {
  const plain = harness.client.watch().next();
  await open();
  await plain;
  expect(listExpiries).not.toHaveBeenCalled();

  const seen = await consume();
  await harness.clock.advanceAsync(10_000);

  expect(listExpiries).toHaveBeenCalledTimes(11);
  expect(seen).toEqual(["connected"]);
});

it("reads a backlog without a pause, but only as fast as it is consumed", async () => {
  const watch = harness.client.watch({ expiries: true });
  const first = watch.next();
  await open();
  await first;
  const expiries = [expiry("1"), expiry("2")];
  listExpiries.mockClear().mockResolvedValue(pages({ expiries, endCursor: "2", more: true }));
  const second = watch.next();

  await harness.clock.advanceAsync(60_000);
  await Promise.all([second, watch.next()]);
  expect(listExpiries).toHaveBeenCalledTimes(1);

  expect((await watch.next()).value).toMatchObject({ kind: "expired" });
  expect(listExpiries.mock.calls.map(([{ cursors }]) => cursors[0])).toEqual(["0", "2"]);
});

it("gives a gap a checkpoint before the expiries that follow it", async () => {
  const watch = harness.client.watch({ expiries: true });
  const first = watch.next();
  await open();
  await first;
  listExpiries.mockResolvedValueOnce(
    pages({ gap: "too-old", startCursor: "1", expiries: [expiry("2")], endCursor: "2" }),
  );
  const step = watch.next();
  await harness.clock.advanceAsync(1_000);
  const gap = (await step).value as WatchEvent;
  expect(gap).toMatchObject({ kind: "gap", feed: "expiries", revisions: [{ partition: 0 }] });

  const resumed = harness.client.watch({ expiries: true, checkpoint: gap.checkpoint });
  const steps = [resumed.next(), resumed.next()];
  await open();

  expect(listExpiries.mock.lastCall?.[0].cursors[0]).toBe("1");
  await Promise.all(steps);
});

it("reports failing polls once, backs off, and still delivers revocations", async () => {
  const seen = await consume();
  listExpiries.mockClear().mockRejectedValue(authorityError("overloaded"));

  await harness.clock.advanceAsync(10_000);
  harness.transport.lastStream.listener.onMessage(batch(0, 1, ended(1)));
  expect(listExpiries.mock.calls.length).toBeLessThan(16);
  listExpiries.mockResolvedValue(pages());
  await harness.clock.advanceAsync(2_000);

  expect(seen).toEqual(["connected", "disconnected", "revoked", "connected"]);
});

it("does not poll while the log's stream is down", async () => {
  const seen = await consume();
  listExpiries.mockClear();

  harness.transport.lastStream.listener.onEnd(authorityError("unreachable"));
  await harness.clock.advanceAsync(5_000);
  expect(listExpiries).not.toHaveBeenCalled();
  await open();

  expect(listExpiries).toHaveBeenCalledTimes(1);
  expect(seen).toEqual(["connected", "disconnected", "connected"]);
});

it("reports gaps if its first poll failed", async () => {
  listExpiries.mockRejectedValueOnce(authorityError("unreachable"));

  const seen = await consume();
  await harness.clock.advanceAsync(1_000);

  expect(seen).toEqual(["disconnected", "late-start", "connected", "late-start"]);
});

it.each(["abort", "close"])("%s ends the watch and cancels a poll in flight", async (how) => {
  const controller = new AbortController();
  const seen = await consume(controller.signal);
  listExpiries.mockClear().mockReturnValue(new Promise(() => undefined));
  await harness.clock.advanceAsync(1_000);

  if (how === "abort") controller.abort();
  else await harness.client.close();
  await harness.clock.advanceAsync(60_000);

  expect(listExpiries.mock.calls.map(([, { signal }]) => signal?.aborted)).toEqual([true]);
  expect(seen).toEqual(["connected", "ended"]);
});

it("reports lag while a stuck handler stops the polls, and then the age of the expiries", async () => {
  const watch = harness.client.watch({ expiries: true });
  const first = watch.next();
  await open();
  await first;
  await harness.clock.advanceAsync(1_000);
  const expiries = [{ ...expiry("1"), recordedAtMs: harness.clock.wallMs() }];
  listExpiries.mockResolvedValue(pages({ expiries, endCursor: "1" }));
  await harness.clock.advanceAsync(4_000);
  expect(harness.client.status().watchLagMs).toBe(5_000);

  expect((await watch.next()).value).toMatchObject({ kind: "expired" });

  expect(harness.client.status().watchLagMs).toBe(4_000);
});
