import { readFileSync } from "node:fs";
import { join } from "node:path";

import { WORKSPACES } from "../../kit/process/compile.js";
import type { Build } from "./build.js";

export function entryPointsOf(build: Build): string[] {
  return WORKSPACES.flatMap((workspace) => {
    const text = readFileSync(join(build.root, workspace, "package.json"), "utf8");
    const { name, exports } = JSON.parse(text) as { name: string; exports: object };
    return Object.keys(exports)
      .filter((path) => !path.startsWith("./internal/"))
      .map((path) => name + path.slice(1));
  });
}

export function modulesOf(build: Build): string[] {
  return entryPointsOf(build).filter((specifier) => !specifier.endsWith(".binpb"));
}
