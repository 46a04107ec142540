// The quick checks of the three packages. `npm run suite -- packages` installs and uses them.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { readManifest, WORKSPACES } from "../../scripts/release/manifests.ts";
import { readVersion } from "../../scripts/release/version.ts";
import { ROOT } from "../kit/process/child.ts";

describe.each(WORKSPACES)("the package of the %s", (workspace) => {
  const { version, exports = {}, typesVersions, dependencies = {} } = readManifest(ROOT, workspace);

  it("has the same version as the other packages", () => {
    expect(version).toBe(readVersion(ROOT));
  });

  // pnpm and Yarn fetch a dependency from the registry even if the project has its tarball.
  it("names the other packages only as peers", () => {
    expect(Object.keys(dependencies).filter((name) => name.startsWith("@coatcheck/"))).toEqual([]);
  });

  it("has the repository's licence", () => {
    expect(readFileSync(join(ROOT, workspace, "LICENSE"), "utf8")).toBe(
      readFileSync(join(ROOT, "LICENSE"), "utf8"),
    );
  });

  it("maps each subpath to its types for node10 resolution, through typesVersions", () => {
    const paths = typesVersions?.["*"] ?? {};

    for (const [subpath, target] of Object.entries(exports)) {
      if (subpath === "." || typeof target === "string") continue;
      const name = subpath.slice("./".length);
      const found = paths[name] ?? paths["*"]?.map((path) => path.replace("*", name));
      expect(found, subpath).toContain(target.types);
    }
  });
});

// npm resolves a git dependency from its root manifest, without reading those of the workspaces.
describe("the root package, which an install from git uses", () => {
  it("depends on the workspaces and repeats their dependencies", () => {
    const wanted = WORKSPACES.flatMap((workspace) => {
      const { name, dependencies = {} } = readManifest(ROOT, workspace);
      return specifiers({ [name]: `file:${workspace}`, ...dependencies });
    });

    expect(new Set(specifiers(readManifest(ROOT).dependencies))).toEqual(new Set(wanted));
  });

  it("has the server's embedded packages as development dependencies", () => {
    const embedded = specifiers(readManifest(ROOT, "server").embeddedDependencies);

    expect(embedded).not.toEqual([]);
    expect(specifiers(readManifest(ROOT).devDependencies)).toEqual(
      expect.arrayContaining(embedded),
    );
  });
});

// The tests and scripts resolve packages from the root's node_modules.
it("locks every tool in the root's node_modules", () => {
  expect(readFileSync(join(ROOT, "package-lock.json"), "utf8")).not.toContain("tools/node_modules");
});

function specifiers(dependencies: Readonly<Record<string, string>> = {}): string[] {
  return Object.entries(dependencies).map(([name, range]) => `${name}@${range}`);
}
