import { session } from "@coatcheck/client/express-session";
import { describe, expect, it } from "vitest";

import { prepareOutage } from "../web/outage.ts";
import { startApplication } from "./application.ts";
import { Visitor } from "./visitor.ts";

async function start() {
  const outage = await prepareOutage();
  const { sessions, clock, end } = outage;
  const middleware = session(sessions, {
    subject: "passport",
    ...{ clock, maxStaleOnErrorMs: 120_000, rotation: { everyMs: 60_000 } },
    ...{ rolling: true, cookie: { maxAge: 3_600_000 } },
  });
  const server = await startApplication(middleware, (app) => {
    app.get("/touch", (request, response) => {
      request.session.touch();
      request.session.save(() => response.send(request.coatcheck.validation.kind));
    });
    app.get("/flash", (request, response) => {
      Object.assign(request.session, { flash: {} });
      response.send("read");
    });
    app.get("/careless/:method", (request, response) => {
      request.session[request.params.method as "destroy" | "regenerate"](() => response.send("ok"));
    });
    app.get("/own-page", (request, response) => {
      request.session.destroy(() => response.writeHead(503).end("later"));
    });
    app.get("/late/:method", (request, _response, next) => {
      end();
      request.session[request.params.method as "destroy" | "regenerate"](next);
    });
  });
  const visitor = new Visitor([server]);
  await visitor.logIn(7);
  await visitor.open("/set?cart=hat");
  await outage.begin(visitor.token);
  return { ...outage, visitor };
}

describe("a stale req.session (S-22)", () => {
  it("can be read, without a renewed cookie, a due rotation or a second wait", async () => {
    const { visitor, sessions, clock } = await start();
    await clock.advance(70_000);
    const before = sessions.status().counters.misses;

    const response = await visitor.send("/");

    expect(await response.json()).toMatchObject({ user: { id: 7 }, cart: "hat" });
    expect(response.headers.getSetCookie()).toEqual([]);
    expect(sessions.status().counters.misses - before).toBe(1);
    expect(await visitor.read("/touch")).toBe("200 stale");
    expect(await visitor.read("/flash")).toBe("200 read");
  });

  it("keeps an error page whose status comes from writeHead", async () => {
    const { visitor } = await start();

    expect(await visitor.read("/own-page")).toBe("503 later");
  });

  it.for([
    "/set?cart=coat",
    "/logout",
    "/late/destroy",
    "/late/regenerate",
    "/careless/destroy",
    "/careless/regenerate",
  ])("responds to %s with 503, and changes nothing", async (path) => {
    const { visitor, end } = await start();

    const response = await visitor.send(path);

    expect([response.status, response.headers.getSetCookie()]).toEqual([503, []]);
    // Express's default error page would have a stack trace.
    expect(await response.text()).not.toContain("<pre>");
    end();
    expect(await visitor.open()).toMatchObject({ user: { id: 7 }, cart: "hat" });
  });
});
