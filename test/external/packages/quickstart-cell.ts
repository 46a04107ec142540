import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { Child } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { pathWithGhz } from "../../kit/process/ghz.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { Cell } from "./cell.ts";
import { documentedLines } from "./documents.ts";
import { type Sandbox, shell } from "./sandbox.ts";

/** Runs the commands of docs/quickstart.md as one script. Only the ports are changed. */
export const QUICKSTART_CELL: Cell = { name: "the quickstart", isCore: true, run: quickstart };

const PAGE = "docs/quickstart.md";
const TARGET = "ipv4:127.0.0.1:7443,127.0.0.1:7444";

async function quickstart(sandbox: Sandbox): Promise<void> {
  const [init = "", ...rest] = documentedLines("quickstart").split("\n");
  assert(rest.length <= 4, "The page needs more than five commands");
  assert.doesNotMatch([init, ...rest].join("\n"), /[;|(]|&./, "A line hides several commands");
  const ports = [await freePort(), await freePort()];
  const flags =
    `--ports ${ports.join()} --health-ports ${await freePort()},${await freePort()} ` +
    `--redis-port ${await freePort()}`;
  const addresses = ports.map((port) => `127.0.0.1:${port}`);
  const folder = await sandbox.folderWith({});
  symlinkSync(join(await sandbox.service(), "node_modules"), join(folder, "node_modules"));
  // A script has no job control, so its `kill` signals one process and not the process group.
  const bash = spawn("env", ["-u", "INIT_CWD", "bash"], { cwd: folder, detached: true });
  const terminal = new Child(bash, "the quickstart's shell");
  process.once("exit", () => {
    if (!terminal.hasEnded) process.kill(-terminal.pid, "SIGKILL");
  });
  try {
    bash.stdin.write([`${init} ${flags}`, ...rest, ""].join("\n"));
    const [, token = ""] = await terminal.waitForLine(/^token +(\S+)$/);
    for (const line of rest.slice(0, -1)) {
      assert(terminal.stdout.includes(`  ${line}\n`), `init did not print: ${line}`);
    }
    for (const address of addresses) {
      await terminal.waitForLine(new RegExp(`listens on ${address},`));
      assert.equal(await check(folder, address, token), "valid\n");
      await assert.rejects(
        shell(
          `npx --no-install coatcheck stats --target ${address} --ca trial/certificates/ca.pem`,
          folder,
        ),
        /UNAVAILABLE (client-certificate-required|connection-closed)/,
      );
    }

    bash.stdin.write(`${documentedLines("quickstart console")}\n`);
    const [url] = await terminal.waitForLine(/http:\/\/127\.0\.0\.1:\d+\S*/);
    assert((await fetch(url, { redirect: "manual" })).status < 400, "The console refused its link");

    const loadTest = documentedLines("quickstart load test");
    assert(terminal.stdout.includes(`  ${loadTest}\n`), `init did not print: ${loadTest}`);
    await checkLoadTest(folder, loadTest, addresses);

    await shell(documentedLines("quickstart revoke"), folder);
    assert.equal(await check(folder, `ipv4:${addresses.join()}`, token), "invalid\n");
  } finally {
    bash.stdin.end(`${documentedLines("quickstart stop")}\n`);
  }
  // The output ends only when every background process has exited.
  await eventually(() => terminal.hasEnded);
}

/** Runs ghz against both instances, and checks that only the page's own session remains. */
async function checkLoadTest(folder: string, line: string, addresses: string[]): Promise<void> {
  const report = await shell(line, folder, [pathWithGhz()]);
  for (const address of addresses) {
    assert.match(report, new RegExp(`^validate-hot +${address} +[1-9]`, "m"));
  }
  assert.match(report, /^The run is valid/m);
  const stats = await shell(
    "node_modules/.bin/coatcheck stats --env trial/operator.env --days 1 --json",
    folder,
  );
  assert.match(stats, /"active\w*": 1\b/);
}

/** Runs the page's SDK program against `target`, and returns its output. */
async function check(folder: string, target: string, token: string): Promise<string> {
  const client = documentedLines("quickstart client");
  assert(client.includes(TARGET), `${PAGE} does not use the target ${TARGET}`);
  writeFileSync(join(folder, "sessions.mjs"), client.replace(TARGET, target));
  writeFileSync(join(folder, "check.mjs"), documentedLines("quickstart program"));
  return await shell(documentedLines("quickstart check").replace("TOKEN", token), folder);
}
