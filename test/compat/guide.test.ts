import { expect, it, onTestFinished } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { codeBlocksOf } from "../kit/docs/code-blocks.ts";
import { GuideProject } from "../kit/docs/guide-project.ts";
import { freePorts, PAGES, Reader } from "../repo/guide-reader.ts";
import { CURRENT } from "./support/build.ts";
import { extractManual } from "./support/manual.ts";
import { SUPPORTED } from "./support/releases.ts";

it.each(SUPPORTED)(
  "the guide of release $name prints what its pages show, with the current packages",
  { timeout: 300_000 },
  async ({ commit }) => {
    const folder = extractManual(commit);
    const redis = await deployment.startRedis();
    const ports = await freePorts("7443", "3000", "3001", "3002", "3003");
    const project = new GuideProject(CURRENT.root, ports.set("6379", redis.port));
    onTestFinished(() => project.close());
    const blocks = PAGES.flatMap((page) => codeBlocksOf(`${folder}/docs/guide/${page}.md`));
    expect(blocks).not.toEqual([]);

    await new Reader(project).follow(blocks);
  },
);
