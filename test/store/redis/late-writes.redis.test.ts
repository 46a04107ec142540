// A write that reaches the authority after its caller has given up is not started (P-139).

import type { SessionClientOptions } from "@coatcheck/client";
import { UpdateSessionRequest } from "@coatcheck/proto";
import { beforeAll, describe, expect, it } from "vitest";

import { TestWriteStream } from "../../kit/clients/write-stream.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";

const DEADLINE_MS = 150;
const SOON = { deadlineMs: DEADLINE_MS };
const TIMED_OUT = { reason: "timeout" };
const OLD = { set: { cart: "old" } };

const TRANSPORTS = [
  { name: "on a stream", batching: true },
  { name: "as a unary call", batching: false },
];

const suite = suiteDeployment();
let url: string;

beforeAll(async () => {
  ({ url } = await suite.startRedis());
});

/** `slow` reaches the authority through a proxy, and has made no call yet. The record is held. */
async function start(options: Partial<SessionClientOptions> = {}) {
  const authority = await deployment.startAuthority({ redis: { url } });
  const proxy = await deployment.startProxy(authority);
  const direct = deployment.sdk(authority);
  const slow = deployment.sdk(proxy, options);
  const { session, token } = await direct.create({ subject: "ada" });
  const { sessionId } = session;
  await direct.update(sessionId, { set: { cart: "first" } });
  /** Returns the cart after a further write on the slow connection, which follows the late one. */
  async function finalCart(): Promise<string | undefined> {
    await slow.update(sessionId, { set: { last: "1" } });
    return (await direct.get(sessionId)).attributes.get("cart");
  }
  return { authority, proxy, direct, slow, sessionId, token, finalCart };
}

describe.each(TRANSPORTS)("a write $name", ({ batching }) => {
  it.each(["both", "client-to-server"] as const)(
    "does not replace a newer write after a stall (%s)",
    async (direction) => {
      const { proxy, direct, slow, sessionId, finalCart } = await start({ batching });
      await slow.get(sessionId);

      proxy.stall(direction);
      await expect(slow.update(sessionId, { ...OLD, ...SOON })).rejects.toMatchObject(TIMED_OUT);
      await direct.update(sessionId, { set: { cart: "new" } });
      proxy.heal();

      expect(await finalCart()).toBe("new");
    },
  );

  it("is not started if it expired in transit, although its cancellation comes later", async () => {
    const { proxy, direct, slow, sessionId, token, finalCart } = await start({ batching });
    await slow.get(sessionId);

    proxy.delay(2 * DEADLINE_MS);
    const results = await Promise.allSettled([
      slow.update(sessionId, { ...OLD, ...SOON }),
      slow.create({ subject: "bob", ...SOON }),
      slow.rotate(token, { trigger: "login", ...SOON }),
      slow.updateSubject("ada", { set: { cart: "promoted" }, ...SOON }),
    ]);

    expect(results).toMatchObject(Array(4).fill({ reason: TIMED_OUT }));
    expect(await finalCart()).toBe("first");
    expect((await direct.list("bob")).sessions).toEqual([]);
    expect(await direct.validate(token)).toMatchObject({ kind: "valid" });
  });

  it("succeeds if the client's clock has stood still", async () => {
    const clock = new ShiftedClock();
    const { slow, sessionId, finalCart } = await start({ batching, clock });
    clock.shiftMs = 120_000;
    await slow.get(sessionId);
    clock.shiftMs = 0;

    await slow.update(sessionId, { set: { cart: "new" } });

    expect(await finalCart()).toBe("new");
  });

  it("returns its first result if its retry is refused by mistake", async () => {
    const clock = new ShiftedClock();
    const { direct, slow, sessionId } = await start({ batching, clock });
    const change = { set: { cart: "new" }, requestId: "a-request-that-was-applied" };
    const first = await direct.update(sessionId, change);
    clock.shiftMs = 120_000;
    await slow.get(sessionId);
    clock.shiftMs = 0;

    expect(await slow.update(sessionId, change)).toEqual(first);
  });

  it("is applied late if it is a revocation", async () => {
    const { proxy, direct, slow, sessionId } = await start({ batching });
    await slow.revokeSubject("nobody");

    proxy.stall("both");
    await expect(slow.revoke({ sessionId }, { deadlineMs: 500 })).rejects.toMatchObject(TIMED_OUT);
    proxy.heal();

    await eventually(async () => (await direct.get(sessionId)).ended !== undefined);
  });
});

describe("a late update", () => {
  it("is not started on a busy stream, which the client does not cancel", async () => {
    const { proxy, direct, slow, sessionId, finalCart } = await start();
    // The client's first stream arrives late, and the client has no reading to show that.
    proxy.stall("both");
    setTimeout(proxy.heal.bind(proxy), 3 * DEADLINE_MS);
    const other = (await slow.create({ subject: "bob", deadlineMs: 30_000 })).session.sessionId;

    proxy.stall("both");
    const patient = slow.update(other, { set: { cart: "patient" } });
    await expect(slow.update(sessionId, { ...OLD, ...SOON })).rejects.toMatchObject(TIMED_OUT);
    await direct.update(sessionId, { set: { cart: "new" } });
    proxy.heal();

    await patient;
    expect(await finalCart()).toBe("new");
  });

  it("is not started if its signal aborted it during the stall", async () => {
    const { proxy, direct, slow, sessionId, finalCart } = await start();
    await slow.get(sessionId);

    proxy.stall("both");
    const signal = AbortSignal.timeout(DEADLINE_MS);
    await expect(slow.update(sessionId, { ...OLD, signal })).rejects.toMatchObject({
      reason: "cancelled",
    });
    await direct.update(sessionId, { set: { cart: "new" } });
    proxy.heal();

    expect(await finalCart()).toBe("new");
  });

  it("of an older client is not started if the stream's cancellation arrives with it", async () => {
    const { proxy, direct, sessionId } = await start();
    const api = deployment.api(proxy);
    await api.get(sessionId);
    const stream = new TestWriteStream(api, "streamIssuerWrites");
    await eventually(() => stream.responses.length > 0);

    proxy.stall("client-to-server");
    const request = { sessionId, set: new Map([["cart", "old"]]) };
    stream.send([{ $case: "updateSession", value: UpdateSessionRequest.create(request) }]);
    await eventually(() => proxy.faultCount > 0);
    stream.call.cancel();
    await stream.ended;
    await direct.update(sessionId, { set: { cart: "new" } });
    proxy.heal();

    await api.update({ sessionId, set: new Map([["last", "1"]]) });
    expect((await direct.get(sessionId)).attributes.get("cart")).toBe("new");
  });
});
