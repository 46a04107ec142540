import { appendFileSync, existsSync, readdirSync, readFileSync, statSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { ROOT } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { Clone } from "./clone.ts";

const INSTALL_MS = 900_000;
const HELP = "npm run coatcheck -- --help";

function installed(clone: Clone, ...names: readonly string[]): string[] {
  return names.filter((name) => existsSync(clone.path(`node_modules/${name}`)));
}

describe("the dependencies of a fresh clone", { timeout: INSTALL_MS }, () => {
  it("are few for npm start, and npm test adds the rest beside the running authority", async () => {
    const clone = new Clone();
    const env = { NODE_ENV: "production", npm_config_omit: "dev" };
    const authority = clone.start("npm start", { ...env, COATCHECK_LISTEN: "127.0.0.1:0" });
    // This launcher installs at the same time as the first.
    await clone.run(HELP);
    const [address] = await authority.waitForLine(/127\.0\.0\.1:\d+/, INSTALL_MS);
    expect(installed(clone, "typescript", "vitest", "eslint")).toEqual([]);
    const inUse = clone.path("node_modules/@grpc/grpc-js/package.json");
    const { ino, ctimeMs } = statSync(inUse);

    await clone.run("npm run demo");
    await clone.start("npm run example", { PORT: "0" }).waitForLine(/Shop +http/, INSTALL_MS);
    expect(installed(clone, "typescript", "vitest")).toEqual([]);
    await clone.run("npm run suite -- quick manifests", env);

    expect(statSync(inUse)).toMatchObject({ ino, ctimeMs });
    const api = deployment.api(address);
    expect((await api.create()).token).not.toBe("");
    api.close();
    await clone.run("npm ls --all");
    expect((await clone.run(HELP)).stderr).not.toContain("Installing");
    for (const name of ["package.json", "package-lock.json"]) {
      expect(readFileSync(clone.path(name), "utf8")).toBe(readFileSync(ROOT + name, "utf8"));
    }
  });

  it.each([
    ["npm run release", "npm run release"],
    // npm runs this in its clone of a git dependency.
    ["an install from git", "npm install --force --no-save --no-audit --include=dev"],
  ])("are only those of the build for %s", async (_name, command) => {
    const clone = new Clone();

    await clone.run(command);

    expect(installed(clone, "@coatcheck/client", "typescript", "vitest", "eslint")).toEqual([
      "@coatcheck/client",
      "typescript",
    ]);
  });

  it("are completed after npm ci --omit=dev, and replaced if the lock file changes", async () => {
    const clone = new Clone();
    await clone.run("npm ci --omit=dev");
    const marker = "leftover";
    appendFileSync(clone.path(`node_modules/${marker}`), "");

    await clone.run(HELP);
    expect(installed(clone, marker, "express")).toEqual([marker, "express"]);

    appendFileSync(clone.path("package-lock.json"), "\n");
    await clone.run(HELP);
    expect(installed(clone, marker, "express")).toEqual(["express"]);
  });

  it("are not left half installed by a killed launcher", async () => {
    const clone = new Clone();
    const killed = clone.start("setsid node scripts/launch.mjs --only= server/src/main.ts");
    const staged = clone.path(`dist/staging/${killed.pid}/node_modules`);
    await eventually(() => existsSync(staged), { timeoutMs: INSTALL_MS });
    process.kill(-killed.pid, "SIGKILL");
    await killed.exited;
    expect(existsSync(clone.path("node_modules"))).toBe(false);

    await clone.run(HELP);

    expect(readdirSync(clone.path("dist/staging"))).toEqual([]);
  });
});
