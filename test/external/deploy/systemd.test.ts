// image.test.ts runs the unit's command, because the image has an installed `coatcheck`.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";

import { DRAIN_MS_MAX } from "#server/authority/fixed-limits.ts";
import { expect, it } from "vitest";

import { ROOT, startProcess } from "../../kit/process/child.ts";
import { createTemporaryFolder } from "../../kit/process/compile.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { outputOf } from "./output.ts";
import { systemdAnalyze } from "./programs.ts";

const UNIT = readFileSync(`${ROOT}deploy/systemd/coatcheck@.service`, "utf8");

it("passes systemd-analyze verify without a warning", async () => {
  const verify = startProcess(systemdAnalyze(), ["verify", writeInstance(UNIT)]);

  expect((await outputOf(verify)) + verify.stderr).toBe("");
});

it("gets a warning from systemd-analyze verify if a key is misspelt", async () => {
  const path = writeInstance(UNIT.replace("ProtectHome", "ProtectHomes"));
  const verify = startProcess(systemdAnalyze(), ["verify", path]);
  await verify.exited;

  expect(verify.stderr).toContain("ProtectHomes");
});

it("has an exposure level of at most 2 out of 10", async () => {
  const args = ["security", "--offline=true", "--threshold=20", writeInstance(UNIT)];

  expect(await outputOf(startProcess(systemdAnalyze(), args))).toMatch(/exposure level.* OK/);
});

it("waits for a graceful shutdown", () => {
  expect(Number(/^TimeoutStopSec=(\d+)$/m.exec(UNIT)?.[1])).toBeGreaterThan(DRAIN_MS_MAX / 1000);
});

it.each(["plain", `it's "my" 100%n $& é`])(
  "accepts the units of a host in the directory %s",
  async (name) => {
    const setup = `${createTemporaryFolder("systemd")}/${name}`;
    await runCli(["init", setup, "--addresses=127.0.0.2,127.0.0.3,127.0.0.4"]);
    const host = `${setup}/host-2`;
    const units = readdirSync(`${host}/systemd`).map((unit) => `${host}/systemd/${unit}`);
    const verify = startProcess(systemdAnalyze(), ["verify", ...units]);
    const env = { SYSTEMD_LOG_LEVEL: "debug" };
    const parsed = await outputOf(startProcess(systemdAnalyze(), ["verify", ...units], { env }));

    expect((await outputOf(verify)) + verify.stderr).toBe("");
    expect(units).toHaveLength(3);
    expect(parsed).toContain(`WorkingDirectory: ${host}\n`);
    expect(parsed).toContain(`ReadWritePaths: ${host}/data/redis-2 ${host}/secrets\n`);
    for (const unit of units) {
      const args = ["security", "--offline=true", "--threshold=20", unit];
      expect(await outputOf(startProcess(systemdAnalyze(), args))).toMatch(/exposure level.* OK/);
    }
  },
);

/** Replaces the program, because systemd-analyze requires it to be installed. */
function writeInstance(unit: string): string {
  const path = `${createTemporaryFolder("systemd")}/coatcheck@1.service`;
  writeFileSync(path, unit.replace("/usr/local/bin/coatcheck", process.execPath));
  return path;
}
