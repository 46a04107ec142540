import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { Clone } from "./clone.ts";

const DOWNLOAD_MS = 600_000;
const APT = ["apt-get", "apt-cache"];

describe("a machine without Redis or a package manager", () => {
  it("fails npm test before any install, and prints one command", async () => {
    const clone = new Clone();
    const test = clone.start("npm test", clone.machineWith());

    expect(await test.exited).toMatchObject({ code: 1 });
    expect(test.stderr).toMatch(/To install it, run:\n\n {2}\S.*\n\n$/);
    expect(test.stderr).not.toContain("Installing");
  });

  it("runs selected tests that need no Redis", async () => {
    const clone = new Clone();
    clone.prepareProbe();

    const { stderr } = await clone.run("npm test -- manifests", clone.machineWith());

    expect(stderr).toContain("Anything that starts Redis will fail");
  });
});

describe("Redis from apt", { timeout: DOWNLOAD_MS }, () => {
  it("is downloaded once, even after a killed attempt, and an installed Redis wins", async () => {
    const clone = new Clone();
    const probe = clone.prepareProbe();
    const env = clone.machineWith(...APT, "setsid");
    const killed = clone.start(`setsid ${probe}`, env);
    await eventually(() => existsSync(clone.path(`dist/staging/${killed.pid}/own/lists`)));
    process.kill(-killed.pid, "SIGKILL");
    await killed.exited;
    expect(existsSync(clone.path("dist/redis"))).toBe(false);

    const first = await clone.run(probe, env);
    const second = await clone.run(probe, clone.machineWith());

    expect(first.stderr).toContain("setting it up in dist/redis from apt packages");
    expect([first.stdout, second.stdout, second.stderr]).toEqual(["PONG\n", "PONG\n", ""]);
    expect(readdirSync(clone.path("dist/staging"))).toEqual([]);

    const system = clone.createFolder("system");
    await clone.run(`mv dist/redis "${system}"`);
    const third = await clone.run(probe, { PATH: `${system}/redis/bin:${env["PATH"] ?? ""}` });
    expect([third.stdout, existsSync(clone.path("dist/redis"))]).toEqual(["PONG\n", false]);
  });

  it("comes from Debian 12, with its libraries, if the distribution has Redis 6", async () => {
    const clone = new Clone();
    const APT_CONFIG = createOldDistribution(clone.createFolder("distribution"));

    const probe = await clone.run(clone.prepareProbe(), {
      ...clone.machineWith(...APT),
      APT_CONFIG,
    });

    expect(probe.stderr).toContain("so it comes from Debian 12");
    expect(probe.stdout).toBe("PONG\n");
    // Libraries that this machine happens to have must not hide a missing download.
    const { stderr } = await clone.run("dist/redis/bin/redis-server --version", {
      LD_DEBUG: "libs",
    });
    const loaded = stderr.slice(stderr.lastIndexOf("control: /bin/sh")).match(/calling init: .*/g);
    expect(loaded?.filter((line) => !line.includes("dist/redis/"))).toEqual([]);
  });
});

/** Creates a repository that lists Redis 6 and offers Debian's keys. Returns its apt.conf. */
function createOldDistribution(folder: string): string {
  const keys = "usr/share/keyrings/debian-archive-keyring.gpg";
  const control = "Package: debian-archive-keyring\nVersion: 9999\nArchitecture: all\n";
  cpSync(`/${keys}`, join(folder, "keys", keys), { dereference: true });
  mkdirSync(join(folder, "keys/DEBIAN"), { mode: 0o755 });
  writeFileSync(join(folder, "keys/DEBIAN/control"), control);
  execFileSync("dpkg-deb", ["--build", "keys", "keys.deb"], { cwd: folder, stdio: "pipe" });
  const archive = readFileSync(join(folder, "keys.deb"));
  const digest = createHash("sha256").update(archive).digest("hex");
  const file = `Filename: keys.deb\nSize: ${archive.length}\nSHA256: ${digest}\n`;
  const redis = "Package: redis-server\nVersion: 5:6.0.16-1\nArchitecture: all\n";
  writeFileSync(join(folder, "Packages"), `${control}${file}\n${redis}${file}`);
  writeFileSync(join(folder, "sources.list"), `deb [trusted=yes] copy:${folder} ./\n`);
  const config = join(folder, "apt.conf");
  writeFileSync(
    config,
    `Dir::Etc::SourceList "${folder}/sources.list";\nDir::Etc::SourceParts "/dev/null";\n`,
  );
  return config;
}
