// Starts the edge with each of the files `edge*.yaml`.

import { join } from "node:path";

import { expect } from "vitest";

import { freePort } from "../../../kit/process/free-port.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import type { Instance } from "../../support/deployment.ts";
import { jsonKeys, type Steps } from "../../support/fixture.ts";
import { login } from "../12c9e9ef/data.ts";

export const EDGE_STEPS: Steps = {
  "edge routes": visitRoutes,
  "edge options": visitWithOptions,
  "edge with max_stale_on_error": visitStale,
  "edge with a passive rule": visitPassive,
  "edge with delegation tokens": visitWithDelegation,
};

/** Waits until a listener's `/readyz` succeeds, and returns the status of its `/livez`. */
export async function probeHealth(address: string): Promise<number> {
  await eventually(async () => (await fetch(`http://${address}/readyz`)).ok);
  return (await fetch(`http://${address}/livez`)).status;
}

async function visitRoutes({ folder, call, start }: Instance): Promise<unknown> {
  const { token } = await call("createSession", { ...login("mia"), policy: "default" });
  const edge = start(["edge", join(folder, "edge.yaml"), "--http", "127.0.0.1:0"]);
  try {
    const [, address = ""] = await edge.waitForLine(/listens: http (\S+)/);
    const origin = `http://${address}`;
    const headers = { authorization: `Bearer ${token}`, "x-forwarded-method": "GET" };
    await eventually(async () => (await fetch(`${origin}/v1/me/user`, { headers })).ok);

    const post = { method: "POST", headers: { ...headers, "content-type": "application/json" } };
    const responses = [
      await fetch(`${origin}/v1/auth/user`, { headers }),
      await fetch(`${origin}/.well-known/jwks.json`),
      await fetch(`${origin}/healthz`),
      await fetch(`${origin}/v1/auth/payment`, { headers }),
      await fetch(`${origin}/v1/me/user`, { headers }),
      await fetch(`${origin}/v1/validate/user`, { ...post, body: JSON.stringify({ token }) }),
      await fetch(`${origin}/v1/logout/user`, post),
      await fetch(`${origin}/v1/auth/user`, { headers }),
    ];
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 200, 403, 200, 200, 204, 401]);
    return await Promise.all(responses.map(describe));
  } finally {
    await edge.kill();
  }
}

async function describe(response: Response) {
  const isJson = response.headers.get("content-type")?.includes("json") === true;
  const headers = [...response.headers.keys()].filter((name) => name.startsWith("x-session-"));
  return {
    status: response.status,
    subject: response.headers.get("x-session-subject"),
    attributes: response.headers.get("x-session-attributes"),
    headers: Object.fromEntries(headers.map((name) => [name, "sent"])),
    body: isJson ? jsonKeys(await response.text()) : {},
  };
}

async function visitWithOptions({ folder, call, start }: Instance): Promise<unknown> {
  const { token } = await call("createSession", { tenantId: "acme", subject: "tom" });
  const health = `127.0.0.1:${await freePort()}`;
  const edge = start([
    "edge",
    join(folder, "edge-options.yaml"),
    "--http",
    "127.0.0.1:0",
    "--health",
    health,
  ]);
  try {
    const [, address = ""] = await edge.waitForLine(/listens: http ([\d.:]+)/);
    const live = await probeHealth(health);
    async function ask(headers: Record<string, string>) {
      const response = await fetch(`http://${address}/v1/auth/user`, {
        redirect: "manual",
        headers: {
          ...{ "x-forwarded-method": "GET", "x-original-url": "https://shop.example/cart" },
          ...headers,
        },
      });
      const stable = [...response.headers].filter(
        ([name]) => !/^(?:date|content-length|x-session-(?:id|assertion))$/.test(name),
      );
      return { status: response.status, headers: Object.fromEntries(stable) };
    }
    const origin = "https://app.example";
    const responses = [
      await ask({ cookie: `a=1; __Secure-session=${token}` }),
      await ask({ origin }),
      await ask({
        origin,
        "x-forwarded-method": "OPTIONS",
        "access-control-request-method": "PUT",
      }),
    ];
    expect(responses.map(({ status }) => status)).toEqual([200, 401, 200]);
    return { live, responses };
  } finally {
    await edge.kill();
  }
}

async function visitStale({ folder, call, start }: Instance): Promise<void> {
  const { token } = await call("createSession", { tenantId: "acme", subject: "gus" });
  const file = join(folder, "edge-stale.yaml");
  const edge = start(["edge", file, "--http", "127.0.0.1:0"]);
  try {
    const [, address = ""] = await edge.waitForLine(/listens: http ([\d.:]+)/);
    const headers = { authorization: `Bearer ${token}`, "x-forwarded-method": "GET" };
    const response = await eventually(async () => {
      const each = await fetch(`http://${address}/v1/auth/user`, { headers });
      return each.status !== 503 && each;
    });
    expect(Object.fromEntries(response.headers)).toMatchObject({
      "x-session-subject": "gus",
      "x-session-stale": "",
    });
  } finally {
    await edge.kill();
  }
}

async function visitPassive({ folder, call, start }: Instance): Promise<void> {
  const created = await call("createSession", {
    tenantId: "acme",
    subject: "hal",
    policy: "eager",
  });
  const sessionId = created.session?.sessionId ?? "";
  const edge = start(["edge", join(folder, "edge-passive.yaml"), "--http", "127.0.0.1:0"]);
  try {
    const [, address = ""] = await edge.waitForLine(/listens: http ([\d.:]+)/);
    const headers = { authorization: `Bearer ${created.token}`, "x-forwarded-method": "GET" };
    const response = await eventually(async () => {
      const each = await fetch(`http://${address}/v1/auth/poll`, { headers });
      return each.status !== 503 && each;
    });
    expect(Object.fromEntries(response.headers)).toMatchObject({ "x-session-subject": "hal" });
  } finally {
    // The edge sends its pending touches before it exits.
    await edge.kill("SIGTERM");
  }
  const { session } = await call("getSession", { sessionId });
  expect(session?.lastSeenAt).toEqual(created.session?.lastSeenAt);
}

async function visitWithDelegation({ folder, call, start }: Instance): Promise<void> {
  const { token } = await call("createSession", { tenantId: "acme", subject: "max" });
  const exchange = { tenantId: "acme", token, audience: ["operator"] };
  const { delegationToken } = await call("delegateSession", exchange);
  const edge = start(["edge", join(folder, "edge-refusing.yaml"), "--http", "127.0.0.1:0"]);
  try {
    const [, address = ""] = await edge.waitForLine(/listens: http ([\d.:]+)/);
    function statusOf(rule: string, more: Record<string, string>): Promise<number> {
      const headers = { cookie: `__Host-session=${token}`, "x-forwarded-method": "GET", ...more };
      return eventually(async () => {
        const { status } = await fetch(`http://${address}/v1/auth/${rule}`, { headers });
        return status !== 503 && status;
      });
    }
    const delegation = { authorization: `Bearer ${delegationToken}` };
    expect(await statusOf("user", {})).toBe(200);
    expect(await statusOf("user", delegation)).toBe(403);
    expect(await statusOf("internal", delegation)).toBe(200);
    const { status } = await fetch(`http://${address}/v1/me/service`, { headers: delegation });
    expect(status).toBe(200);
  } finally {
    await edge.kill();
  }
}
