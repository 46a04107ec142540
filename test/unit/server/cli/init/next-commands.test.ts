import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { type Invocation, nextCommands } from "#server/cli/init/next-commands.ts";
import { afterAll, expect, it } from "vitest";

const folder = mkdtempSync(join(tmpdir(), "coatcheck-commands-"));
const script = join(folder, "coatcheck.js");
const [globalBin, projectBin] = [join(folder, "bin"), join(folder, "node_modules/.bin")];
writeFileSync(script, "");
for (const bin of [globalBin, projectBin]) {
  mkdirSync(bin, { recursive: true });
  symlinkSync(script, join(bin, "coatcheck"));
}

const imageBin = join(folder, "image");
mkdirSync(imageBin);
writeFileSync(join(imageBin, "coatcheck"), `#!/bin/sh\nexec node ${script} "$@"\n`);

afterAll(() => {
  rmSync(folder, { recursive: true });
});

function commandsOf(invocation: Partial<Invocation>, directory = "/app/trial"): readonly string[] {
  const members = [{ number: 1, address: "", folder: "", port: 1, healthPort: 2, redisPort: 3 }];
  const setup = { directory, tenant: "acme", members, hosts: [] };
  const defaults = { script, cwd: "/app", env: {} };
  return nextCommands({ ...setup, expiresAt: new Date(0) }, { ...defaults, ...invocation });
}

function packageManagerEnv(manager: string, version = "10.0.0"): NodeJS.ProcessEnv {
  return { PATH: projectBin, npm_config_user_agent: `${manager}/${version} node/v22.12.0` };
}

it.each<[string, Partial<Invocation>]>([
  ["coatcheck", { env: { PATH: globalBin } }],
  ["coatcheck", { env: { PATH: projectBin } }],
  ["coatcheck", { env: { PATH: imageBin } }],
  ["node /other/coatcheck.js", { script: "/other/coatcheck.js", env: { PATH: imageBin } }],
  ["node_modules/.bin/coatcheck", { cwd: folder, env: packageManagerEnv("npm") }],
  ["node /app/coatcheck", { script: "/app/coatcheck", env: packageManagerEnv("yarn", "1.22.22") }],
  ["pnpm coatcheck", { env: packageManagerEnv("pnpm") }],
  ["yarn coatcheck", { env: packageManagerEnv("yarn") }],
  [
    "npm run coatcheck --",
    { script: "/app/server/src/cli/coatcheck.ts", env: packageManagerEnv("npm") },
  ],
  [
    "node /npm/_npx/1/coatcheck",
    { script: "/npm/_npx/1/coatcheck", env: packageManagerEnv("npm") },
  ],
  ["node '/my app/coatcheck.js'", { script: "/my app/coatcheck.js" }],
])("starts an instance with %s if init was run that way", (name, invocation) => {
  const [, serve] = commandsOf(invocation, join(invocation.cwd ?? "/app", "trial"));

  expect(serve).toBe(`${name} serve --env trial/authority-1.env &`);
});

it.each([
  ["/app/my trial", {}, "'my trial/redis.conf'"],
  ["/app/-trial", {}, "/app/-trial/redis.conf"],
  ["/etc/trial", {}, "/etc/trial/redis.conf"],
  ["/app/trial", { INIT_CWD: "/app/docs" }, "/app/trial/redis.conf"],
])("names a file in %s so that the user's shell finds it, with %j", (directory, env, path) => {
  expect(commandsOf({ env }, directory)[0]).toBe(`redis-server ${path} &`);
});
