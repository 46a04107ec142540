import { readdirSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import { freePort } from "../../../kit/process/free-port.js";
import { eventually } from "../../../kit/time/eventually.js";
import type { Instance } from "../../support/deployment.js";
import { commandSteps, type Steps } from "../../support/fixture.js";

/** The commands, flags and edge options that this release added. */
export function addedCommandSteps(folder: string): Steps {
  return {
    ...commandSteps({
      "sessions create": ["sessions", "create", "acme", "sam", "--ip", "203.0.113.7"],
      "--env": ["--env", join(folder, "operator.env"), "sessions", "find", "--subject", "sam"],
      "subjects export": ["subjects", "export", "acme", "nina"],
      "subjects erase": ["subjects", "erase", "acme", "nina", "--yes"],
    }),
    "coatcheck init": init,
    "edge options": visitEdge,
  };
}

/** Waits until a listener's `/readyz` succeeds, and returns the status of its `/livez`. */
export async function probeHealth(address: string): Promise<number> {
  await eventually(async () => (await fetch(`http://${address}/readyz`)).ok);
  return (await fetch(`http://${address}/livez`)).status;
}

/** Scripts and service units refer to the written files by name. */
async function init({ folder, phase, run }: Instance): Promise<unknown> {
  await run(["init", join(folder, phase), "--tenant", "acme", "--ports", "7443"]);
  const names = readdirSync(join(folder, phase), { recursive: true, encoding: "utf8" });
  return Object.fromEntries(names.map((name) => [name, "written"]));
}

async function visitEdge({ folder, call, start }: Instance): Promise<unknown> {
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
