import { EventEmitter, once } from "node:events";
import { PassThrough, type Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";

import type { SessionClientOptions } from "@coatcheck/client";
import { coatcheck, coatcheckOf, followStream, toStatus } from "@coatcheck/client/grpc";
import { Server, type ServerDuplexStream, type ServiceDefinition } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { runRecipe, startApplication } from "./application.ts";
import { bind, dial } from "./frameworks/grpc.ts";
import { ACCOUNT, type Text } from "./frameworks/nice-grpc.ts";

type Call = ServerDuplexStream<Text, Text>;

const REVOKED = "UNAUTHENTICATED revoked";
const IMPATIENT = { maxStalenessMs: 6_000, followUnprovenMaxMs: 1_000 };

async function* echo(messages: AsyncIterable<Text>): AsyncIterable<Text> {
  yield* messages;
}

function shutDown(server: Server): Promise<void> {
  return promisify(server.tryShutdown.bind(server))();
}

describe("the manual's grpc-js service", () => {
  async function start(logic: object = {}, options?: Partial<SessionClientOptions>) {
    const site = await startApplication(options);
    const saved: Text[] = [];
    const variables = {
      sessions: site.application.sessions,
      Account: ACCOUNT,
      replies: echo,
      async *news(signal: AbortSignal) {
        const later = site.application.subscribe(signal);
        yield { value: "a" };
        for await (const [value] of later) yield { value };
      },
      save(parts: Text[]) {
        saved.push(...parts);
        return parts[0];
      },
      ...logic,
    };
    const { server } = await runRecipe<{ server: Server }>("grpc.ts", variables, "rpc.md");
    return { ...site, server, saved, open: dial(await bind(server)) };
  }

  it("serves a unary call, and refuses every kind of call without a token", async () => {
    const { open, bearer } = await start();
    const { outcome, received } = open("me", bearer);

    expect([await outcome, received]).toEqual(["OK", ["ada"]]);
    for (const method of ["me", "upload", "feed", "chat"] as const)
      expect(await open(method, {}).outcome).toBe("UNAUTHENTICATED no-token");
  });

  describe.for(["upload", "feed", "chat"] as const)("in %s", (method) => {
    async function opened() {
      const site = await start();
      const stream = site.open(method, site.bearer);
      await eventually(() => site.followers() > 0);
      async function released(): Promise<void> {
        await eventually(() => site.followers() + site.application.subscribers === 0);
        await shutDown(site.server);
      }
      return { ...site, ...stream, released };
    }

    it("completes after a periodic rotation", async () => {
      const { retireToken, call, application, outcome, received, released } = await opened();

      await retireToken();
      call.end();
      application.emit("end");

      expect([await outcome, received]).toEqual(["OK", ["a"]]);
      await released();
    });

    it("ends at a logout", async () => {
      const { revoke, outcome, saved, released } = await opened();

      await revoke();

      expect([await outcome, saved]).toEqual([REVOKED, []]);
      await released();
    });

    it("releases the handler if the client leaves", async () => {
      const { call, outcome, released } = await opened();

      call.cancel();

      expect(await outcome).toBe("CANCELLED");
      await released();
    });
  });

  it("ends every stream as unavailable if an outage lasts", async () => {
    const { open, bearer, followers, outage, server } = await start({}, IMPATIENT);
    const streams = [open("upload", bearer), open("feed", bearer), open("chat", bearer)];
    await eventually(() => followers() === 3);

    await outage();

    for (const { outcome } of streams) expect(await outcome).toBe("UNAVAILABLE unavailable");
    await shutDown(server);
  });

  it.for(["before", "after"])("ends a chat that is stuck %s the last message", async (when) => {
    const { open, bearer, revoke, server } = await start({
      async *replies(messages: AsyncIterable<Text>) {
        const input = messages[Symbol.asyncIterator]();
        await input.next();
        if (when === "after") await input.next();
        yield { value: "busy" };
        await new Promise(() => undefined);
      },
    });
    const { call, received, outcome } = open("chat", bearer);
    call.end();
    await eventually(() => received.length === 1);

    await revoke();

    expect(await outcome).toBe(REVOKED);
    await shutDown(server);
  });

  it("reports a handler's own error as internal", async () => {
    const { open, bearer } = await start({
      async *replies(messages: AsyncIterable<Text>) {
        for await (const { value } of messages) yield JSON.parse(value);
      },
    });

    expect(await open("chat", bearer).outcome).toBe("INTERNAL");
  });
});

describe("a bidirectional grpc-js handler under followStream", () => {
  async function start(handle: (call: Call) => Promise<void>) {
    const site = await startApplication();
    const server = new Server({ interceptors: [coatcheck(site.application.sessions)] });
    server.addService(ACCOUNT as unknown as ServiceDefinition, {
      chat(call: Call) {
        handle(call).then(
          () => call.end(),
          (error: unknown) => call.emit("error", toStatus(error)),
        );
      },
    });
    const stream = dial(await bind(server))("chat", site.bearer);
    await eventually(() => stream.received.length === 1);
    return { ...site, ...stream, server };
  }

  it.for([
    ["the call", (call: Call) => call],
    ["a generator that reads the call", echo],
  ] as const)("ends if it is busy at a logout, and follows %s", async ([, sourceOf]) => {
    const work = new EventEmitter();
    const { revoke, followers, outcome, server } = await start(async (call) => {
      for await (const message of followStream<Text>(coatcheckOf(call), sourceOf(call))) {
        call.write(message);
        await once(work, "done");
      }
    });

    await revoke();
    await eventually(() => followers() === 0);
    work.emit("done");

    expect(await outcome).toBe(REVOKED);
    await shutDown(server);
  });

  it("ends at a logout if a pipeline destroys the call", async () => {
    const { revoke, outcome, server } = await start((call) =>
      pipeline(followStream(coatcheckOf(call), call), call as Writable),
    );

    await revoke();

    expect(await outcome).toBe(REVOKED);
    await shutDown(server);
  });

  it("can send its own last message and status after a logout", async () => {
    const { revoke, outcome, received } = await start(async (call) => {
      const messages = followStream(coatcheckOf(call), call);
      await pipeline(messages, call as Writable, { end: false }).catch(() =>
        call.write({ value: "bye" }),
      );
    });

    await revoke();

    expect([await outcome, received]).toEqual(["OK", ["a", "bye"]]);
  });

  it("keeps the call open after a break, but closes any other stream", async () => {
    const other = new PassThrough({ objectMode: true });
    const { outcome } = await start(async (call) => {
      for await (const message of followStream<Text>(coatcheckOf(call), call)) {
        other.write(message);
        break;
      }
      for await (const message of followStream<Text>(coatcheckOf(call), other)) {
        call.write(message);
        break;
      }
    });

    expect([await outcome, other.destroyed]).toEqual(["OK", true]);
  });
});
