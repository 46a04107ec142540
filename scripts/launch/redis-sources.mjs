// The places where a user without root can get Redis. None of them changes the system.

import { accessSync, constants, existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";

import { report, runStep } from "./staging.mjs";

/**
 * Returns the shell command that starts a tool such as "server" or "cli". In it, `$files` is the
 * final location of the downloaded files. The command must use `exec`, so that signals reach Redis.
 *
 * @typedef {(tool: string) => string} Command
 */

/**
 * @typedef {object} Source
 * @property {string} name
 * @property {() => boolean} isAvailable
 * @property {(files: string, scratch: string) => Command} install Downloads into `files`.
 */

/** The first version whose scripts take `#!lua` flags. */
export const REDIS_MAJOR_MIN = 7;

/** Ubuntu 22.04 and Debian 11 have only Redis 6, but they have the keys that sign Debian 12. */
const DEBIAN_12 = "deb http://deb.debian.org/debian bookworm main";

/** @type {Source[]} */
export const SOURCES = [
  {
    name: "the installed Valkey",
    isAvailable: () => isOnPath("valkey-server"),
    install: () => (tool) => `exec valkey-${tool}`,
  },
  { name: "apt packages", isAvailable: () => isOnPath("apt-get"), install: installWithApt },
  ...["micromamba", "mamba", "conda"].map(condaSource),
  {
    name: "Homebrew bottles",
    // Linux bottles run only after Homebrew has installed them.
    isAvailable: () => process.platform === "darwin" && isOnPath("brew"),
    install: installWithBrew,
  },
];

/** Returns the command that installs Redis, or a package manager that can download it. */
export function installCommand() {
  const commands = {
    brew: "brew install redis",
    dnf: "sudo dnf install valkey",
    apk: "sudo apk add redis",
    pacman: "sudo pacman -S valkey",
    zypper: "sudo zypper install valkey",
    "apt-get": "sudo apt-get update && sudo apt-get install redis-server",
  };
  const found = Object.entries(commands).find(([manager]) => isOnPath(manager));
  return found?.[1] ?? 'bash -c "$(curl -fsSL https://micro.mamba.pm/install.sh)"';
}

/** @type {Source["install"]} */
function installWithApt(files, scratch) {
  let apt = privateApt(join(scratch, "own"));
  let version = apt.newestRedis();
  if (version === undefined) {
    report(`Redis: this distribution has no Redis ${REDIS_MAJOR_MIN}, so it comes from Debian 12`);
    apt.unpack(join(scratch, "keys"), "debian-archive-keyring");
    writeFileSync(join(scratch, "sources.list"), `${DEBIAN_12}\n`);
    apt = privateApt(join(scratch, "debian"), [
      `Dir::Etc::SourceList=${scratch}/sources.list`,
      `Dir::Etc::Trusted=${scratch}/keys/usr/share/keyrings/debian-archive-keyring.gpg`,
      "Dir::Etc::SourceParts=/dev/null",
      "APT::Default-Release=",
      // With no package counted as installed, apt downloads every library, including libc.
      "Dir::State::Status=/dev/null",
    ]);
    version = apt.newestRedis();
    if (version === undefined) throw new Error("Debian's package list could not be read");
  }
  apt.unpack(files, `redis-server=${version}`, `redis-tools=${version}`);

  const paths = ["lib", "usr/lib"].flatMap((lib) =>
    namesIn(join(files, lib), /-linux-gnu/).map((name) => `${lib}/${name}`),
  );
  const libraries = `"${paths.map((path) => `$files/${path}`).join(":")}"`;
  // A downloaded libc works only with its own loader.
  const [loader] = paths.flatMap((path) =>
    namesIn(join(files, path), /^ld-linux/).map((name) => `${path}/${name}`),
  );
  const start =
    loader === undefined
      ? `LD_LIBRARY_PATH=${libraries} exec`
      : `exec "$files/${loader}" --library-path ${libraries}`;
  return (tool) => `${start} "$files/usr/bin/redis-${tool}"`;
}

/**
 * Downloads fresh package lists into `folder`, because the system's lists may be empty or stale
 * and only root can update them. apt verifies signatures as usual.
 *
 * @param {string} folder
 * @param {string[]} [settings]
 */
function privateApt(folder, settings = []) {
  const archives = join(folder, "archives");
  for (const name of ["lists", "archives"]) {
    mkdirSync(join(folder, name, "partial"), { recursive: true });
  }
  // The system's update hooks would change the system, or fail without root.
  const hooks = ["Pre-Invoke", "Post-Invoke", "Post-Invoke-Success"];
  const config = join(folder, "apt.conf");
  writeFileSync(config, hooks.map((hook) => `#clear APT::Update::${hook};\n`).join(""));
  const options = [
    ...[`Dir::State::Lists=${folder}/lists`, `Dir::State::extended_states=${folder}/states`],
    ...[`Dir::Cache=${folder}`, `Dir::Cache::Archives=${archives}`, "Debug::NoLocking=true"],
    ...["Acquire::Languages=none", "Acquire::Retries=1", "Acquire::http::Timeout=20", ...settings],
  ].map((setting) => `--option=${setting}`);
  // apt runs gpgv, tar and other programs of the base system.
  const env = { PATH: [process.env["PATH"], "/usr/bin", "/bin"].join(delimiter) };

  /** @type {(program: string, ...args: string[]) => string} */
  function apt(program, ...args) {
    const common = ["-qq", `--config-file=${config}`, ...options];
    return runStep(program, [...common, ...args], { env, capture: true });
  }

  try {
    apt("apt-get", "update");
  } catch {
    // apt has printed the reason. One broken third-party repository does not matter here.
  }
  if (namesIn(join(folder, "lists"), /_Packages/).length === 0) {
    throw new Error("no package list could be downloaded");
  }
  return {
    /** apt lists the newest version first, and includes backports. */
    newestRedis() {
      const offers = apt("apt-cache", "madison", "redis-server");
      const [, version, major] = /\| +((?:\d+:)?(\d+)\.\S+) \|.* Packages$/m.exec(offers) ?? [];
      return Number(major) >= REDIS_MAJOR_MIN ? version : undefined;
    },
    /**
     * Unpacks packages, and their dependencies that the system lacks. No package script runs.
     *
     * @type {(target: string, ...packages: string[]) => void}
     */
    unpack(target, ...packages) {
      const how = ["--download-only", "--reinstall", "--no-install-recommends", "--yes"];
      apt("apt-get", "install", ...how, ...packages);
      for (const name of namesIn(archives, /\.deb$/)) {
        runStep("dpkg-deb", ["--extract", join(archives, name), target], { env });
      }
    },
  };
}

/**
 * @param {string} program
 * @returns {Source}
 */
function condaSource(program) {
  return {
    name: `conda-forge with ${program}`,
    isAvailable: () => isOnPath(program),
    install(files, scratch) {
      const channel = ["--override-channels", "--channel", "conda-forge"];
      const wanted = `redis-server>=${REDIS_MAJOR_MIN}`;
      const env = {
        CONDA_PKGS_DIRS: join(scratch, "packages"),
        CONDA_REGISTER_ENVS: "false",
        MAMBA_ROOT_PREFIX: join(scratch, "root"),
        // micromamba fails unless it can register the environment in the home directory.
        ...(isHomeWritable() ? {} : { HOME: scratch }),
      };
      const args = ["create", "--yes", "--prefix", files, ...channel, wanted];
      runStep(program, args, { env });
      return (tool) => `exec "$files/bin/redis-${tool}"`;
    },
  };
}

/** @type {Source["install"]} */
function installWithBrew(files) {
  mkdirSync(files);
  for (const formula of ["redis", "openssl@3"]) {
    runStep("brew", ["fetch", "--force-bottle", formula]);
    const bottle = runStep("brew", ["--cache", "--force-bottle", formula], { capture: true });
    // The paths in a bottle begin with the formula's name and version.
    runStep("tar", ["-xf", bottle.trim(), "--strip-components=2", "-C", files]);
  }
  return (tool) => `DYLD_LIBRARY_PATH="$files/lib" exec "$files/bin/redis-${tool}"`;
}

function isHomeWritable() {
  try {
    accessSync(process.env["HOME"] ?? "", constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** @param {string} program */
function isOnPath(program) {
  const folders = (process.env["PATH"] ?? "").split(delimiter);
  return folders.some((folder) => existsSync(join(folder, program)));
}

/**
 * @param {string} folder
 * @param {RegExp} pattern
 */
function namesIn(folder, pattern) {
  return existsSync(folder) ? readdirSync(folder).filter((name) => pattern.test(name)) : [];
}
