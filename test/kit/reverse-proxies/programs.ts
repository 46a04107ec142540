import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";

import { ROOT } from "../process/child.ts";

// Each function returns the path of a program, and installs the program first if necessary.

const FOLDER = join(ROOT, "node_modules/.cache/coatcheck-proxies");
const INSTALL_TIMEOUT_MS = 600_000;

/** A Python with exactly the packages of a requirements file, given relative to the repository. */
function pythonWith(requirements: string): string {
  const file = join(ROOT, requirements);
  const digest = createHash("sha256").update(readFileSync(file)).digest("hex");
  // A source build would install unpinned build dependencies.
  const options = ["--quiet", "--no-compile", "--no-deps", "--only-binary=:all:"];
  const venv = installOnce(`python-${digest.slice(0, 12)}`, (folder) => {
    if (onPath("python3") === undefined) throw new Error("This needs python3 with venv and pip");
    run("python3", ["-m", "venv", folder]);
    run(`${folder}/bin/python3`, ["-m", "pip", "install", ...options, "--requirement", file]);
  });
  return `${venv}/bin/python3`;
}

/** A Python with Envoy's definitions and PyJWT. */
export function python(): string {
  return pythonWith("test/kit/reverse-proxies/requirements.txt");
}

export function envoy(): string {
  return join(python(), "../envoy");
}

export function nginx(): string {
  return fromDebian("nginx", "nginx");
}

export function haproxy(): string {
  return fromDebian("haproxy", "haproxy");
}

export function caddy(): string {
  return onPath("caddy") ?? `${fromCondaForge("caddy", "2.11.2", "--no-deps")}/bin/caddy`;
}

export function traefik(): string {
  return onPath("traefik") ?? `${fromCondaForge("traefik", "3.7.1", "--no-deps")}/bin/traefik`;
}

export function fromDebian(program: string, name: string): string {
  const path = onPath(program);
  if (path === undefined) throw new Error(`This needs ${program}: apt install ${name}`);
  return path;
}

/** Returns the prefix of the installed package. */
export function fromCondaForge(name: string, version: string, ...flags: readonly string[]): string {
  return installOnce(`${name}-${version}`, (prefix) => {
    if (onPath("micromamba") === undefined) throw new Error(`This needs micromamba to get ${name}`);
    const options = ["--yes", "--quiet", "--override-channels", "--channel=conda-forge", ...flags];
    run("micromamba", ["create", ...options, "--prefix", prefix, `${name}==${version}`]);
  });
}

function onPath(name: string): string | undefined {
  const folders = [...(process.env["PATH"] ?? "").split(delimiter), "/usr/sbin"];
  return folders.map((folder) => join(folder, name)).find((path) => existsSync(path));
}

export function installOnce(name: string, install: (folder: string) => void): string {
  const folder = join(FOLDER, name);
  if (existsSync(`${folder}/complete`)) return folder;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(FOLDER, { recursive: true });
  install(folder);
  writeFileSync(`${folder}/complete`, "");
  return folder;
}

export function run(command: string, args: readonly string[]): void {
  execFileSync(command, args, {
    timeout: INSTALL_TIMEOUT_MS,
    stdio: ["ignore", 2, 2],
  });
}
