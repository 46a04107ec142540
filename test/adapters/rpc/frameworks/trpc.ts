import type { RequestSession } from "@coatcheck/client/http";
import { createTRPCClient, httpBatchLink, httpSubscriptionLink, routerType } from "@trpc/client";
import type { initTRPC } from "@trpc/server";
import { createHTTPServer } from "@trpc/server/adapters/standalone";

import {
  type Application,
  eventsOf,
  type Framework,
  listen,
  runRecipe,
  type SentHeaders,
} from "../application.ts";

interface Context {
  coatcheck: RequestSession;
  ended: AbortSignal;
}

type Trpc = ReturnType<ReturnType<typeof initTRPC.context<Context>>["create"]>;

/** Serves a router that is built on the manual's recipe. */
export async function serveTrpc(application: Application) {
  const { t, userProcedure, createContext } = await runRecipe<{
    t: Trpc;
    userProcedure: Trpc["procedure"];
    createContext: () => Promise<Context>;
  }>("trpc.ts", { sessions: application.sessions }, "trpc.md");
  const router = t.router({
    me: userProcedure.mutation(({ ctx }) => application.me(ctx.coatcheck)),
    open: t.procedure.mutation(({ ctx }) => application.me(ctx.coatcheck)),
    pages: userProcedure.query(({ ctx }) => application.feed(ctx.ended)),
    echo: userProcedure.input(String).mutation(({ input }) => input),
    feed: userProcedure.subscription(({ ctx }) => application.feed(ctx.ended)),
  });
  const reported: string[] = [];
  const server = createHTTPServer({
    router,
    createContext,
    onError: ({ error }) => void reported.push(error.code),
  });
  return { router, reported, url: await listen(server) };
}

export type Router = Awaited<ReturnType<typeof serveTrpc>>["router"];

/** An `EventSource` that sends headers, and does not reconnect. */
class FetchEventSource extends EventTarget {
  readonly CONNECTING = 0;
  readonly OPEN = 1;
  readonly CLOSED = 2;
  readonly #closed = new AbortController();
  readyState = 0;

  constructor(url: string, init?: { headers?: SentHeaders; withCredentials?: boolean }) {
    super();
    this.#read(url, init?.headers ?? {}).catch(() => {
      this.readyState = this.CLOSED;
      this.dispatchEvent(new Event("error"));
    });
  }

  close(): void {
    this.#closed.abort();
  }

  async #read(url: string, headers: SentHeaders): Promise<void> {
    const response = await fetch(url, { headers, signal: this.#closed.signal });
    if (response.status !== 200) throw new Error("An EventSource accepts only 200");
    this.readyState = this.OPEN;
    for await (const { type, data } of eventsOf(response))
      this.dispatchEvent(Object.assign(new Event(type), { data }));
  }
}

export const onTrpc: Framework = async (application) => {
  const { url } = await serveTrpc(application);
  return {
    codes: {
      unauthenticated: "UNAUTHORIZED",
      forbidden: "FORBIDDEN",
      conflict: "CONFLICT",
      unavailable: "SERVICE_UNAVAILABLE",
      internal: "INTERNAL_SERVER_ERROR",
    },
    codeOf: (error) => (error as { data?: { code: string } }).data?.code,
    me: (headers) =>
      createTRPCClient({
        router: routerType<Router>(),
        links: [httpBatchLink({ url, headers })],
      }).me.mutate(),
    feed: (headers, onData, signal) =>
      new Promise((onComplete, onError) => {
        const link = httpSubscriptionLink({
          url,
          EventSource: FetchEventSource as never,
          eventSourceOptions: { headers } as never,
        });
        const subscription = createTRPCClient({
          router: routerType<Router>(),
          links: [link],
        }).feed.subscribe(undefined, {
          onData,
          onComplete,
          onError,
          onConnectionStateChange({ error }) {
            if (error !== null) onError(error);
          },
        });
        signal.addEventListener("abort", () => {
          subscription.unsubscribe();
        });
      }),
  };
};
