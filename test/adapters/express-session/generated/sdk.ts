import { join } from "node:path";

import type * as Client from "@coatcheck/client";
import type * as Express from "@coatcheck/client/express";
import type * as Replacement from "@coatcheck/client/express-session";
import type * as Fastify from "@coatcheck/client/fastify";
import type * as Fetch from "@coatcheck/client/fetch";
import type * as Testing from "@coatcheck/server/testing";

import { ROOT } from "../../../kit/process/child.ts";
import { createTemporaryFolder } from "../../../kit/process/compile.ts";
import { compileRelease } from "../../../kit/process/release.ts";

/** The commits whose SDK and authority are tested instead of the working tree's. */
const RELEASES = {
  client: process.env["COATCHECK_TEST_RELEASE"],
  server: process.env["COATCHECK_TEST_AUTHORITY"],
};

const compiled = new Map<string, string>();

async function load<Module>(workspace: keyof typeof RELEASES, path: string): Promise<Module> {
  const commit = RELEASES[workspace];
  if (commit === undefined)
    return (await import(join(ROOT, `${workspace}/src/${path}.ts`))) as Module;
  const root = compiled.get(commit) ?? createTemporaryFolder("generated");
  if (!compiled.has(commit)) compileRelease(commit, root);
  compiled.set(commit, root);
  return (await import(join(root, `${workspace}/dist/${path}.js`))) as Module;
}

/** Loads the code under test. It is typed as the current one, of which a release has only a part. */
export async function loadSdk() {
  const { createSessionClient, systemClock } = await load<typeof Client>("client", "index");
  return {
    createSessionClient,
    systemClock,
    isCurrent: RELEASES.client === undefined && RELEASES.server === undefined,
    replacement: await load<typeof Replacement>("client", "adapters/express-session"),
    express: await load<typeof Express>("client", "adapters/express"),
    fastify: await load<typeof Fastify>("client", "adapters/fastify"),
    fetch: await load<typeof Fetch>("client", "adapters/fetch"),
    startTestAuthority: (await load<typeof Testing>("server", "testing")).startTestAuthority,
  };
}
