import { session } from "@coatcheck/client/express-session";
import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { connect } from "../web/site.ts";
import { startApplication } from "./application.ts";
import { changing, collectWarnings, userIdOf } from "./shop.ts";
import { Visitor } from "./visitor.ts";

it("logs out a user whose remaining data is too large for an anonymous session", async () => {
  const policies = { "express-session": { maxAttributeBytes: 65_536 } };
  const sessions = connect((await deployment.startAuthority({ policies })).address);
  const server = await startApplication(session(sessions, { subject: userIdOf }), (app) => {
    app.get(
      "/fill",
      changing((request) => (request.session.cart = "x".repeat(52_000))),
    );
    app.get(
      "/out",
      changing((request) => delete request.session.userId),
    );
  });
  const visitor = new Visitor([server]);
  await visitor.open("/set?userId=ada");
  await visitor.open("/fill");
  const warnings = collectWarnings();

  expect((await visitor.open("/out")).cart).toBeUndefined();

  expect((await sessions.list("ada")).sessions).toEqual([]);
  expect(warnings).toEqual([expect.stringContaining("remained after a logout")]);
  expect(await visitor.read("/fill")).toMatch(/^500 .*anonymous session/);
});
