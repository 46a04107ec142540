import type { SessionClient } from "@coatcheck/client";
import { Code } from "@connectrpc/connect";
import { Metadata } from "nice-grpc";
import { describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { Application, type SentHeaders, startApplication } from "./application.ts";
import { type PROTOCOLS, serveConnect } from "./frameworks/connect.ts";
import { serveNiceGrpc, type Text } from "./frameworks/nice-grpc.ts";

interface Methods {
  upload: (messages: AsyncIterable<Text>) => Promise<Text>;
  chat: (messages: AsyncIterable<Text>) => AsyncIterable<Text>;
}

type Serve = (
  sessions: SessionClient,
  methods: Methods,
) => Promise<(headers: SentHeaders, signal: AbortSignal) => Methods>;

function inConnect(protocol: keyof typeof PROTOCOLS): Serve {
  return async (sessions, methods) => {
    const client = await serveConnect(sessions, methods, { protocol });
    return (headers, signal) => ({
      upload: (messages) => client.upload(messages, { headers, signal }),
      chat: (messages) => client.chat(messages, { headers, signal }),
    });
  };
}

const inNiceGrpc: Serve = async (sessions, methods) => {
  const client = await serveNiceGrpc(sessions, methods);
  return (headers, signal) => ({
    upload: (messages) => client.upload(messages, { metadata: Metadata(headers), signal }),
    chat: (messages) => client.chat(messages, { metadata: Metadata(headers), signal }),
  });
};

const SERVERS = Object.entries({
  "Connect with its own protocol": inConnect("Connect"),
  "Connect with gRPC": inConnect("gRPC"),
  "Connect with gRPC-Web": inConnect("gRPC-Web"),
  "nice-grpc": inNiceGrpc,
});

describe.for(SERVERS)("in %s", ([, serve]) => {
  describe.for(["upload", "chat"] as const)("the request stream of %s", (method) => {
    async function start(work?: Promise<void>) {
      const site = await startApplication();
      /** The messages that the handler read, and how its input ended. */
      const seen: string[] = [];
      async function* chat(messages: AsyncIterable<Text>): AsyncIterable<Text> {
        let end = "interrupted";
        try {
          for await (const { value } of messages) {
            seen.push(value);
            await work;
            yield { value };
          }
          end = "complete";
        } finally {
          seen.push(end);
        }
      }
      const connect = await serve(site.application.sessions, {
        chat,
        upload: (messages) => joined(chat(messages)),
      });
      const [input, left] = [new Application(site.admin), new AbortController()];
      function call(headers: SentHeaders): Promise<unknown> {
        async function* messages(): AsyncIterable<Text> {
          const later = input.subscribe();
          yield { value: "a" };
          for await (const [value] of later) yield { value };
        }
        const client = connect(headers, left.signal);
        return (
          method === "chat" ? joined(client.chat(messages())) : client.upload(messages())
        ).then(
          ({ value }) => value,
          (error: unknown) => (error as { code?: Code }).code,
        );
      }
      return { ...site, seen, input, left, call };
    }

    it("reaches the handler, and releases its follower at the end", async () => {
      const { call, bearer, seen, input, followers } = await start();
      const result = call(bearer);
      await eventually(() => seen.length === 1 && followers() > 0);

      input.emit("item", "b");
      input.emit("end");

      expect([await result, seen]).toEqual(["ab", ["a", "b", "complete"]]);
      await eventually(() => followers() === 0);
    });

    it("is refused without a token and during an outage", async () => {
      const { call, bearer, seen, outage } = await start();

      expect(await call({})).toBe(Code.Unauthenticated);
      await outage();
      expect([await call(bearer), seen]).toEqual([Code.Unavailable, []]);
    });

    it("is interrupted by a revocation while it is idle", async () => {
      const { call, bearer, seen, revoke, followers } = await start();
      const result = call(bearer);
      await eventually(() => seen.length === 1);

      await revoke();

      expect(await result).toBe(Code.Unauthenticated);
      await eventually(() => seen.length === 2);
      expect([seen, followers()]).toEqual([["a", "interrupted"], 0]);
      expect(await call(bearer)).toBe(Code.Unauthenticated);
    });

    it("is interrupted by a revocation while the handler is busy", async () => {
      const { call, bearer, seen, revoke } = await start(new Promise(() => undefined));
      const result = call(bearer);
      await eventually(() => seen.length === 1);

      await revoke();

      expect(await result).toBe(Code.Unauthenticated);
    });

    it("survives a periodic rotation", async () => {
      const { call, bearer, seen, input, retireToken } = await start();
      const result = call(bearer);
      await eventually(() => seen.length === 1);

      await retireToken();
      input.emit("end");

      expect(await result).toBe("a");
    });

    it("releases its follower and its handler if the client leaves", async () => {
      const { call, bearer, seen, left, followers } = await start();
      const result = call(bearer);
      await eventually(() => seen.length === 1);

      left.abort();

      expect(await result).not.toBe("a");
      await eventually(() => seen.length === 2 && followers() === 0);
    });
  });
});

async function joined(messages: AsyncIterable<Text>): Promise<Text> {
  let value = "";
  for await (const message of messages) value += message.value;
  return { value };
}
