// Runs the commands of docs/operations/upgrading.md on setups that an older `init` wrote.

import { copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import { docsCodeBlock } from "../kit/docs/code-blocks.ts";
import { ROOT, startProcess } from "../kit/process/child.ts";
import { freePort } from "../kit/process/free-port.ts";
import { testFolder } from "../kit/process/test-folder.ts";
import { REDIS_PROGRAM } from "../kit/redis/program.ts";
import { Build, outputOf } from "./support/build.ts";

const SETTING = "sentinel master-reboot-down-after-period main 1000";

/** Writes a setup with 0.3.0, and starts its Sentinels alone. */
async function startSentinels(addresses?: string) {
  const directory = join(testFolder(), "production");
  async function threePorts(): Promise<string> {
    return [await freePort(), await freePort(), await freePort()].join();
  }
  const ports = await threePorts();
  await outputOf(
    new Build("89ad1710").start([
      ...["init", directory, "--sentinel", "--tenant", "acme"],
      ...["--sentinel-ports", ports, "--redis-ports", await threePorts()],
      ...(addresses === undefined ? [] : ["--addresses", addresses]),
    ]),
  );
  const hosts = [1, 2, 3].map((number) => {
    const folder = addresses === undefined ? directory : join(directory, `host-${number}`);
    return { folder, file: join(folder, `data/redis-${number}/sentinel.conf`) };
  });
  for (const { file } of hosts) {
    expect(readFileSync(file, "utf8")).not.toContain(SETTING);
    const sentinel = startProcess(REDIS_PROGRAM, [file, "--sentinel"]);
    onTestFinished(async () => {
      await sentinel.kill();
    });
    await sentinel.waitForLine(/\+monitor/);
  }
  return { directory, hosts, ports };
}

async function runIn(folder: string, block: string): Promise<string> {
  return await outputOf(startProcess("sh", ["-ec", `cd "$0"\n${block}`, folder]));
}

describe("the Sentinels of 0.3.0 save the setting for a restarted primary", () => {
  it("on one machine", async () => {
    const { directory, hosts, ports } = await startSentinels();
    const block = docsCodeBlock("upgrading.md", "SENTINEL SET");

    const output = await runIn(
      directory,
      block.replace("26379 26380 26381", ports.replaceAll(",", " ")),
    );

    expect(output).toBe("OK\n".repeat(3));
    for (const { file } of hosts) expect(readFileSync(file, "utf8")).toContain(SETTING);
  });

  it("on three hosts", async () => {
    const { hosts } = await startSentinels("127.0.0.1,127.0.0.2,127.0.0.3");

    for (const { folder, file } of hosts) {
      copyFileSync(`${ROOT}server/host/host.sh`, join(folder, "host.sh"));

      expect(await runIn(folder, docsCodeBlock("upgrading.md", "host.sh sentinel"))).toBe("OK\n");
      expect(readFileSync(file, "utf8")).toContain(SETTING);
    }
  });
});

it("three hosts of 0.3.0 get the permissions to pause, and the default delay of a full copy", async () => {
  const { directory, hosts } = await startSentinels("127.0.0.1,127.0.0.2,127.0.0.3");
  const password = readFileSync(join(directory, "secrets/redis-admin.password"), "utf8").trim();
  const [onHost = "", onOwnCopy = ""] = hosts.map(({ folder }) => folder);
  function expectUpgraded(folder: string, number: number): void {
    expect(readFileSync(join(folder, "secrets/users.acl"), "utf8")).toMatch(
      /^user sentinel (?=.*\+client\|pause)(?=.*\+client\|unpause)/m,
    );
    expect(readFileSync(join(folder, `data/redis-${number}/redis.conf`), "utf8")).not.toContain(
      "repl-diskless-sync-delay 0",
    );
  }
  const node = startProcess(REDIS_PROGRAM, [join(onHost, "data/redis-1/redis.conf")]);
  onTestFinished(async () => {
    await node.kill();
  });
  await node.waitForLine(/Ready to accept/);
  copyFileSync(`${ROOT}server/host/host.sh`, join(onHost, "host.sh"));

  for (const text of ["admin ACL SETUSER", "admin CONFIG SET"]) {
    const block = `export REDISCLI_AUTH='${password}'\n${docsCodeBlock("upgrading.md", text)}`;
    expect(await runIn(onHost, block)).toBe("OK\nOK\n");
  }
  expectUpgraded(onHost, 1);

  await runIn(directory, docsCodeBlock("upgrading.md", "user sentinel"));
  expectUpgraded(onOwnCopy, 2);
});
