import { type Browser, chromium } from "playwright-core";
import { afterAll, beforeAll } from "vitest";

import { startConsole, startConsoleAuthority } from "../../api/console/deployment.ts";
import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ConsoleTab } from "./console-tab.ts";

interface SuiteBrowser {
  readonly openLink: (link: string) => Promise<ConsoleTab>;
  /** Starts a console for these instances, and opens its link. */
  readonly openConsole: (...targets: { address: string }[]) => Promise<ConsoleTab>;
}

/** Runs Chromium for the tests of the calling file. */
export function suiteBrowser(): SuiteBrowser {
  let browser: Browser;
  beforeAll(async () => {
    const executablePath = process.env["COATCHECK_TEST_CHROMIUM"] ?? "/usr/bin/chromium";
    browser = await chromium.launch({ executablePath });
  });
  afterAll(() => browser.close());
  return {
    openLink: (link) => ConsoleTab.open(browser, link),
    openConsole: async (...targets) => {
      const { link } = await startConsole(targets.flatMap(({ address }) => ["--target", address]));
      return await ConsoleTab.open(browser, link);
    },
  };
}

/** Like `startConsoleAuthority`, with a Redis of its own. */
export async function startOnRedis(
  options: InstanceOptions = {},
): Promise<Awaited<ReturnType<typeof startConsoleAuthority>> & { redis: RedisServer }> {
  const redis = await deployment.startRedis();
  const backend = await startConsoleAuthority({ ...options, redis: { url: redis.url } });
  await eventually(() => backend.authority.isReady);
  return { ...backend, redis };
}
