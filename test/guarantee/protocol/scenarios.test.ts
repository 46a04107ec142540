import { readFileSync, writeFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { ClientWorld } from "./client-runner.js";
import { Words } from "./notation.js";
import { pageFiles } from "./page-files.js";
import { formatPage, parsePage, type Page, type Step } from "./scenario.js";
import { ServerWorld } from "./server-runner.js";
import { ServiceWorld } from "./service-runner.js";

/*
 * Plays every page against what is shipped and compares. With COATCHECK_TEST_REWRITE=1 it writes
 * what came of each step into the page instead: read the diff before you commit it.
 */

const IS_REWRITING = process.env["COATCHECK_TEST_REWRITE"] === "1";

/** A world that plays a page, until it is closed. */
interface World {
  act(step: Step): readonly string[] | Promise<readonly string[]>;
  close?(): Promise<void>;
}

/** The world of a page, as its first directive names it. */
async function open({ directive }: Step): Promise<World> {
  const words = new Words(directive);
  switch (words.verb) {
    case "client": {
      const world = new ClientWorld(words);
      return { act: ({ directive: line, body }) => world.run(line, body) };
    }
    case "service": {
      const world = new ServiceWorld(words);
      return {
        act: async ({ directive: line, body }) => await world.run(line, body),
        close: async () => {
          await world.close();
        },
      };
    }
    case "replica": {
      const world = await ServerWorld.start(words);
      return { act: async ({ directive: line }) => await world.run(new Words(line)) };
    }
    default:
      throw words.error("a page begins with client, service or replica");
  }
}

async function play(page: Page): Promise<readonly (readonly string[])[]> {
  const [first, ...others] = page.steps;
  if (first === undefined) throw new Error("The page has no steps");
  const world = await open(first);
  const outputs: (readonly string[])[] = [["ready"]];
  try {
    for (const step of others) outputs.push(await actOut(world, step));
  } finally {
    await world.close?.();
  }
  return outputs;
}

async function actOut(world: World, step: Step): Promise<readonly string[]> {
  try {
    return await world.act(step);
  } catch (error) {
    throw new Error(`Line ${step.line} cannot be played`, { cause: error });
  }
}

describe("the page", () => {
  it.for(pageFiles())("$name", async ({ path }) => {
    const text = readFileSync(path, "utf8");
    const page = parsePage(text);
    const played = formatPage(page, await play(page));
    if (IS_REWRITING) writeFileSync(path, played);
    else expect(played).toBe(text);
  });
});
