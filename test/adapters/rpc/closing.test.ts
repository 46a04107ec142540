// Handlers that do not follow their session, whose streams the interceptors must close (P-169).

import { once } from "node:events";
import { createServer as createHttp2 } from "node:http2";
import { Readable } from "node:stream";

import type { SessionClient } from "@coatcheck/client";
import * as forConnect from "@coatcheck/client/connect";
import * as forGrpc from "@coatcheck/client/grpc";
import { connectNodeAdapter } from "@connectrpc/connect-node";
import { Server, type ServerDuplexStream, type ServiceDefinition } from "@grpc/grpc-js";
import { createServer } from "nice-grpc";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { Account } from "../web/frameworks/connect-service.ts";
import { listen, startApplication } from "./application.ts";
import { bind, dial } from "./frameworks/grpc.ts";
import { ACCOUNT, type Text } from "./frameworks/nice-grpc.ts";

type Options = Pick<forGrpc.GrpcOptions, "rules">;
type Handler = (
  input: AsyncIterable<Text> | Text[],
  call: { signal: AbortSignal; coatcheck: () => forGrpc.RequestSession },
) => AsyncIterable<Text>;
type Serve = (sessions: SessionClient, handler: Handler, options: Options) => Promise<string>;

const METHODS = ["upload", "feed", "chat"] as const;
const REVOKED = "UNAUTHENTICATED revoked";

async function last(messages: AsyncIterable<Text>): Promise<Text> {
  return ((await Readable.from(messages).toArray()) as Text[]).at(-1) ?? { value: "" };
}

function methodsOf<Context extends { signal: AbortSignal }>(
  handler: Handler,
  coatcheckOf: (context: Context) => forGrpc.RequestSession,
) {
  function run(input: Parameters<Handler>[0], context: Context): AsyncIterable<Text> {
    return handler(input, { signal: context.signal, coatcheck: () => coatcheckOf(context) });
  }
  return {
    me: (request: Text) => Promise.resolve(request),
    upload: (input: AsyncIterable<Text>, context: Context) => last(run(input, context)),
    feed: (request: Text, context: Context) => run([request], context),
    chat: run,
  };
}

const SERVERS = Object.entries<Serve>({
  "grpc-js": (sessions, handler, options) => {
    type Call = ServerDuplexStream<Text, Text> & { request?: Text };
    function run(call: Call): AsyncIterable<Text> {
      const ended = new AbortController();
      call.on("cancelled", ended.abort.bind(ended));
      const input = call.request ? [call.request] : call.iterator({ destroyOnReturn: false });
      return handler(input, { signal: ended.signal, coatcheck: () => forGrpc.coatcheckOf(call) });
    }
    async function write(call: Call): Promise<void> {
      for await (const message of run(call)) call.write(message);
      call.end();
    }
    function send(call: Call): void {
      write(call).catch((error: unknown) => call.emit("error", error));
    }
    const server = new Server({ interceptors: [forGrpc.coatcheck(sessions, options)] });
    server.addService(ACCOUNT as unknown as ServiceDefinition, {
      me: (call: Call, done: (error: null, reply?: Text) => void) => {
        done(null, call.request);
      },
      upload: (call: Call, done: (error: unknown, reply?: Text) => void) => {
        last(run(call)).then(done.bind(undefined, null), done);
      },
      feed: send,
      chat: send,
    });
    return bind(server);
  },
  "nice-grpc": async (sessions, handler, options) => {
    const server = createServer({ interceptors: [forGrpc.coatcheck(sessions, options)] });
    server.add(ACCOUNT, methodsOf(handler, forGrpc.coatcheckOf as never));
    onTestFinished(() => {
      server.forceShutdown();
    });
    return `127.0.0.1:${await server.listen("127.0.0.1:0")}`;
  },
  Connect: async (sessions, handler, options) => {
    const adapter = connectNodeAdapter({
      routes: (router) =>
        router.service(Account, methodsOf(handler, forConnect.coatcheckOf as never)),
      interceptors: [forConnect.coatcheck(sessions, options)],
    });
    return new URL(await listen(createHttp2(adapter))).host;
  },
});

function forEveryMethod(rule: forGrpc.Rule | "optional"): Options {
  return { rules: Object.fromEntries(METHODS.map((name) => [ACCOUNT[name].path, rule])) };
}

describe.for(SERVERS)("in %s", ([, serve]) => {
  /** Serves a handler that echoes its input, and then the application's items. */
  async function start(options: Options = {}, first?: (caller: forGrpc.RequestSession) => unknown) {
    const site = await startApplication();
    const { application } = site;
    /** The messages that the handlers read, and how their input ended. */
    const seen: string[] = [];
    async function* handle(...[input, { signal, coatcheck }]: Parameters<Handler>) {
      await first?.(coatcheck());
      const items = application.subscribe(signal);
      try {
        for await (const { value } of input) {
          seen.push(value);
          yield { value };
        }
        seen.push("complete");
      } catch (error) {
        seen.push("interrupted");
        throw error;
      }
      for await (const [value] of items) yield { value };
    }
    const dialed = dial(await serve(application.sessions, handle, options));
    async function open(...call: Parameters<typeof dialed>) {
      const count = seen.length;
      const stream = dialed(...call);
      await eventually(() => seen.length > count);
      return stream;
    }
    async function complete({ call, outcome }: ReturnType<typeof dialed>) {
      call.end();
      application.emit("end");
      return await outcome;
    }
    return {
      ...{ ...site, seen, dialed, open, complete },
      ban: (subject = "ada") => application.sessions.revokeSubject(subject),
      released: () => eventually(() => site.followers() + application.subscribers === 0),
    };
  }

  describe.for(METHODS)("%s", (method) => {
    it("ends at a ban, and its handler learns of it", async () => {
      const { open, bearer, admin, seen, released } = await start();
      const { outcome } = await open(method, bearer);

      await admin.revokeSubject("ada");

      expect(await outcome).toBe(REVOKED);
      await released();
      await eventually(() => seen.length === 2);
      expect(seen).toEqual(["a", method === "feed" ? "complete" : "interrupted"]);
    });

    it("has one follower until it completes, and survives another user's ban", async () => {
      const { open, bearer, ban, followers, complete, released } = await start({}, (caller) =>
        caller.follow(),
      );
      const stream = await open(method, bearer);

      await ban("bob");

      expect([followers(), await complete(stream)]).toEqual([1, "OK"]);
      await released();
    });

    it("stays open with follow: false", async () => {
      const { open, bearer, ban, followers, complete } = await start(
        forEveryMethod({ follow: false }),
      );
      const stream = await open(method, bearer);
      expect(followers()).toBe(0);

      await ban();

      expect(await complete(stream)).toBe("OK");
    });
  });

  it("a unary call has no follower", async () => {
    const { dialed, bearer, application } = await start();
    const follow = vi.spyOn(application.sessions, "follow");

    expect(await dialed("me", bearer).outcome).toBe("OK");
    expect(follow).not.toHaveBeenCalled();
  });

  it("an optional method ends for a user, and not for a guest or a visitor", async () => {
    const { open, bearer, admin, ban, followers, complete } = await start(
      forEveryMethod("optional"),
    );
    const { token } = await admin.create({});
    const guest = await open("chat", { authorization: `Bearer ${token.reveal()}` });
    const [visitor, user] = [await open("chat", {}), await open("chat", bearer)];
    expect(followers()).toBe(1);

    await admin.revoke({ token });
    await ban();

    expect(await user.outcome).toBe(REVOKED);
    expect(await Promise.all([complete(guest), complete(visitor)])).toEqual(["OK", "OK"]);
  });

  it.for([
    ["a visitor's login", false, (caller) => caller.login({ subject: "bob" }), "bob"],
    ["a user's login", true, (caller) => caller.login({ subject: "bob" }), "bob"],
    ["a rotation", true, (caller) => caller.rotate({ trigger: "reauthentication" }), "ada"],
  ] satisfies [string, boolean, Parameters<typeof start>[1], string][])(
    "a call continues after %s in its handler, and ends with the new session",
    async ([, hasToken, change, subject]) => {
      const site = await start(forEveryMethod("optional"), change);
      const { call, received, outcome } = await site.open("chat", hasToken ? site.bearer : {});
      await site.ban("carol");
      call.write({ value: "b" });
      await eventually(() => received.length === 2);

      await site.ban(subject);

      expect(await outcome).toBe(REVOKED);
    },
  );

  it("a call completes after a logout in its handler", async () => {
    const { open, bearer, complete } = await start({}, (caller) => caller.logout());

    expect(await complete(await open("upload", bearer))).toBe("OK");
  });

  it("a handler that follows the session sends its last message and status", async () => {
    const { application, bearer, revoke } = await startApplication();
    async function* handle(...[input, { coatcheck }]: Parameters<Handler>) {
      try {
        yield* forGrpc.followStream(coatcheck(), input as AsyncIterable<Text>);
      } catch {
        yield { value: "bye" };
      }
    }
    const { received, outcome } = dial(await serve(application.sessions, handle, {}))(
      "chat",
      bearer,
    );
    await eventually(() => received.length === 1);

    await revoke();

    expect([await outcome, received]).toEqual(["OK", ["a", "bye"]]);
  });

  it("an upload whose rest the handler has not read does not look complete", async () => {
    const { application, bearer, revoke } = await startApplication();
    const seen: string[] = [];
    async function* handle(...[input, { signal }]: Parameters<Handler>) {
      try {
        for await (const message of input) {
          seen.push(message.value);
          yield message;
          await once(signal, "abort");
        }
        seen.push("complete");
      } catch {
        seen.push("interrupted");
      }
    }
    const { call } = dial(await serve(application.sessions, handle, {}))("upload", bearer);
    call.end({ value: "b" });
    await eventually(() => seen.length === 1);

    await revoke();

    await eventually(() => seen.length === 2);
    expect(seen).toEqual(["a", "interrupted"]);
  });

  it("a client that does not read cannot keep its handler", async () => {
    const { open, bearer, ban, application, released } = await start();
    const { call } = await open("feed", bearer);
    call.pause();
    for (let count = 0; count < 200; count += 1) application.emit("item", "x".repeat(65_536));
    await eventually(() => call.readableLength >= call.readableHighWaterMark);

    await ban();

    await released();
    expect(application.subscribers).toBe(0);
  });
});
