import assert from "node:assert/strict";

import { beforeAll, expect, it, onTestFinished } from "vitest";

import { type CodeBlock, codeBlocksOf } from "../kit/docs/code-blocks.ts";
import { filesUnder } from "../kit/docs/files.ts";
import { GuideProject } from "../kit/docs/guide-project.ts";
import { compileTree } from "../kit/process/compile.ts";
import { freePort } from "../kit/process/free-port.ts";
import { REDIS_PROGRAM } from "../kit/redis/program.ts";
import { startRedis } from "../kit/redis/start-redis.ts";
import { eventually } from "../kit/time/eventually.ts";
import { readPage, startShell } from "../store/redis/guide-shell.ts";
import { freePorts, PAGES, Reader } from "./guide-reader.ts";

/*
 * Follows the guide as a user does: saves each file, runs each command, and compares the output
 * with the `text` block after the command. Only the ports are replaced. `npm install` is left out,
 * because it needs a registry; test/external/packages runs the one that installs Coatcheck.
 */

const LAST_PAGE = "production";

let build: string;

beforeAll(() => {
  build = process.env["COATCHECK_TEST_BUILD"] ?? compileTree();
});

it("each page of the guide ends with a link to the next", () => {
  const order = [...PAGES, LAST_PAGE];
  const links = filesUnder("docs/guide", ".md")
    .filter(({ path }) => path !== pathOf(LAST_PAGE))
    .map(({ path, text }) => [path, /\nNext: \[[^\]]+\]\(([\w-]+)\.md\)[^#]*$/.exec(text)?.[1]]);

  expect(Object.fromEntries(links)).toEqual(
    Object.fromEntries(PAGES.map((page, index) => [pathOf(page), order[index + 1]])),
  );
});

it("the guide's examples print what its pages show", { timeout: 300_000 }, async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.close());
  const ports = await freePorts("7443", "3000", "3001", "3002", "3003");
  const reader = new Reader(projectWith(ports.set("6379", Number(new URL(redis.url).port))));

  await reader.follow(PAGES.flatMap((page) => codeBlocksOf(pathOf(page))));
});

it("the guide's services work with the Redis and the certificates of the quickstart", async () => {
  const ports = await freePorts("7443", "7444", "3000", "3001", "3003");
  const project = projectWith(ports);
  const quickstart = codeBlocksOf("docs/quickstart.md");
  const [init = "", redis = "", ...rest] = marked(quickstart, "quickstart").code.trim().split("\n");
  await project.run(
    `${init} --ports ${ports.get("7443")},${ports.get("7444")} --redis-port ${await freePort()} ` +
      `--health-ports ${await freePort()},${await freePort()}`,
  );
  for (const line of [redis.replace("redis-server", `"${REDIS_PROGRAM}"`), ...rest]) {
    if (line.endsWith(" &")) project.start(line.slice(0, -2));
    else await project.run(line);
  }

  await new Reader(project, "trial").follow([
    marked(quickstart, "quickstart client"),
    ...["express", "logout", "attributes", "long-connections", "services"].flatMap((page) =>
      codeBlocksOf(pathOf(page)),
    ),
  ]);
}, 300_000);

it("the guide's gRPC service works with the production setup", async () => {
  const project = projectWith(await freePorts("7443", "3000", "3001", "3003"));
  const [init, start, doctor, client = ""] = (await readPage(pathOf(LAST_PAGE))).blocks;
  const run = startShell(project.folder);
  for (const block of [init, start]) await run(block);
  await eventually(
    async () => (await run(doctor)).match(/^ok +(replicas|voters) /gm)?.length === 2,
  );

  await new Reader(project, "production").follow([
    { location: pathOf(LAST_PAGE), language: "js", code: client, marker: undefined },
    ...["express", "services"].flatMap((page) => codeBlocksOf(pathOf(page))),
  ]);
}, 300_000);

function pathOf(page: string): string {
  return `docs/guide/${page}.md`;
}

function marked(blocks: readonly CodeBlock[], name: string): CodeBlock {
  return blocks.find(({ marker }) => marker === name) ?? assert.fail(`No block is marked ${name}`);
}

function projectWith(ports: ReadonlyMap<string, number>): GuideProject {
  const project = new GuideProject(build, ports);
  onTestFinished(() => project.close());
  return project;
}
