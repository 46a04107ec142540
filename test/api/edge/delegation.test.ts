// A visitor presents a job's delegation token. `test/external/proxies` repeats this through proxies.

import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";

import { describe, expect, it } from "vitest";

import { delegated } from "../../kit/deployment/delegation.ts";
import { outcomeOf, startEdgeDeployment } from "./deployment.ts";

const APP = "https://app.example";
/** The other headers of a check: for a page, a WebSocket and a trusted preflight. */
const REQUESTS = [
  {},
  { "sec-websocket-version": "13", origin: APP },
  { "x-forwarded-method": "OPTIONS", origin: APP, "access-control-request-method": "PUT" },
];
/** The SDK accepts the first four before a token, and a hand-written service may accept the others. */
const SCHEMES = [
  "Bearer ",
  "bEARER ",
  "Bearer  \t ",
  "Bearer \u00a0",
  "",
  "Token ",
  "Token token=",
];

async function start(keys: object) {
  const cors = { cors: true, csrf: { trusted_origins: [APP] } };
  const started = await startEdgeDeployment({ ...cors, ...keys });
  const job = await delegated(started.sessions, await started.logIn({ subject: "bob" }));
  return { ...started, job, token: await started.logIn() };
}

describe("strip_token", () => {
  it("removes a delegation token from every request that passes", async () => {
    const { auth, job, token } = await start({ strip_token: true, refuse_delegation: false });

    for (const [rule, cookie] of [
      ["public", ""],
      ["user", token],
    ] as const) {
      for (const request of REQUESTS) {
        for (const scheme of SCHEMES) {
          const { status, headers } = await auth(rule, cookie, {
            ...request,
            authorization: scheme + job,
          });
          expect([status, headers.get("authorization")], scheme).toEqual([200, null]);
          expect(headers.get("x-coatcheck-credentials")).toBe("replace");
        }
      }
    }
  });
});

describe("refuse_delegation", () => {
  it("is on by default, and can be turned off for a rule or the file", async () => {
    const { auth, configure, job, token } = await start({});
    const headers = { authorization: `Bearer ${job}` };
    expect(await outcomeOf(auth("user", token, headers))).toBe("403 wrong-client");

    for (const overrides of [
      { rules: { user: {}, internal: { refuse_delegation: false } } },
      { refuse_delegation: false, rules: { user: { refuse_delegation: true }, internal: {} } },
    ]) {
      configure(overrides);

      expect(await outcomeOf(auth("user", token, headers))).toBe("403 wrong-client");
      expect(await outcomeOf(auth("internal", token, headers))).toBe("200 ada");
    }
  });

  it("refuses every request with a delegation token, and keeps the visitor's cookie", async () => {
    const { auth, job, token } = await start({ strip_token: true });

    for (const [rule, cookie] of [
      ["public", ""],
      ["user", token],
    ] as const) {
      for (const request of REQUESTS) {
        for (const scheme of SCHEMES) {
          const response = auth(rule, cookie, { ...request, authorization: scheme + job });
          expect((await response).headers.getSetCookie()).toEqual([]);
          expect(await outcomeOf(response), scheme).toBe("403 wrong-client");
        }
      }
    }
  });

  it("also applies to the endpoints that pages and services call", async () => {
    const { url, job, token } = await start({});
    const headers = { authorization: `Bearer ${job}`, cookie: `__Host-session=${token}` };
    const body = JSON.stringify({ token: job });

    for (const response of [
      fetch(`${url}/v1/me/user`, { headers }),
      fetch(`${url}/v1/logout/user`, { method: "POST", headers }),
      fetch(`${url}/v1/validate/user`, { method: "POST", body }),
    ]) {
      expect(await outcomeOf(response)).toBe("403 wrong-client");
    }
  });

  it("passes other credentials", async () => {
    const { auth, token } = await start({});

    for (const authorization of [`Bearer ${token}`, "Bearer eyJ.accd1_b.c", "Basic YTpi"]) {
      expect(await outcomeOf(auth("user", token, { authorization }))).toBe("200 ada");
    }
  });

  it("reads every Authorization header, although Node keeps only the first", async () => {
    const { url, job } = await start({});
    const headers = { "x-forwarded-method": "GET", Authorization: ["Basic YTpi", `Bearer ${job}`] };

    const request = get(`${url}/v1/auth/public`, { headers });
    const [response] = (await once(request, "response")) as [IncomingMessage];

    expect(response.resume().statusCode).toBe(403);
  });
});
