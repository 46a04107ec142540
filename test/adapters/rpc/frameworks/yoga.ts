import type { Server } from "node:http";
import { createRequire } from "node:module";

import type { RequestSession } from "@coatcheck/client/http";
import { type Client, type ClientOptions, createClient } from "graphql-ws";
import { onTestFinished } from "vitest";
import { WebSocket } from "ws";

import {
  type Application,
  eventsOf,
  type Framework,
  listen,
  runRecipe,
  type SentHeaders,
} from "../application.ts";

// Importing Yoga's types would add the DOM library to all tests, which changes the type of `fetch`.
const { createSchema } = createRequire(import.meta.url)("graphql-yoga") as {
  createSchema: (definition: object) => unknown;
};

interface Result {
  readonly data?: Record<string, unknown> | null;
  readonly errors?: readonly { readonly extensions?: Record<string, unknown> }[];
}

/** Serves a schema with the manual's recipe. */
export async function serveYoga(application: Application, plugins: unknown[] = []) {
  const schema = createSchema({
    typeDefs: "type Query { me: String } type Subscription { feed: String }",
    resolvers: {
      Query: {
        me: (_root: unknown, _args: unknown, { coatcheck }: { coatcheck: RequestSession }) =>
          application.me(coatcheck),
      },
      Subscription: {
        feed: { subscribe: () => application.subscribe(), resolve: ([item]: [string]) => item },
      },
    },
  });
  const { sessions } = application;
  const { server } = await runRecipe<{ server: Server }>(
    "graphql.ts",
    {
      sessions,
      schema,
      plugins,
    },
    "graphql.md",
  );
  return { server, url: `${await listen(server)}/graphql` };
}

export function socketClient(
  url: string,
  headers: SentHeaders,
  options?: Partial<ClientOptions>,
): Client {
  const client = createClient({
    url: url.replace("http", "ws"),
    // If the adapter closes the socket of an ended session, the next socket reports the refusal.
    retryAttempts: 1,
    retryWait: () => Promise.resolve(),
    webSocketImpl: class extends WebSocket {
      constructor(address: string, protocol: string) {
        super(address, protocol, { headers });
      }
    },
    ...options,
  });
  onTestFinished(() => client.dispose());
  return client;
}

type Send = (query: string, headers: SentHeaders, signal?: AbortSignal) => AsyncIterable<Result>;

function onYoga(transport: (url: string) => Send): Framework {
  return async (application) => {
    const send = transport((await serveYoga(application)).url);
    async function run(results: AsyncIterable<Result>, onItem: (item: string) => void) {
      for await (const { data, errors } of results) {
        if (errors !== undefined) throw new AggregateError(errors);
        onItem(Object.values(data ?? {}).join());
      }
    }
    return {
      codes: {
        unauthenticated: "UNAUTHENTICATED",
        forbidden: "FORBIDDEN",
        conflict: "CONFLICT",
        unavailable: "UNAVAILABLE",
        internal: "INTERNAL_SERVER_ERROR",
      },
      codeOf: (error) =>
        ((Array.isArray(error) ? { errors: error } : error) as Result).errors?.[0]?.extensions?.[
          "code"
        ],
      async me(headers) {
        let subject = "";
        await run(send("{ me }", headers), (item) => (subject = item));
        return subject;
      },
      feed: (headers, onItem, signal) =>
        run(send("subscription { feed }", headers, signal), onItem),
    };
  };
}

export const onYogaHttp = onYoga(
  (url) =>
    async function* (query, headers, signal) {
      const accept = signal === undefined ? "application/json" : "text/event-stream";
      const response = await fetch(url, {
        method: "POST",
        headers: { ...headers, accept, "content-type": "application/json" },
        body: JSON.stringify({ query }),
        signal: signal ?? null,
      });
      if (signal === undefined) yield (await response.json()) as Result;
      else
        for await (const { type, data } of eventsOf(response))
          if (type === "next") yield JSON.parse(data) as Result;
    },
);

export const onYogaSocket = onYoga((url) => (query, headers, signal) => {
  const results = socketClient(url, headers).iterate({ query });
  signal?.addEventListener("abort", () => {
    results.return?.().catch(() => undefined);
  });
  return results as AsyncIterable<Result>;
});
