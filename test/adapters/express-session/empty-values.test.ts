import { session } from "@coatcheck/client/express-session";
import { ManualClock, startTestAuthority } from "@coatcheck/server/testing";
import { expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { connect } from "../web/site.ts";
import { startApplication } from "./application.ts";
import { collectWarnings } from "./shop.ts";
import { Visitor } from "./visitor.ts";

it.for(["new", "cached", "stale"])(
  "fails a %s session in an outage only over real data",
  async (kind) => {
    collectWarnings();
    const clock = new ManualClock();
    const authority = deployment.use(await startTestAuthority({ clock }));
    const sessions = connect(authority.address, clock);
    await sessions.ready();
    const middleware = session(sessions, {
      subject: "passport",
      clock,
      saveUninitialized: false,
      maxStaleOnErrorMs: 60_000,
    });
    const server = await startApplication(middleware, (app) => {
      app.get("/page/:values", (request, response) => {
        Object.assign(request.session, JSON.parse(request.params.values));
        response.json(request.flash("info"));
      });
    });
    const visitor = new Visitor([server]);
    async function statusOf(values: object) {
      return (await visitor.send(`/page/${JSON.stringify(values)}`)).status;
    }
    if (kind !== "new") {
      await visitor.open("/set?theme=dark");
      await statusOf({ roles: { admin: {} } });
      await warmCache(sessions, visitor.token ?? "", { allowAnonymous: true });
    }
    authority.startOutage();
    if (kind === "stale") await clock.advance(4_000);

    expect(await statusOf({ list: [], cart: { items: [], note: "" }, user: null })).toBe(200);
    expect(await statusOf({ cart: { items: [0] } })).toBe(503);
    expect(await statusOf({ theme: {} })).toBe(kind === "new" ? 200 : 503);
    expect(await statusOf({ roles: {} })).toBe(kind === "new" ? 200 : 503);
  },
);
