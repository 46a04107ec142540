// The Fetch API adapter on the servers of Deno and Bun, whose streams differ from Node's.

import assert from "node:assert/strict";

import type { Cell } from "./cell.ts";
import { RUN_WITH } from "./runtime-cells.ts";
import { shell } from "./sandbox.ts";

type Runtime = keyof typeof RUN_WITH;

const SERVE: Record<Runtime, string> = {
  Deno: 'Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, handler).addr.port',
  Bun: 'Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: handler }).port',
};

/** The headers that a user's response loses, as docs/reference/runtimes.md says. A guest's loses none. */
const LOST: Record<Runtime, string[]> = {
  Deno: ["json", "text", "bytes"].map((body) => `user, ${body}: content-length`),
  Bun: ["text", "bytes"].map((body) => `user, ${body}: content-type`),
};

/** Bun can still compute a length if the second stream has ended before it sends the headers. */
const BUN_LENGTH = /^user, \w+: content-length$/;

export const FETCH_CELLS: readonly Cell[] = (["Deno", "Bun"] as const).map((runtime) => ({
  name: `${runtime}, the Fetch API adapter`,
  isCore: true,
  run: async (sandbox) => {
    const app = application(runtime, await sandbox.authority());
    const folder = await sandbox.folderWith({ "app.mjs": app });
    const output = await shell(RUN_WITH[runtime], folder, [await sandbox.runtime(runtime)]);
    const lost = JSON.parse(output) as string[];
    assert.deepEqual(
      lost.filter((header) => runtime !== "Bun" || !BUN_LENGTH.test(header)),
      LOST[runtime],
    );
  },
}));

/** Checks that each kind of response closes its follower, and prints the headers that differ. */
function application(runtime: Runtime, address: string): string {
  return `
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { createSessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/fetch";

const sessions = createSessionClient({ target: "${address}", credentials: "plaintext", tenantId: "acme", clientName: "web" });
await sessions.ready();
const serve = (handler) => "http://127.0.0.1:" + ${SERVE[runtime]};
const PAGE = "coat ".repeat(1000);
const BODIES = {
  json: () => Response.json({ PAGE }),
  text: () => new Response(PAGE),
  bytes: () => new Response(new TextEncoder().encode(PAGE)),
  file: async () => new Response(globalThis.Bun?.file("app.mjs") ?? (await Deno.open("app.mjs")).readable),
  fetched: () => fetch(plain + "/text", { headers: { "accept-encoding": "identity" } }),
  empty: () => new Response(null, { status: 204 }),
};
const respond = (request) => BODIES[new URL(request.url).pathname.slice(1)]();
const plain = serve(respond);
const url = serve(coatcheck(sessions).wrap((request, caller) => {
  if (caller.session === undefined) return respond(request);
  const { signal } = caller.follow();
  if (!request.url.endsWith("/feed")) return respond(request);
  return new Response(new ReadableStream({
    start(stream) {
      stream.enqueue(new TextEncoder().encode("open"));
      signal.addEventListener("abort", () => stream.close());
    },
  }));
}));

async function followersClose(after) {
  for (const endsAtMs = Date.now() + 30000; sessions.status().followers > 0; await sleep(10))
    assert(Date.now() < endsAtMs, "A follower stays open after " + after);
}

const { token } = await sessions.create({ subject: "ada" });
const guest = { "accept-encoding": "identity" };
const user = { ...guest, cookie: "__Host-session=" + token.reveal() };
const lost = [];
for (const [visitor, headers] of Object.entries({ guest, user })) {
  for (const body of Object.keys(BODIES)) {
    const [expected, actual] = await Promise.all([plain, url].map((base) => fetch(base + "/" + body, { headers })));
    assert.equal(await actual.text(), await expected.text());
    for (const name of ["content-length", "content-type"])
      if (actual.headers.get(name) !== expected.headers.get(name)) lost.push(visitor + ", " + body + ": " + name);
    await followersClose(body);
  }
}

for (const ending of ["a disconnect", "a revocation"]) {
  const abort = new AbortController();
  const feed = (await fetch(url + "/feed", { headers: user, signal: abort.signal })).body.getReader();
  await feed.read();
  assert.equal(sessions.status().followers, 1);
  if (ending === "a disconnect") abort.abort();
  else await sessions.revoke({ token }, { reason: "user-logout" });
  await followersClose(ending);
  if (ending === "a revocation") assert((await feed.read()).done);
}
console.log(JSON.stringify(lost));
process.exit();
`;
}
