import { session } from "@coatcheck/client/express-session";
import { expect, it } from "vitest";

import { onNode } from "../web/frameworks/http.ts";
import { openSite } from "../web/site.ts";
import { startApplication } from "./application.ts";
import { Visitor } from "./visitor.ts";

it("shows a guest in coatcheck.session, and refuses it in require", async () => {
  const { sessions } = await openSite(onNode);
  const middleware = session(sessions, { subject: "passport", saveUninitialized: false });
  let seen: unknown[] = [];
  const server = await startApplication(middleware, (app) => {
    app.get("/who", async ({ coatcheck }, response) => {
      const refusal: unknown = await coatcheck.require().catch((error: unknown) => error);
      seen = [coatcheck.session?.subject, coatcheck.validation.kind, refusal];
      response.end();
    });
  });
  const visitor = new Visitor([server]);
  await visitor.open("/set?theme=dark");

  await visitor.send("/who");

  expect(seen).toMatchObject(["", "valid", { status: 401, code: "anonymous" }]);
});
