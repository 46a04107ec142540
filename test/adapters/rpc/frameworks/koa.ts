import { createServer, type RequestListener } from "node:http";

import type { RequestSession } from "@coatcheck/client/http";
import Koa from "koa";

import { eventsOf, type Framework, listen, runRecipe } from "../application.ts";

export const onKoa: Framework = async (application) => {
  const { withSession } = await runRecipe<{ withSession: Koa.Middleware }>(
    "koa.ts",
    { sessions: application.sessions },
    "koa.md",
  );
  const { sendEvents } = await runRecipe<{
    sendEvents: (ctx: unknown, source: (signal: AbortSignal) => AsyncIterable<unknown>) => void;
  }>("events.ts", {}, "koa.md");
  const app = new Koa<{ coatcheck: RequestSession }>();
  app.silent = true;
  app.use(withSession).use(async (ctx) => {
    await ctx.state.coatcheck.require();
    if (ctx.path === "/feed") sendEvents(ctx, (signal) => application.feed(signal));
    else ctx.body = await application.me(ctx.state.coatcheck);
  });
  const url = await listen(createServer(app.callback() as RequestListener));
  async function request(path: string, init: RequestInit): Promise<Response> {
    const response = await fetch(url + path, init);
    if (!response.ok) throw new Error("Refused", { cause: response });
    return response;
  }
  return {
    codes: { unauthenticated: 401, forbidden: 403, conflict: 409, unavailable: 503, internal: 500 },
    codeOf: (error) => (error as { cause?: { status?: number } }).cause?.status,
    me: async (headers) => await (await request("/me", { method: "POST", headers })).text(),
    async feed(headers, onItem, signal) {
      for await (const { type, data } of eventsOf(await request("/feed", { headers, signal }))) {
        if (type === "refused") throw new Error("Refused", { cause: JSON.parse(data) });
        onItem(JSON.parse(data) as string);
      }
    },
  };
};
