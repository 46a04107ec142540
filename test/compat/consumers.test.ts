// Each release has a program that was written against it, in releases/<name>/consumer. Its main.ts
// takes the address of an authority and asserts what the release did.

import { cpSync, readdirSync } from "node:fs";
import { join } from "node:path";

import { beforeAll, describe, expect, it } from "vitest";

import type { AuthorityProcess } from "../kit/deployment/deployment.js";
import { suiteDeployment } from "../kit/deployment/vitest.js";
import { startProcess } from "../kit/process/child.js";
import { compile } from "../kit/process/compile.js";
import { Build, CURRENT, outputOf } from "./support/build.js";
import { fleetOf, runsPart } from "./support/fleets.js";
import { fixtureFolder, RELEASES } from "./support/releases.js";
import { createProgram, typeErrors } from "./support/type-check.js";

describe.each(RELEASES)("a program written against release $name", ({ name }) => {
  const builds = [new Build(name), CURRENT];
  const suite = suiteDeployment();
  const authorities = new Map<Build, AuthorityProcess>();

  /** A check without the current build only shows that the fixture is right, so the gate omits it. */
  function isSelected(packages: Build, authority = packages): boolean {
    if (packages !== authority) return fleetOf(name).length > 0;
    return runsPart(packages === CURRENT ? "ends" : "middle");
  }

  const used = builds.filter((build) => builds.some((other) => isSelected(build, other)));

  beforeAll(async () => {
    for (const build of used) authorities.set(build, await build.serve(suite));
  });

  describe.each(used)("with the packages of $name", (packages) => {
    const folder = join(packages.root, "consumers", name);

    beforeAll(() => {
      cpSync(join(fixtureFolder(name), "consumer"), folder, { recursive: true });
      compile(folder, folder);
    });

    if (isSelected(packages)) {
      it("compiles under strict TypeScript", () => {
        const sources = readdirSync(folder).filter((file) => file.endsWith(".ts"));
        const files = sources.map((file) => join(folder, file));

        expect(typeErrors(createProgram(packages, files))).toBe("");
      });
    }

    it.each(builds.filter((each) => isSelected(packages, each)))(
      "runs against the authority of $name",
      async (authority) => {
        const args = [join(folder, "main.js"), authorities.get(authority)?.address ?? ""];

        expect(await outputOf(startProcess(process.execPath, args))).toBe("done\n");
      },
    );
  });
});
