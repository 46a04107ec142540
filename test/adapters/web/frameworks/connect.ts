import { createServer } from "node:http";

import { coatcheck, coatcheckOf } from "@coatcheck/client/connect";
import { Code, ConnectError, createClient, type HandlerContext } from "@connectrpc/connect";
import { codeToHttpStatus } from "@connectrpc/connect/protocol-connect";
import { connectNodeAdapter, createConnectTransport } from "@connectrpc/connect-node";

import { Account } from "./connect-service.ts";
import { type Framework, type OpenResponse, OWN_HEADERS, RULES, serve } from "./framework.ts";

const METHODS = { open: "logIn", user: "me", guest: "read", strong: "pay" } as const;

export const onConnect: Framework = async ({ sessions, options, handle }) => {
  const auth = coatcheck(sessions, {
    ...options,
    rules: {
      "/shop.Account/LogIn": "optional",
      "/shop.Account/Read": RULES.guest,
      "/shop.Account/Pay": RULES.strong,
    },
    binding: (request) => ({ ipAddress: "127.0.0.1", ...options.binding?.(request) }),
  });
  async function unary(_request: unknown, context: HandlerContext): Promise<{ value: string }> {
    const value = await handle(coatcheckOf(context), context.requestHeader.get("x-handler"));
    for (const [name, own] of Object.entries(OWN_HEADERS)) context.responseHeader.set(name, own);
    return { value };
  }
  async function* feed(_request: unknown, { signal }: HandlerContext) {
    yield { value: "open" };
    await new Promise((resolve) => {
      signal.addEventListener("abort", resolve);
    });
  }
  const handler = connectNodeAdapter({
    interceptors: [auth],
    routes: (router) =>
      router.service(Account, { logIn: unary, me: unary, read: unary, pay: unary, feed }),
  });
  const { port, close } = await serve(createServer(handler));
  const baseUrl = `http://127.0.0.1:${port}`;
  const client = createClient(Account, createConnectTransport({ baseUrl, httpVersion: "1.1" }));
  return {
    close,
    send: ({ route, headers }) =>
      new Promise((resolve) => {
        const left = new AbortController();
        function begin(status: number, header: Headers, body: Promise<string>): void {
          resolve({
            ...describe(header),
            status,
            body,
            disconnect: left.abort.bind(left, undefined),
          });
        }
        const call = {
          headers,
          signal: left.signal,
          onHeader(header: Headers) {
            begin(200, header, body);
          },
        };
        async function read(): Promise<string> {
          if (route !== "feed") return (await client[METHODS[route]]({}, call)).value;
          let all = "";
          try {
            for await (const { value } of client.feed({}, call)) all += value;
          } catch (error) {
            if (all === "") throw error;
          }
          return all;
        }
        const body = read().catch((error: unknown) => {
          const { code, metadata, rawMessage: message } = ConnectError.from(error, Code.Internal);
          const refusal = JSON.stringify({ code: metadata.get("coatcheck-refusal"), message });
          begin(codeToHttpStatus(code), metadata, Promise.resolve(refusal));
          return refusal;
        });
      }),
  };
};

function describe(header: Headers): Omit<OpenResponse, "status" | "body" | "disconnect"> {
  const pushbackMs = header.get("grpc-retry-pushback-ms");
  return {
    cookies: header.getSetCookie(),
    retryAfter: pushbackMs === null ? undefined : String(Number(pushbackMs) / 1_000),
    cacheControl: header.get("cache-control") ?? undefined,
    header: (name) => header.get(name) ?? undefined,
  };
}
