// Puts a suitable redis-server on the PATH. Tests, benchmarks and the shell commands that they run
// all start Redis by that name.

import { spawnSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";

import { installCommand, REDIS_MAJOR_MIN, SOURCES } from "./redis-sources.mjs";
import { messageOf, moveUnlessPresent, report, ROOT, withStagingFolder } from "./staging.mjs";

const FOLDER = join(ROOT, "dist/redis");
const SERVER = "bin/redis-server";
const MISSING = "is not installed";

/** Uses the installed Redis, or else the one in dist/redis, which it downloads if necessary. */
export function provideRedis() {
  // The tests check a server that the user selected, and never replace it.
  if ((process.env["COATCHECK_TEST_REDIS_SERVER"] ?? "") !== "") return;
  const problem = whyUnusable("redis-server");
  if (problem === undefined) return;
  if (whyUnusable(join(FOLDER, SERVER)) !== undefined) {
    report(`Redis: redis-server ${problem}`);
    rmSync(FOLDER, { recursive: true, force: true });
    if (!SOURCES.some(installFrom)) {
      throw new Error(
        `This command needs the program redis-server (${REDIS_MAJOR_MIN} or later, with TLS), even ` +
          `if Docker is available, and could not download it. To install it, run:\n\n` +
          `  ${installCommand()}\n`,
      );
    }
  }
  if (problem !== MISSING) report(`Redis: using dist/redis, because the installed one ${problem}`);
  process.env["PATH"] = [join(FOLDER, "bin"), process.env["PATH"]].join(delimiter);
}

/** @param {import("./redis-sources.mjs").Source} source */
function installFrom({ name, isAvailable, install }) {
  if (!isAvailable()) return false;
  report(`Redis: setting it up in dist/redis from ${name}; nothing is installed on the system`);
  try {
    withStagingFolder((staging) => {
      const folder = join(staging, "redis");
      mkdirSync(join(folder, "bin"), { recursive: true });
      const command = install(join(folder, "files"), staging);
      for (const tool of ["server", "cli", "benchmark"]) {
        const script = `#!/bin/sh\nfiles="\${0%/*}/../files"\n${command(tool)} "$@"\n`;
        writeFileSync(join(folder, `bin/redis-${tool}`), script, { mode: 0o755 });
      }
      const problem = whyUnusable(join(folder, SERVER));
      if (problem !== undefined) throw new Error(`its server ${problem}`);
      moveUnlessPresent(folder, FOLDER);
    });
    return true;
  } catch (error) {
    report(`Redis: cannot use ${name}: ${messageOf(error)}`);
    return false;
  }
}

/**
 * Returns the reason why the tests cannot use a server, or undefined if they can.
 *
 * @param {string} server
 */
function whyUnusable(server) {
  const options = /** @type {const} */ ({ cwd: ROOT, encoding: "utf8", timeout: 60_000 });
  const { error, stdout, stderr } = spawnSync(server, ["--version"], options);
  if (error !== undefined) return MISSING;
  const [, version] = / v=(\d[\d.]*)/.exec(stdout) ?? [];
  if (version === undefined) return `does not run (${stderr.trim()})`;
  if (Number.parseInt(version, 10) < REDIS_MAJOR_MIN) return `is too old (${version})`;
  // A server with TLS exits too, because it has no certificate.
  const tls = spawnSync(server, ["--port", "0", "--tls-replication", "yes"], options);
  const lacksTls = /Failed finding TLS support|Bad directive/.test(tls.stdout + tls.stderr);
  return lacksTls ? "was built without TLS" : undefined;
}
