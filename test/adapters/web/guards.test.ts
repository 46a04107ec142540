import { createServer } from "node:http";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck as forExpress, type Rule } from "@coatcheck/client/express";
import express, { type Request } from "express";
import { describe, expect, it, onTestFinished } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, FRAMEWORKS, openSite, type Site } from "./site.ts";

/** gRPC validates again when the message arrives, and `wrap` has no guard but the handler's own. */
const VALIDATING_TWICE = new Set(["grpc-js", "the Fetch API"]);

function countValidations(sessions: SessionClient): number {
  const { hits, misses } = sessions.status().counters;
  return hits + misses;
}

describe.for(FRAMEWORKS)("a guarded request on %s", ([name, framework]) => {
  const expected = VALIDATING_TWICE.has(name) ? 2 : 1;

  it(`counts ${expected === 1 ? "one validation" : "two validations"}`, async () => {
    const { browser, sessions } = await openSite(framework);
    await browser.logIn();
    await warmCache(sessions, browser.token);
    const before = countValidations(sessions);

    expect(await browser.get("user")).toMatchObject({ is: "200 ada" });
    expect(countValidations(sessions) - before).toBe(expected);
  });
});

/** Requests an Express page with a cached session. `between` runs just before the page's guard. */
async function visit(between: (site: Site & { request: Request }) => unknown, rule?: Rule) {
  const site = await openSite(onNode);
  const { sessions, clock } = site;
  await site.browser.logIn();
  await warmCache(sessions, site.browser.token);
  const auth = forExpress(sessions, { clock });
  const app = express().use(auth, async (request, _response, next) => {
    await between({ ...site, request });
    next();
  });
  app.get("/user", auth.require(rule), (request, response) => {
    response.send(request.coatcheck.session?.subject);
  });
  const served = await serve(createServer(app));
  onTestFinished(served.close);
  const before = countValidations(sessions);
  const headers = { cookie: `__Host-session=${site.browser.token}` };
  const { is } = await new Browser([served]).get("user", { headers });
  return { is, validations: countValidations(sessions) - before };
}

describe("a guard after other middleware", () => {
  it("reuses the validation if that middleware waited for no I/O", async () => {
    expect(await visit(() => undefined)).toEqual({ is: "200 ada", validations: 1 });
  });

  it("refuses a session that was revoked in the meantime", async () => {
    const { is } = await visit(({ sessions, browser }) =>
      sessions.revoke({ token: browser.token }),
    );

    expect(is).toBe("401 revoked");
  });

  it("refuses a request that has logged out in the meantime", async () => {
    const { is } = await visit(({ request }) => request.coatcheck.logout());

    expect(is).toBe("401 no-token");
  });

  it("validates again if synchronous code ran past the cache lease", async () => {
    const result = await visit(
      ({ clock }) => (clock.shiftMs += LONG_TIMING.authority.maxStalenessMs),
    );

    expect(result).toEqual({ is: "200 ada", validations: 2 });
  });

  it.for<[Rule, string]>([
    [{ minAal: 2 }, "insufficient-aal"],
    [{ requiredAmr: ["otp"] }, "insufficient-aal"],
    [{ audienceClientIds: ["admin"] }, "wrong-client"],
  ])("enforces the stricter rule %o", async ([rule, code]) => {
    expect((await visit(() => undefined, rule)).is).toContain(code);
  });

  it("rejects a clock without wallMs", async () => {
    const { sessions } = await openSite(onNode);
    const clock = { monotonicMs: () => 0 } as never;

    expect(() => forExpress(sessions, { clock })).toThrow("Invalid clock");
  });

  it("does not give a request's session to an object derived from that request", async () => {
    const { sessions, browser } = await openSite(onNode);
    await browser.logIn();
    const auth = forExpress(sessions);
    const app = express().use(auth, (request, response) => {
      const derived = Object.create(request, { headers: { value: {} } }) as Request;
      auth.require()(derived, response, () => response.send("admitted"));
    });
    const served = await serve(createServer(app));
    onTestFinished(served.close);
    const headers = { cookie: `__Host-session=${browser.token}` };

    expect((await new Browser([served]).get("user", { headers })).is).toBe("401 no-token");
  });
});
