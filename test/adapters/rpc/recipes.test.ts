import type { SessionClientOptions } from "@coatcheck/client";
import { describe, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { type Framework, type SentHeaders, startApplication } from "./application.ts";
import { onConnect } from "./frameworks/connect.ts";
import { onKoa } from "./frameworks/koa.ts";
import { onNiceGrpc } from "./frameworks/nice-grpc.ts";
import { onTrpc } from "./frameworks/trpc.ts";
import { onYogaHttp, onYogaSocket } from "./frameworks/yoga.ts";

const FRAMEWORKS = Object.entries({
  "Connect with its own protocol": onConnect({ protocol: "Connect" }),
  "Connect over HTTP/1.1": onConnect({ protocol: "Connect", httpVersion: "1.1" }),
  "Connect with gRPC": onConnect({ protocol: "gRPC" }),
  "Connect with gRPC-Web": onConnect({ protocol: "gRPC-Web", httpVersion: "1.1" }),
  "nice-grpc": onNiceGrpc,
  tRPC: onTrpc,
  "Yoga over HTTP": onYogaHttp,
  "Yoga with graphql-ws": onYogaSocket,
  Koa: onKoa,
});

async function start(framework: Framework, options?: Partial<SessionClientOptions>) {
  const site = await startApplication(options);
  const caller = await framework(site.application);
  function outcomeOf(error: unknown): unknown {
    const code = caller.codeOf(error);
    return Object.entries(caller.codes).find(([, known]) => known === code)?.[0] ?? error;
  }
  function feed(headers: SentHeaders) {
    const [items, left] = [[] as string[], new AbortController()];
    const ended = caller.feed(headers, (item) => items.push(item), left.signal);
    function leave(): void {
      left.abort();
    }
    onTestFinished(leave);
    return { items, leave, outcome: ended.then(() => "complete", outcomeOf) };
  }
  return {
    ...site,
    feed,
    me: (headers: SentHeaders) => caller.me(headers).catch(outcomeOf),
    /** Opens a stream, and waits until it has delivered these items and is idle. */
    idleFeed: async (items: readonly string[]) => {
      const stream = feed(site.bearer);
      await eventually(() => site.application.subscribers === 1 && site.followers() === 1);
      for (const item of items) site.application.emit("item", item);
      await eventually(() => stream.items.length === items.length);
      return stream;
    },
    released: () => eventually(() => site.followers() + site.application.subscribers === 0),
  };
}

describe.for(FRAMEWORKS)("%s", ([, framework]) => {
  it("accepts a valid token, and reports a missing or revoked one as unauthenticated", async () => {
    const { me, feed, bearer, cookie, revoke } = await start(framework);

    expect([await me(bearer), await me(cookie)]).toEqual(["ada", "ada"]);
    expect([await me({}), await feed({}).outcome]).toEqual(["unauthenticated", "unauthenticated"]);
    await revoke();

    await eventually(async () => (await me(bearer)) !== "ada");
    expect(await me(bearer)).toBe("unauthenticated");
    expect(await feed(bearer).outcome).toBe("unauthenticated");
  });

  it("reports an outage as unavailable", async () => {
    const { me, feed, bearer, outage } = await start(framework);
    await me(bearer);

    await outage();

    expect([await me(bearer), await feed(bearer).outcome]).toEqual(["unavailable", "unavailable"]);
  });

  it("reports an update that would undo a demotion as a conflict", async () => {
    const { me, bearer, application, admin } = await start(framework);
    application.during = async (coatcheck) => {
      await admin.updateSubject("ada", { set: { role: "guest" } });
      await coatcheck.update({ set: { role: "admin" } });
    };

    expect(await me(bearer)).toBe("conflict");
  });

  it("converts the refusals of require() in a handler, and no other error", async () => {
    const { me, bearer, application, admin, outage } = await start(framework);
    const other = {
      authorization: `Bearer ${(await admin.create({ subject: "bob" })).token.reveal()}`,
    };

    application.during = (coatcheck) => coatcheck.require({ minAal: 3 });
    expect(await me(bearer)).toBe("forbidden");
    // Yoga and nice-grpc print the error, and a stack would look like a failed test.
    const expected = Object.assign(new Error("The handler is broken on purpose"), { stack: "" });
    application.during = () => Promise.reject(expected);
    expect(await me(bearer)).toBe("internal");
    application.during = () => application.sessions.revokeSubject("ada");
    expect(await me(bearer)).toBe("unauthenticated");
    application.during = outage;
    expect(await me(other)).toBe("unavailable");
  });

  it("refuses a cookie from another origin (S-61)", async () => {
    const { me, bearer, cookie } = await start(framework);
    const origin = "https://evil.example";

    expect(await me({ ...cookie, origin })).toBe("forbidden");
    expect(await me({ ...bearer, origin })).toBe("ada");
  });

  it.for([[[]], [["a", "b"]]])(
    "ends an idle stream on revocation, after %j",
    async ([items = []]) => {
      const { idleFeed, revoke, released } = await start(framework);
      const stream = await idleFeed(items);

      await revoke();

      expect([await stream.outcome, stream.items]).toEqual(["unauthenticated", items]);
      await released();
    },
  );

  it("ends a stream as unavailable if an outage lasts", async () => {
    const { idleFeed, outage, released } = await start(framework, {
      maxStalenessMs: 6_000,
      followUnprovenMaxMs: 1_000,
    });
    const stream = await idleFeed(["a"]);

    await outage();

    expect(await stream.outcome).toBe("unavailable");
    await released();
  });

  it("releases the follower of a stream that ends normally", async () => {
    const { idleFeed, application, followers } = await start(framework);
    const stream = await idleFeed(["a"]);

    application.emit("end");

    expect([await stream.outcome, stream.items]).toEqual(["complete", ["a"]]);
    await eventually(() => followers() === 0);
  });

  it.for([[[]], [["a"]]])(
    "releases an idle stream if the client leaves, after %j",
    async ([items = []]) => {
      const { idleFeed, released, followers } = await start(framework);
      const stream = await idleFeed(items);

      stream.leave();

      await released();
      expect(followers()).toBe(0);
    },
  );
});
