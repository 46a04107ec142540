import { join } from "node:path";

import type * as Client from "@coatcheck/client";
import type * as Express from "@coatcheck/client/express";
import type * as Replacement from "@coatcheck/client/express-session";
import type * as Fastify from "@coatcheck/client/fastify";
import type * as Fetch from "@coatcheck/client/fetch";

import { createTemporaryFolder } from "../../../kit/process/compile.js";
import { compileRelease } from "../../../kit/process/release.js";

/** The commit whose SDK is tested instead of the working tree's. */
const RELEASE = process.env["COATCHECK_TEST_RELEASE"];

let built: string | undefined;

/** Loads the SDK under test. It is typed as the current one, of which a release has only a part. */
export async function loadSdk() {
  if (RELEASE !== undefined && built === undefined) {
    built = createTemporaryFolder("generated");
    compileRelease(RELEASE, built);
  }
  async function load<Module>(path: string): Promise<Module> {
    const file =
      built === undefined
        ? join(import.meta.dirname, `../../../../client/src/${path}.ts`)
        : join(built, `client/dist/${path}.js`);
    return (await import(file)) as Module;
  }
  return {
    createSessionClient: (await load<typeof Client>("index")).createSessionClient,
    replacement: await load<typeof Replacement>("adapters/express-session"),
    express: await load<typeof Express>("adapters/express"),
    fastify: await load<typeof Fastify>("adapters/fastify"),
    fetch: await load<typeof Fetch>("adapters/fetch"),
  };
}
