import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";

import { ROOT } from "../run-tool.ts";
import { run } from "./command.ts";
import { MANUAL, relink } from "./links.ts";
import { readManifest, type Workspace, WORKSPACES, writeJson } from "./manifests.ts";

const COPIED = [
  ...WORKSPACES,
  "scripts/embed.mjs",
  "scripts/launch.mjs",
  "scripts/launch",
  "tools/package.json",
  "package.json",
  "package-lock.json",
  "tsconfig.json",
];
const NOT_COPIED = /^(?:node_modules$|dist$|\.)/;

/**
 * Writes the three tarballs into `destination`. They are packed from a copy without `dist`, so
 * `prepack` builds all of it and nothing of an earlier build ships.
 *
 * @param repository The repository's web address, for the manifests and the links.
 */
export async function pack(destination: string, repository?: string): Promise<void> {
  const tree = mkdtempSync(join(tmpdir(), "coatcheck-pack-"));
  try {
    for (const name of COPIED) {
      cpSync(join(ROOT, name), join(tree, name), {
        recursive: true,
        filter: (path) => !NOT_COPIED.test(basename(path)),
      });
    }
    for (const workspace of WORKSPACES) {
      for (const name of MANUAL) {
        cpSync(join(ROOT, name), join(tree, workspace, name), { recursive: true });
      }
      pointToRepository(tree, workspace, repository);
    }
    // npm packs each file with its mode, so the umask must affect neither the copy nor the build.
    await run(["chmod", "-R", "go=rX", "."], tree);
    linkDependencies(tree);
    mkdirSync(destination, { recursive: true });
    // A user's own `ignore-scripts` would turn `prepack` off, and npm would pack no code.
    const npmPack = 'npm pack --ignore-scripts=false --pack-destination "$0" "$@"';
    const packages = WORKSPACES.map((workspace) => `./${workspace}`);
    await run(["sh", "-c", `umask 022 && exec ${npmPack}`, destination, ...packages], tree);
  } finally {
    rmSync(tree, { recursive: true });
  }
}

function pointToRepository(tree: string, workspace: Workspace, repository?: string): void {
  const manifest = readManifest(tree, workspace);
  let baseUrl: string | undefined;
  if (repository !== undefined) {
    baseUrl = `${repository}/blob/v${manifest.version}`;
    writeJson(join(tree, workspace, "package.json"), {
      ...manifest,
      repository: { type: "git", url: `git+${repository}.git`, directory: workspace },
      homepage: `${baseUrl}/${workspace}/README.md`,
      bugs: { url: `${repository}/issues` },
    });
  }
  for (const name of readdirSync(join(tree, workspace), { recursive: true, encoding: "utf8" })) {
    if (!name.endsWith(".md")) continue;
    const file = join(tree, workspace, name);
    writeFileSync(file, relink(readFileSync(file, "utf8"), name, { workspace, baseUrl }));
  }
}

/** Links the installed dependencies into the copy, where `@coatcheck/*` points to its workspaces. */
function linkDependencies(tree: string): void {
  const links = join(tree, "node_modules");
  mkdirSync(join(links, "@coatcheck"), { recursive: true });
  for (const name of readdirSync(join(ROOT, "node_modules"))) {
    if (name !== "@coatcheck") symlinkSync(join(ROOT, "node_modules", name), join(links, name));
  }
  for (const workspace of WORKSPACES) {
    symlinkSync(join(tree, workspace), join(links, "@coatcheck", workspace));
    const own = join(ROOT, workspace, "node_modules");
    if (existsSync(own)) symlinkSync(own, join(tree, workspace, "node_modules"));
  }
}
