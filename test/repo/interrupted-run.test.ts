import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { startProcess } from "../kit/process/child.ts";
import { REDIS_PROGRAM } from "../kit/redis/program.ts";
import { eventually } from "../kit/time/eventually.ts";

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

it("npm test ends every Redis that it started on SIGTERM, and removes their files", async () => {
  const folder = deployment.folder();
  const [program, pids] = [join(folder, "redis-server"), join(folder, "pids")];
  const script = `#!/bin/sh\n[ "$1" = --version ] || echo $$ >>"${pids}"\nexec "${REDIS_PROGRAM}" "$@"\n`;
  writeFileSync(program, script, { mode: 0o755 });
  function running(): number[] {
    const lines = existsSync(pids) ? readFileSync(pids, "utf8").split("\n").slice(0, -1) : [];
    return lines.map(Number).filter(isRunning);
  }
  const env = {
    TMPDIR: folder,
    COATCHECK_TEST_REDIS_SERVER: program,
    COATCHECK_TEST_REDIS_URL: "",
  };
  const run = startProcess("npm", ["test", "--", "store/redis/limits"], { env });
  deployment.defer(() => run.kill("SIGTERM"));

  // Vitest starts the shared Redis, and its worker starts the others.
  await eventually(() => running().length >= 2, { timeoutMs: 100_000 });
  await run.kill("SIGTERM");

  await eventually(() => running().length === 0);
  expect(readdirSync(folder).filter((name) => name.startsWith("coatcheck-redis"))).toEqual([]);
});
