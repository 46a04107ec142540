// The examples and the manual's programs of a release, from its commit, with the current packages.
// guide.test.ts follows the release's guide.

import { once } from "node:events";
import { join } from "node:path";

import { describe, expect, it } from "vitest";
import { WebSocket } from "ws";

import { runToolAsync } from "../../scripts/run-tool.ts";
import { deployment } from "../kit/deployment/vitest.ts";
import { filesUnder } from "../kit/docs/files.ts";
import { fragmentErrors, fragmentsOf } from "../kit/docs/fragments.ts";
import { SnippetPackage, snippetsOf } from "../kit/docs/snippets.ts";
import { ROOT, startProcess } from "../kit/process/child.ts";
import { compile } from "../kit/process/compile.ts";
import { CURRENT, outputOf } from "./support/build.ts";
import { extractManual } from "./support/manual.ts";
import { SUPPORTED } from "./support/releases.ts";

describe.each(SUPPORTED)("the programs of release $name", { timeout: 600_000 }, ({ commit }) => {
  const folder = extractManual(commit);
  const pages = filesUnder(folder, ".md");

  it("the manual's TypeScript fragments compile", () => {
    // That example's fragment imports the files beside it.
    const manual = pages.filter(({ path }) => !path.includes("examples/services/"));

    expect(fragmentErrors(manual)).toEqual([]);
  });

  it("the services example compiles", async () => {
    await expect(checkTypes("services")).resolves.toBeTypeOf("string");
  });

  it("the manual's JavaScript imports only names that exist", () => {
    const imports = fragmentsOf(pages, "js").flatMap(({ location, code }) =>
      (code.match(/^import [^;]* from "@coatcheck\/[^;]*;/gm) ?? []).map((line) => ({
        location,
        code: line,
      })),
    );
    using pasted = new SnippetPackage(imports);

    expect(imports).not.toEqual([]);
    expect(pasted.typeErrors().flat()).toEqual([]);
  });

  it("the manual's complete programs compile and run", async () => {
    const { address } = await CURRENT.serve(deployment);
    const programs = pages.flatMap(snippetsOf).map(({ location, code }) => ({
      location,
      code: code.replaceAll("127.0.0.1:7443", address),
    }));
    using pasted = new SnippetPackage(programs);

    expect(programs).not.toEqual([]);
    expect(pasted.typeErrors().flat()).toEqual([]);
    for (const [index, { location }] of programs.entries()) {
      await expect(outputOf(pasted.start(index)), location).resolves.toBeTypeOf("string");
    }
  });

  /** Checks an example's types with its own tsconfig.json, and returns its folder. */
  async function checkTypes(name: string): Promise<string> {
    const example = join(ROOT, folder, "examples", name);
    const { ok, output } = await runToolAsync("tsc", ["--project", example]);
    expect(ok, output).toBe(true);
    return example;
  }

  /** Checks an example's types, and starts it on a free port. */
  async function startExample(name: string, env: Record<string, string> = {}) {
    const example = await checkTypes(name);
    compile(example, example);
    const options = { env: { PORT: "0", ...env } };
    return deployment.adopt(startProcess(process.execPath, [join(example, "main.js")], options));
  }

  it("the shop compiles and serves its first page", async () => {
    const [, port = ""] = await (await startExample("shop")).waitForLine(/localhost:(\d+)/);

    expect((await fetch(`http://127.0.0.1:${port}`)).status).toBe(200);
  });

  it("the gateway compiles, and closes the connection of a revoked session", async () => {
    const { address, api } = await CURRENT.serve(deployment);
    const gateway = await startExample("gateway", {
      COATCHECK_TARGET: address,
      STATE_FILE: join(deployment.folder(), "state.json"),
    });
    const [url] = await gateway.waitForLine(/ws:\S+/);
    const { token } = await api.create({ tenantId: "acme" });
    const socket = new WebSocket(url, { headers: { authorization: `Bearer ${token}` } });
    await once(socket, "message");
    const closed = once(socket, "close");

    await api.revoke({ target: { $case: "token", value: token } });

    expect((await closed)[0]).toBe(4401);
  });
});
