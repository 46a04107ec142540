// Runs the import command of docs/sdk/fastify.md on records in the forms of @fastify/session.

import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { codeBlocksOf } from "../../kit/docs/code-blocks.ts";
import { runCli } from "../../kit/process/run-cli.ts";

const cookie = { expires: null, originalMaxAge: null, path: "/", httpOnly: true };
const cart = ["tea"];

/** Only version 11.2 writes the metadata. */
const RECORDS = {
  user: { cookie, cart, userId: "ada" },
  guest: { cookie, cart },
  newer: { cookie, cart, userId: "eve", __fastifySessionMetadata: { generation: "a" } },
};

it("carries the carts of users and guests, and skips the records of version 11.2", async () => {
  const { url, admin } = await deployment.startRedis();
  for (const [name, record] of Object.entries(RECORDS))
    await admin.set(`sess:${oldId(name)}`, JSON.stringify(record), "EX", 86_400);
  const authority = await deployment.startAuthority({ policies: { legacy: {} } });
  const block = codeBlocksOf("docs/sdk/fastify.md").find(({ language }) => language === "sh");
  const [, ...args] = block?.code.replace("redis://old:6379", url).match(/[^\s\\]+/g) ?? [];

  const { code, stderr } = await runCli(args, { COATCHECK_TARGET: authority.address });

  expect(code, stderr).toBe(0);
  const sessions = deployment.sdk(authority);
  async function exchange(name: string) {
    const result = await sessions.exchange(oldId(name));
    if (result.kind !== "exchanged") return result;
    return { subject: result.session.subject, cart: result.session.attributes.get("cart") };
  }
  expect(await exchange("user")).toEqual({ subject: "ada", cart: '["tea"]' });
  expect(await exchange("guest")).toEqual({ subject: "", cart: '["tea"]' });
  expect(await exchange("newer")).toMatchObject({ outcome: "not-found" });
});

function oldId(name: string): string {
  return name.padEnd(32, "0");
}
