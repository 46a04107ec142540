import { join } from "node:path";

import { expect } from "vitest";

import { eventually } from "../../../kit/time/eventually.js";
import type { Instance } from "../../support/deployment.js";
import { jsonKeys } from "../../support/fixture.js";
import { login } from "../12c9e9ef/data.js";

/** Starts the edge with the release's file and requests each route. */
export async function visitEdge({ folder, call, start }: Instance): Promise<unknown> {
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
