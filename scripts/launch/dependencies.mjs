// Installs the locked dependencies that a command needs. `npm ci` empties node_modules first, which
// would break an authority that runs in the same clone. So it runs on a copy of the manifests, and
// only the missing packages move to the clone.
//
// A stamp in node_modules holds the digest of the lock file that its packages came from.

import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { moveUnlessPresent, report, ROOT, runStep, withStagingFolder } from "./staging.mjs";

/**
 * @typedef {object} Manifest
 * @property {string} name
 * @property {string} version
 * @property {Record<string, string>} dependencies
 * @property {Record<string, string>} [devDependencies]
 * @property {Record<string, string>} [embeddedDependencies]
 */

/** Each has a manifest. The root comes last, because its stamp declares the others current too. */
const FOLDERS = ["proto", "client", "server", "tools", "."];
const STAMP = "node_modules/.coatcheck-lock";
// These override .npmrc, NODE_ENV and the options that an outer npm command passes on. No dependency
// needs its install script, as `allowScripts` in package.json records.
const CI_OPTIONS = [
  ...["--workspaces", "--include-workspace-root"],
  ...["--include=dev", "--include=optional", "--no-global", "--no-dry-run"],
  ...["--ignore-scripts", "--no-audit", "--no-fund"],
];

/**
 * Installs the runtime dependencies and some development dependencies, unless they are present.
 *
 * @param {string[]} [only] The development dependencies to install, by default all of them. `build`
 *   stands for those of the root manifest.
 */
export function installDependencies(only) {
  const manifest = readManifest();
  const build = Object.keys(manifest.devDependencies ?? {});
  const wanted = [
    ...Object.keys(manifest.dependencies),
    // The source imports these directly.
    ...Object.keys(readManifest("server").embeddedDependencies ?? {}),
    ...(only?.flatMap((name) => (name === "build" ? build : name)) ?? [
      ...build,
      ...Object.keys(readManifest("tools").devDependencies ?? {}),
    ]),
  ];
  if (isCurrent() && wanted.every(isInstalled)) return;

  withStagingFolder((staging) => {
    // Packages cannot be renamed into another file system, such as a container's volume.
    const target =
      statSync(join(ROOT, "node_modules"), { throwIfNoEntry: false }) ?? statSync(ROOT);
    if (target.dev !== statSync(staging).dev) {
      report("Installing all locked dependencies (npm ci): node_modules is on another file system");
      installIn(ROOT);
      return;
    }
    report("Installing the locked dependencies that this command needs (npm ci)");
    copyManifests(staging, wanted);
    installIn(staging);

    const isOutdated = !isCurrent();
    for (const folder of FOLDERS) {
      const from = join(staging, folder, "node_modules");
      const to = join(ROOT, folder, "node_modules");
      if (isOutdated && existsSync(to)) renameSync(to, join(staging, folder, "outdated"));
      if (existsSync(from)) moveUnlessPresent(from, to);
      if (existsSync(from)) moveMissingPackages(from, to, wanted);
    }
  });
}

/** @param {string} root */
function installIn(root) {
  const npmCli = process.env["npm_execpath"];
  const [npm, ...prefix] = npmCli === undefined ? ["npm"] : [process.execPath, npmCli];
  runStep(npm, [...prefix, "ci", ...CI_OPTIONS], { cwd: root });
  writeStamp(root);
}

/** Returns true if the launcher, or npm with the `prepare` script, has installed in this clone. */
export function hasStamp() {
  return existsSync(join(ROOT, STAMP));
}

/** Records that the packages in `root` come from its lock file. */
export function writeStamp(root = ROOT) {
  if (existsSync(join(root, "package-lock.json"))) writeFileSync(join(root, STAMP), digestOf(root));
}

function isCurrent() {
  return hasStamp() && readFileSync(join(ROOT, STAMP), "utf8") === digestOf(ROOT);
}

/** @param {string} root */
function digestOf(root) {
  return createHash("sha256")
    .update(readFileSync(join(root, "package-lock.json")))
    .digest("hex");
}

/** @param {string} name */
function isInstalled(name) {
  return existsSync(join(ROOT, "node_modules", name, "package.json"));
}

/** Reads the `package.json` in a folder of the clone. */
export function readManifest(folder = ".") {
  /** @type {unknown} */
  const manifest = JSON.parse(readFileSync(join(ROOT, folder, "package.json"), "utf8"));
  return /** @type {Manifest} */ (manifest);
}

/**
 * The copy lists only the development dependencies that are wanted or already installed. The lock
 * file still decides every version and location.
 *
 * @param {string} staging
 * @param {string[]} wanted
 */
function copyManifests(staging, wanted) {
  for (const path of ["package-lock.json", ".npmrc"]) {
    if (existsSync(join(ROOT, path))) cpSync(join(ROOT, path), join(staging, path));
  }
  for (const folder of FOLDERS) {
    const original = readManifest(folder);
    const devDependencies = Object.fromEntries(
      Object.entries(original.devDependencies ?? {}).filter(
        ([name]) => wanted.includes(name) || isInstalled(name),
      ),
    );
    const copy = JSON.stringify({ ...original, devDependencies });
    mkdirSync(join(staging, folder), { recursive: true });
    writeFileSync(join(staging, folder, "package.json"), copy);
  }
}

/**
 * The wanted packages move last, so that their presence implies that of their dependencies.
 *
 * @param {string} from
 * @param {string} to
 * @param {string[]} wanted
 */
function moveMissingPackages(from, to, wanted) {
  const names = readdirSync(from).flatMap((name) =>
    name === ".bin" || name.startsWith("@")
      ? readdirSync(join(from, name)).map((inner) => `${name}/${inner}`)
      : [name],
  );
  names.sort((a, b) => Number(wanted.includes(a)) - Number(wanted.includes(b)));
  for (const name of names) {
    if (!existsSync(join(to, name))) moveUnlessPresent(join(from, name), join(to, name));
  }
}
