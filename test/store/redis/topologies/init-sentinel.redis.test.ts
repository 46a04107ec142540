// The production setup on three hosts.

import { mkdirSync, readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";

import { quoteForShell } from "#server/base/sanitize.ts";
import { Redis } from "ioredis";
import { expect, it, onTestFinished } from "vitest";

import { REDIS_PROGRAM } from "../../../kit/redis/program.ts";
import { setupTls } from "../../../kit/redis/setup-tls.ts";
import { slowLoad } from "../../../kit/redis/slow-load.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { createProject, FAILOVER, readPage, startShell, untilDiscovered } from "../guide-shell.ts";

interface Printed {
  readonly [name: `host_${number}_commands`]: readonly string[];
  readonly commands: readonly string[];
  readonly doctor_command: string;
}

// Only Linux has more than one loopback address by default.
it.runIf(process.platform === "linux")(
  "survives the loss of the primary's host, which then rejoins",
  async () => {
    const { blocks, sentinelPorts } = await readPage("docs/guide/production.md");
    const project = createProject();
    const [setup, staging] = [join(project, `it's "my" #1 $& é`), join(project, "staging")];
    const run = startShell(project);
    const init = String(blocks.at(-1))
      .trim()
      .replace("/opt/coatcheck", () => quoteForShell(setup))
      .replaceAll("10.0.0.", "127.0.0.1");
    const output = await run(`PATH=$PWD/node_modules/.bin:$PATH; ${init} --json`);
    const {
      commands: [logIn],
      doctor_command: doctor,
      ...hosts
    } = JSON.parse(output.replace(/^block .*/m, "")) as Printed;
    async function start(index: number): Promise<void> {
      for (const command of hosts[`host_${index + 1}_commands`] ?? []) {
        await run(
          `>>log ${command.replace(/^redis-server/, `"${REDIS_PROGRAM}"`)} pids[${index}]+=" $!"`,
        );
      }
    }
    async function untilAllDiscovered(): Promise<void> {
      const tls = setupTls(join(setup, "host-1"));
      await Promise.all(
        sentinelPorts.map((port, index) =>
          untilDiscovered(port, setup, { host: `127.0.0.1${index + 1}`, tls }),
        ),
      );
    }
    async function untilHealthy(): Promise<void> {
      await eventually(async () => {
        const report = await run(doctor);
        return /^ok +voters /m.test(report) && /^ok +replicas .*connected: 2/m.test(report);
      }, FAILOVER);
    }

    // The operator's files are absent until the hosts serve. The first primary starts last.
    renameSync(setup, staging);
    mkdirSync(setup);
    for (const index of [2, 1, 0]) {
      renameSync(join(staging, `host-${index + 1}`), join(setup, `host-${index + 1}`));
      await start(index);
    }
    await untilHealthy();
    for (const name of readdirSync(staging)) renameSync(join(staging, name), join(setup, name));
    await untilAllDiscovered();
    await run(logIn);

    await run("kill -9 ${pids[0]}");
    await eventually(() => run(logIn), FAILOVER);

    await start(0);
    await untilHealthy();
    await untilAllDiscovered();
    const backUp = `sh ${quoteForShell(join(setup, "host-1/host.sh"))} backup backup.rdb`;
    expect(await run(`${backUp} && head -c 5 backup.rdb && echo`)).toMatch(/^(REDIS|VALKE)/);
    expect(await run(`! ${init} 2>&1`)).toContain("Nothing was written");
    expect(readFileSync(join(setup, "host-1/data/redis-1/redis.conf"), "utf8")).toMatch(
      /^replicaof 127\.0\.0\.1[23] /m,
    );
  },
  400_000,
);

it("fails over while a restarted primary is still loading its data", async () => {
  const { blocks, sentinelPorts } = await readPage("docs/guide/production.md");
  const project = createProject();
  const run = startShell(project);
  const logIn = "coatcheck sessions create --env login.env acme ada";
  for (const block of blocks.slice(0, 2)) await run(block);
  await Promise.all(sentinelPorts.map((port) => untilDiscovered(port, `${project}/production`)));
  await eventually(() => run(logIn));
  const primary = new Redis({
    port: Number(/^port (\d+)/m.exec(await run("cat data/redis-1/redis.conf"))?.[1]),
    host: "127.0.0.1",
    username: "admin",
    password: readFileSync(`${project}/production/secrets/redis-admin.password`, "utf8").trim(),
    enableReadyCheck: false,
  }).on("error", () => undefined);
  onTestFinished(() => {
    primary.disconnect();
  });
  const flags = await slowLoad((command, ...args) => primary.call(command, ...args));

  await run(`kill -9 \${redis_pids[1]}; wait \${redis_pids[1]} || true`);
  await run(`"${REDIS_PROGRAM}" data/redis-1/redis.conf ${flags.join(" ")} > data/redis-1.log &`);

  await eventually(() => run(logIn), FAILOVER);
  await expect(primary.ping()).rejects.toThrow("LOADING");
}, 300_000);
