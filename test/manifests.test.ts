// The quick checks of the three packages. `npm run test:packages` installs and uses them.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { ROOT } from "../fixtures/child.js";
import { readManifest, WORKSPACES } from "../scripts/release/manifests.js";
import { readVersion } from "../scripts/release/version.js";

describe.each(WORKSPACES)("the package of the %s", (workspace) => {
  const { version, exports = {}, typesVersions } = readManifest(ROOT, workspace);

  it("has the version of all others", () => {
    expect(version).toBe(readVersion(ROOT));
  });

  it("has the repository's licence", () => {
    expect(readFileSync(join(ROOT, workspace, "LICENSE"), "utf8")).toBe(
      readFileSync(join(ROOT, "LICENSE"), "utf8"),
    );
  });

  it("leads node10 resolution to the types of each subpath, by typesVersions", () => {
    const paths = typesVersions?.["*"] ?? {};

    for (const [subpath, target] of Object.entries(exports)) {
      if (subpath === "." || typeof target === "string") continue;
      const name = subpath.slice("./".length);
      const found = (paths[name] ?? paths["*"] ?? []).map((path) => path.replace("*", name));
      expect(found, subpath).toContain(target.types);
    }
  });
});
