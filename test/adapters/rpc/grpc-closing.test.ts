// How the gRPC interceptor closes the streams of grpc-js handlers (P-169).

import { EventEmitter, on, once } from "node:events";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";

import {
  coatcheck,
  coatcheckOf,
  delegationHeaders,
  followStream,
  type GrpcOptions,
  type RequestSession,
} from "@coatcheck/client/grpc";
import {
  Client,
  credentials,
  Metadata,
  Server,
  type ServerDuplexStream,
  ServerInterceptingCall,
  type ServerInterceptor,
  type ServiceDefinition,
  status,
} from "@grpc/grpc-js";
import { expect, it } from "vitest";

import { gateOf, startDelegating } from "../../kit/deployment/delegation.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { runRecipe, startApplication } from "./application.ts";
import { bind, dial } from "./frameworks/grpc.ts";
import { ACCOUNT, type Text } from "./frameworks/nice-grpc.ts";

type Call = ServerDuplexStream<Text, Text>;
type Handler = (call: Call, done: (error: object | null, reply?: Text) => void) => unknown;

const REVOKED = "UNAUTHENTICATED revoked";
const OWN_STATUS = { code: status.ABORTED };
const LARGE = { value: "x".repeat(262_144) };

async function serve(interceptors: ServerInterceptor[], handler: Handler) {
  const calls: Call[] = [];
  function handle(...[call, done]: Parameters<Handler>): void {
    calls.push(call);
    handler(call, done);
  }
  const server = new Server({ interceptors });
  const methods = { upload: handle, feed: handle, chat: handle };
  server.addService(ACCOUNT as unknown as ServiceDefinition, methods);
  const dialed = dial(await bind(server));
  return {
    dialed,
    shutDown: promisify(server.tryShutdown.bind(server)),
    open: async (...call: Parameters<typeof dialed>) => {
      const stream = dialed(...call);
      return { ...stream, served: await eventually(() => calls.shift()) };
    },
  };
}

async function start(handler: Handler, options?: GrpcOptions) {
  const site = await startApplication();
  return { ...site, ...(await serve([coatcheck(site.application.sessions, options)], handler)) };
}

function readAll(call: Call): Promise<unknown> {
  return Readable.from(followStream(coatcheckOf(call), call)).toArray();
}

function sayBye(call: Call): void {
  call.write({ value: "bye" });
  call.write({ value: "now" });
  call.emit("error", OWN_STATUS);
}

/** An `error` event would make Node destroy a stream that is being iterated, and lose its buffer. */
function sayByeAndEnd(call: Call): void {
  call.write({ value: "bye" });
  call.write({ value: "now" });
  call.end();
}

const FAREWELLS: [string, string, Handler][] = [
  [
    "in the abort listener",
    "ABORTED",
    (call) => {
      coatcheckOf(call).follow().signal.addEventListener("abort", sayBye.bind(undefined, call));
    },
  ],
  [
    "after an await of the signal",
    "ABORTED",
    (call) => once(coatcheckOf(call).follow().signal, "abort").then(sayBye.bind(undefined, call)),
  ],
  [
    "in a catch around followStream",
    "OK",
    (call) => readAll(call).catch(sayByeAndEnd.bind(undefined, call)),
  ],
  [
    "in a catch around a pipeline",
    "ABORTED",
    (call) => {
      const news = followStream(coatcheckOf(call), (signal) =>
        on(new EventEmitter(), "item", { signal }),
      );
      return pipeline(news, call, { end: false }).catch(sayBye.bind(undefined, call));
    },
  ],
];

it.for(FAREWELLS)("a farewell %s reaches the client, with %s", async ([, expected, handler]) => {
  const { open, bearer, revoke } = await start(handler);
  const { outcome, received } = await open("chat", bearer);

  await revoke();

  expect([await outcome, received]).toEqual([expected, ["bye", "now"]]);
});

it("a farewell reaches a client that resumes reading after the handler's end", async () => {
  const { open, bearer, revoke } = await start((call) => {
    coatcheckOf(call).follow().signal.addEventListener("abort", sayBye.bind(undefined, call));
  });
  const { call, served, outcome, received } = await open("feed", bearer);
  call.pause();
  for (let count = 0; count < 30; count += 1) served.write(LARGE);
  await eventually(() => call.readableLength >= call.readableHighWaterMark);
  served.once("close", () => call.resume());

  await revoke();

  expect([await outcome, received.slice(30)]).toEqual(["ABORTED", ["bye", "now"]]);
});

it("the manual's farewell reaches the client", async () => {
  const { chat } = await runRecipe<{ chat: Handler }>("farewell.ts", {}, "rpc.md");
  const { open, bearer, revoke } = await start(chat);
  const { outcome, received } = await open("chat", bearer);
  await eventually(() => received.length === 1);

  await revoke();

  expect([await outcome, received]).toEqual([REVOKED, ["a", "Goodbye"]]);
});

it("an upload's handler can send its own reply", async () => {
  const { open, bearer, revoke } = await start((call, done) =>
    readAll(call).catch(() => {
      done(null, { value: "partial" });
    }),
  );
  const { outcome, received } = await open("upload", bearer);

  await revoke();

  expect([await outcome, received]).toEqual(["OK", ["partial"]]);
});

it("a handler can log out after its first message, and then end its call", async () => {
  const { open, bearer } = await start(async (call) => {
    call.write({ value: "hello" });
    await coatcheckOf(call).logout();
    sayBye(call);
  });

  const { outcome, received } = await open("chat", bearer);

  expect([await outcome, received]).toEqual(["ABORTED", ["hello", "bye", "now"]]);
});

it.for([
  ["follows", "message"],
  ["follows", "half-close"],
  ["ignores", "message"],
  ["ignores", "half-close"],
])("a handler that %s its session and reads on gets no later %s", async ([kind, later]) => {
  const events: string[] = [];
  const { open, bearer, revoke, followers } = await start((call) => {
    if (kind === "follows") coatcheckOf(call).follow();
    call.on("data", ({ value }: Text) => events.push(value));
    for (const name of ["end", "cancelled", "close"]) call.on(name, () => events.push(name));
  });
  const { call, outcome } = await open("upload", bearer);
  await eventually(() => events.length === 1);

  await revoke();
  await eventually(() => followers() === 0);
  if (later === "message") call.write({ value: "b" });
  call.end();

  expect(await outcome).toBe(REVOKED);
  await eventually(() => events.includes("close"));
  expect(events).toEqual(["a", "cancelled", "close"]);
});

it("a handler's writes after the closing go nowhere", async () => {
  const { open, bearer, revoke } = await start((call) => {
    call.on("cancelled", () => call.write({ value: "late" }));
  });
  const { served, outcome, received } = await open("chat", bearer);

  await revoke();
  await outcome;
  for (let count = 0; count < 100; count += 1) served.write(LARGE);
  served.end();

  expect([await outcome, received, served.writableLength]).toEqual([REVOKED, [], 0]);
});

it("a notified handler can send only a few messages, and its truncated stream fails", async () => {
  const { open, bearer, revoke } = await start(async (call) => {
    await once(coatcheckOf(call).follow().signal, "abort");
    for (let count = 0; count < 1_000; count += 1) call.write({ value: "x".repeat(65_536) });
    call.end();
  });
  const { outcome, received } = await open("feed", bearer);

  await revoke();

  expect(await outcome).toBe(REVOKED);
  // The turn before the adapter's closing has room for a few writes too.
  expect(received.length).toBeLessThan(100);
});

it("a client that does not read cannot keep its call", async () => {
  const { open, bearer, revoke, shutDown } = await start(() => undefined);
  const { call, served } = await open("feed", bearer);
  call.pause();
  for (let count = 0; count < 100; count += 1) served.write(LARGE);
  await eventually(() => call.readableLength >= call.readableHighWaterMark);

  await revoke();

  await shutDown();
  expect(served.destroyed).toBe(true);
});

it("a later interceptor sees neither a half-close nor a made-up message", async () => {
  const { application, bearer, revoke } = await startApplication();
  const events: unknown[] = [];
  function observe(...[, call]: Parameters<ServerInterceptor>): ServerInterceptingCall {
    return new ServerInterceptingCall(call, {
      start: (listen) => {
        listen({
          onReceiveMessage: (message) => events.push(message),
          onReceiveHalfClose: () => events.push("half-close"),
          onCancel: () => events.push("cancel"),
        });
      },
    });
  }
  const { open } = await serve([coatcheck(application.sessions), observe], (call) => call.resume());
  const { outcome } = await open("upload", bearer);
  await eventually(() => events.length === 1);

  await revoke();

  expect([await outcome, events]).toEqual([REVOKED, [{ value: "a" }, "cancel"]]);
});

it("a call ends at a ban while a later interceptor still holds its metadata", async () => {
  const { application, bearer, revoke, followers } = await startApplication();
  function hold(...[, call]: Parameters<ServerInterceptor>): ServerInterceptingCall {
    return new ServerInterceptingCall(call, {
      start: (listen) => {
        listen({ onReceiveMetadata: () => undefined });
      },
    });
  }
  const { dialed } = await serve([coatcheck(application.sessions), hold], () => undefined);
  const { outcome } = dialed("chat", bearer);
  await eventually(() => followers() === 1);

  await revoke();

  expect(await outcome).toBe(REVOKED);
});

it("the status waits for a message that an earlier interceptor holds", async () => {
  const { application, bearer, revoke } = await startApplication();
  let release: (() => void) | undefined;
  function hold(...[, call]: Parameters<ServerInterceptor>): ServerInterceptingCall {
    return new ServerInterceptingCall(call, {
      sendMessage: (message, next) => (release = next.bind(undefined, message)),
    });
  }
  const { open } = await serve([hold, coatcheck(application.sessions)], (call) => {
    call.write({ value: "held" });
    call.on("cancelled", () => release?.());
  });
  const { outcome } = await open("feed", bearer);

  await revoke();

  expect(await outcome).toBe(REVOKED);
});

it("a guest's call gets its status if followStream makes a pipeline destroy it", async () => {
  const { open, admin } = await start(
    (call) => pipeline(followStream(coatcheckOf(call), call), call).catch(() => undefined),
    { rules: { [ACCOUNT.chat.path]: { allowAnonymous: true } } },
  );
  const { token } = await admin.create({});
  const { outcome } = await open("chat", { authorization: `Bearer ${token.reveal()}` });

  await admin.revoke({ token });

  expect(await outcome).toBe(REVOKED);
});

it("a stream that opens on a stale session ends if the outage lasts", async () => {
  const site = await startApplication({ maxStalenessMs: 6_000, followUnprovenMaxMs: 1_000 });
  const auth = coatcheck(site.application.sessions, { maxStaleOnErrorMs: 300_000 });
  const { open } = await serve([auth], (call) => {
    call.write({ value: coatcheckOf(call).validation.kind });
    if (coatcheckOf(call).validation.kind === "valid") call.end();
  });
  expect(await (await open("feed", site.bearer)).outcome).toBe("OK");
  await site.outage();

  const { outcome, received } = await open("feed", site.bearer);

  expect([await outcome, received]).toEqual(["UNAVAILABLE unavailable", ["stale"]]);
});

it("a delegated stream ends with its token, which the manual's lifetimeMs prolongs", async () => {
  const { gateway, orders, token, clock } = await startDelegating({ header_lifetime: "5m" });
  const { open } = await serve([coatcheck(orders, { acceptDelegation: true })], () => undefined);
  function feed(_request: object, metadata: Metadata): ReturnType<typeof open> {
    return open("feed", metadata.getMap() as Record<string, string>);
  }
  const { openFeed } = await runRecipe<{
    openFeed: (coatcheck: RequestSession) => ReturnType<typeof open>;
  }>("stream.js", { orders: { feed } }, "delegation.md");
  const caller = await gateOf(gateway, {})(token);
  const short = await open("feed", await delegationHeaders(caller, { audience: ["orders"] }));
  const long = await openFeed(caller);

  await clock.advance(20 * 60_000);
  expect(await short.outcome).toBe("UNAUTHENTICATED expired-absolute");
  await gateway.revokeSubject("ada");

  expect(await long.outcome).toBe(REVOKED);
});

it.for(["nothing else", "a second copy of the SDK", "a listener that rethrows if it is alone"])(
  "beside %s, a ban does not crash a server whose handler has no catch, but the handler's own error does",
  async (neighbour) => {
    const authority = await deployment.startAuthority();
    const sessions = deployment.sdk(authority);
    const child = deployment.startChild("test/adapters/rpc/careless-process.ts", {
      args: [authority.address, neighbour],
    });
    const ports = (await child.waitForLine(/^ports ([\d,]+)$/))[1]?.split(",") ?? [];
    async function chat(subject: string, port = "") {
      const client = deployment.use(new Client(`127.0.0.1:${port}`, credentials.createInsecure()));
      const metadata = new Metadata();
      metadata.set(
        "authorization",
        `Bearer ${(await sessions.create({ subject })).token.reveal()}`,
      );
      const encode = Buffer.from.bind(Buffer) as (text: string) => Buffer;
      const call = client.makeBidiStreamRequest("/shop.Account/Chat", encode, String, metadata);
      call.write("hello");
      expect(await once(call, "data")).toEqual(["hello"]);
      return call;
    }
    const calls = await Promise.all(ports.map((port) => chat("ada", port)));
    const banned = calls.map((call) => once(call, "error"));

    await sessions.revokeSubject("ada");

    for (const error of banned)
      expect(await error).toMatchObject([{ code: status.UNAUTHENTICATED }]);
    const call = await chat("bob", ports[0]);
    call.write("fail");
    await once(call, "error");
    expect((await child.exited).code).toBe(1);
    expect(child.stderr).toContain("The handler's own fault");
  },
);
