import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";

import { Redis } from "ioredis";

import { ROOT, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { startRedis } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { Shopper } from "../examples/shopper.ts";
import type { Cell } from "./cell.ts";
import { documentedLines, documentedProgram } from "./documents.ts";
import { type Sandbox, shell } from "./sandbox.ts";

/** The programs in the README and the manual, against the installed `coatcheck` command. */
export const README_CELLS: readonly Cell[] = [
  { name: "README: the snippet", isCore: true, run: snippet },
  { name: "README: the snippet, on Redis", isCore: true, run: snippetOnRedis },
  { name: "the guide: install and run", isCore: true, run: guide },
  { name: "README: the Express example", isCore: true, run: express },
  { name: "README: the edge", isCore: true, run: edge },
  { name: "README: the shop", isCore: true, run: shop },
];

async function snippet(sandbox: Sandbox, redisUrl?: string): Promise<void> {
  const code = documentedProgram("@coatcheck/client", await sandbox.authority(redisUrl));
  const project = await sandbox.project(documentedLines("install the SDK"));
  const folder = await sandbox.folderWith({ "try.mjs": code }, project);
  assert.match(
    await shell("node try.mjs", folder),
    /^valid\nuser-logout \{ kind: 'session', sessionId: '\w+' \}\ninvalid\n$/,
  );
}

/** test/repo/guide.test.ts runs the rest of the guide, but cannot install packages. */
async function guide(sandbox: Sandbox): Promise<void> {
  const address = await sandbox.authority();
  const files = {
    "sessions.mjs": documentedProgram("@coatcheck/client", address, "docs/guide/install.md"),
    "first.mjs": documentedLines("first program of the guide"),
  };
  const project = await sandbox.project(documentedLines("install for the guide"));
  const folder = await sandbox.folderWith(files, project);
  assert.equal(await shell("node first.mjs", folder), "valid\ninvalid\n");
}

async function snippetOnRedis(sandbox: Sandbox): Promise<void> {
  const server = await startRedis({ config: { appendonly: "yes" } });
  const redis = new Redis(server.url);
  try {
    await snippet(sandbox, server.url);
    assert((await redis.dbsize()) > 0, "The authority wrote nothing to Redis");
  } finally {
    redis.disconnect();
    await server.close();
  }
}

/** `--grpc` and `/docs` read files that the package has to ship. */
async function edge(sandbox: Sandbox): Promise<void> {
  const target = await sandbox.authority();
  const login = documentedProgram("@coatcheck/client", target, "docs/operations/edge.md");
  const token = await shell("node login.mjs", await sandbox.folderWith({ "login.mjs": login }));
  const modules = `${await sandbox.service()}/node_modules`;
  const file = `${modules}/@coatcheck/server/edge/edge.yaml`;
  const args = ["edge", file, "--target", target, "--http", "0", "--grpc", "0"];
  const child = startProcess(`${modules}/.bin/coatcheck`, args);
  try {
    const [, address = ""] = await child.waitForLine(/listens: http (\S+), grpc/);
    const headers = { "x-forwarded-method": "GET", cookie: `__Host-session=${token.trim()}` };
    // It listens before it has reached the authority.
    await eventually(async () => {
      const answer = await fetch(`http://${address}/v1/auth/user`, { headers });
      assert.equal(answer.headers.get("x-session-subject"), "ada", await answer.text());
      return true;
    });
    assert.match(await (await fetch(`http://${address}/docs`)).text(), /Coatcheck edge/);
  } finally {
    await child.kill();
  }
}

async function shop(sandbox: Sandbox): Promise<void> {
  cpSync(join(ROOT, "examples/shop"), join(sandbox.tarballs, "../examples/shop"), {
    recursive: true,
  });
  const project = await sandbox.project(documentedLines("copy the shop"));
  const script = `cd "$0" && exec ${documentedLines("start the shop")}`;
  const app = startProcess("sh", ["-c", script, project], { env: { PORT: "0" } });
  try {
    const [, origin = ""] = await app.waitForLine(/Shop +(http\S+)/);
    const [, password = ""] = await app.waitForLine(/Password +(\S+)/);
    const ada = new Shopper();
    assert.equal(await ada.status(`${origin}/shop.css`), 200);
    assert.equal(await ada.status(`${origin}/me`), 401);
    await ada.logIn(origin, password);
    assert.equal(await ada.read(`${origin}/me`), '"ada"');
  } finally {
    // npm forwards SIGTERM to the shop.
    await app.kill("SIGTERM");
  }
}

async function express(sandbox: Sandbox): Promise<void> {
  const project = await sandbox.project(documentedLines("install the SDK"), "npm install express");
  await runExpressExample(sandbox, project);
}

/** Starts the manual's Express example in a project, and checks a login and a logout. */
export async function runExpressExample(sandbox: Sandbox, project: string): Promise<void> {
  const code = documentedProgram("express", await sandbox.authority(), "docs/sdk/web.md");
  const port = await freePort();
  const files = { "app.mjs": code.replace("listen(3000", `listen(${port}`) };
  const app = startProcess("node", [`${await sandbox.folderWith(files, project)}/app.mjs`]);
  async function request(method: string, path: string, cookie = ""): Promise<Response> {
    assert(!app.hasEnded, app.stderr);
    return await fetch(`http://127.0.0.1:${port}${path}`, { method, headers: { cookie } });
  }
  try {
    assert.equal((await eventually(() => request("GET", "/me"))).status, 401);
    const login = await request("POST", "/login");
    assert.equal(login.status, 204);
    const cookie = login.headers
      .getSetCookie()
      .map((line) => line.split(";")[0])
      .join("; ");
    assert.equal(await (await request("GET", "/me", cookie)).text(), '"ada"');
    assert.equal((await request("POST", "/logout", cookie)).status, 204);
    assert.equal((await request("GET", "/me", cookie)).status, 401);
  } finally {
    await app.kill();
  }
}
