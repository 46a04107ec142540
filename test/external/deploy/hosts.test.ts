// Follows docs/operations/hosts.md on three machines, with a service that logs users in and out.

import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { docsCodeBlock } from "../../kit/docs/code-blocks.ts";
import { compiledEntry, compileTree } from "../../kit/process/compile.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { FAILOVER, type Shell } from "../../store/redis/guide-shell.ts";
import { Network } from "./network.ts";

/** `step-down` can wait for two minutes twice. */
const BLOCK_MS_MAX = 300_000;
const EIGHTY_DAYS_AGO =
  "NODE_OPTIONS='--import=data:text/javascript,const{now}=Date;Date.now=()=>now()-80*864e5'";

interface Host {
  readonly number: number;
  readonly name: string;
  readonly run: Shell;
}

/** The operator's machine and the manual's commands. */
class Operator {
  readonly network = new Network();
  readonly #log = join(this.network.folder, "traffic.log");

  /** Runs the manual's block that contains `text` on a host, or for it on the operator's machine. */
  async follow(text: string, host: Host, edit: (code: string) => string = String): Promise<string> {
    const { setup, operator } = this.network;
    const code = edit(docsCodeBlock("hosts.md", text))
      .replaceAll(/root@[\d.]+:\/opt\/coatcheck/g, this.network.diskOf(host.name))
      .replaceAll("/opt/coatcheck", setup)
      .replaceAll(/(?<=host-|authority-)\d/g, String(host.number))
      .replace("coatcheck: data", "65534:65534 data");
    const isLocal = /^(rsync|coatcheck certificates) /m.test(code);
    // The shell's trap ignores a failure before the end of an && list.
    return await (isLocal ? operator : host.run)(`${code}[ $? = 0 ]`, BLOCK_MS_MAX);
  }

  /** The host named `new` is a replacement. */
  async install(number: number, name: string, address: string): Promise<Host> {
    const host = { number, name, run: await this.network.addHost(name, address) };
    await this.follow("--mkpath", host);
    if (name === "new")
      expect(await this.follow("host.sh join", host)).toContain("start as a replica");
    await this.follow("systemctl enable", host);
    return host;
  }

  async untilRedundant(host: Host): Promise<string> {
    return await eventually(async () => {
      const report = await this.follow("coatcheck doctor", host);
      expect(report).toMatch(/^ok +replicas .*connected: 2.*^ok +single-loss /ms);
      return report;
    }, FAILOVER);
  }

  async startTraffic(): Promise<void> {
    const program = compiledEntry(compileTree(), "test/external/deploy/host-traffic.ts");
    const variables = `$(grep ^COATCHECK ${this.network.setup}/login.env)`;
    await this.network.operator(`: > ${this.#log}`);
    await this.network.operator(
      `env ${variables} ${process.execPath} ${program} >> ${this.#log} &`,
    );
    await this.untilServed();
  }

  get results(): string[] {
    return readFileSync(this.#log, "utf8").split("\n").slice(0, -1);
  }

  /** Waits for thirty successful rounds in a row, which take at least three seconds. */
  async untilServed(): Promise<void> {
    const { length } = this.results;
    await eventually(() => {
      expect(this.results.slice(length).slice(-30)).toEqual(Array(30).fill("valid"));
      return true;
    }, FAILOVER);
  }

  async primary({ run }: Host): Promise<string | undefined> {
    return (await run("sh host.sh sentinel GET-MASTER-ADDR-BY-NAME main")).split("\n")[0];
  }
}

it("named hosts survive a killed host, its replacement and a renewal", async () => {
  const operator = new Operator();
  const { network } = operator;
  const names = ["a.test", "b.test", "c.test"];
  function publish(addresses: readonly string[]): void {
    const lines = addresses.map((address, at) => `${address} ${names[at]} sessions.test`);
    network.writeHostsFile("operator", lines);
    // Debian's installer writes such a line for the host's own name.
    for (const name of ["a", "b", "c", "new"]) {
      const own = name === "new" ? "a.test" : `${name}.test`;
      network.writeHostsFile(name, [
        `127.0.1.1 ${own}`,
        ...lines.filter((line) => !line.includes(own)),
      ]);
    }
  }
  publish(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
  await network.start("10.0.0.100");
  await network.operator(
    `${EIGHTY_DAYS_AGO} coatcheck init setup --redis-tls --addresses ${names.join()} --host sessions.test`,
  );
  const first = await operator.install(1, "a", "10.0.0.1");
  const second = await operator.install(2, "b", "10.0.0.2");
  const third = await operator.install(3, "c", "10.0.0.3");
  await operator.untilRedundant(third);
  await operator.startTraffic();

  await network.powerOff(first.run);
  await operator.untilServed();
  // A second copy must not reset the owners or the roles, on which the later steps depend.
  await operator.follow("--mkpath", second);
  expect(await second.run("! sh host.sh join 2>&1")).toContain("has been in use");

  publish(["10.0.0.9", "10.0.0.2", "10.0.0.3"]);
  const replacement = await operator.install(1, "new", "10.0.0.9");
  const hosts = [replacement, second, third];
  expect(await operator.untilRedundant(replacement)).toMatch(/^warn\w* +certificates /m);
  expect(readFileSync(`${network.folder}/new-coatcheck-redis.log`, "utf8")).not.toMatch(/^\d+:M /m);

  await operator.untilServed();
  const before = operator.results.length;
  await operator.follow("renew /opt", second);
  for (const host of hosts) await operator.follow("host-1/certificates", host);
  await operator.untilServed();
  expect(new Set(operator.results.slice(before))).toEqual(new Set(["valid"]));

  expect(await operator.untilRedundant(second)).toMatch(/^warn\w* +certificates /m);
  const primaries = new Set();
  for (const host of hosts) {
    const [primary, { length }] = [await operator.primary(host), operator.results];
    await operator.follow("restart coatcheck-redis", host);
    await operator.untilRedundant(host);
    primaries.add(primary).add(await operator.primary(host));
    // Only the failover may fail calls.
    if (primary === names[host.number - 1]) await operator.untilServed();
    else expect(new Set(operator.results.slice(length))).toEqual(new Set(["valid"]));
  }
  expect(primaries.size).toBeGreaterThan(1);
  expect(await operator.untilRedundant(second)).toMatch(/^ok +certificates /m);
  await operator.untilServed();

  await second.run("! sh host.sh backup /missing/backup.rdb && ! sh host.sh backup data");
  for (const host of hosts) {
    const file = join(network.folder, `${host.name}.rdb`);
    await operator.follow("host.sh backup", host, (code) => code.replace(/\/var\S+/, file));
    expect(readFileSync(file, "latin1")).toMatch(/^(REDIS|VALKEY).*cc:/s);
    expect(statSync(file).mode & 0o77).toBe(0);
  }
}, 900_000);

it("IPv6 hosts take a replacement with another address, and then survive another loss", async () => {
  const operator = new Operator();
  const { network } = operator;
  await network.start("fd00:88::100");
  await network.operator(
    "coatcheck init setup --redis-tls --addresses fd00:88::1,fd00:88::2,fd00:88::3",
  );
  const first = await operator.install(1, "a", "fd00:88::1");
  const second = await operator.install(2, "b", "fd00:88::2");
  const third = await operator.install(3, "c", "fd00:88::3");
  await operator.untilRedundant(third);
  await operator.startTraffic();

  await network.powerOff(first.run);
  await operator.untilServed();
  await operator.follow("sed -i", second, (code) =>
    code.replaceAll(/10\\?\.0\\?\.0\\?\./g, "fd00:88::"),
  );
  for (const host of [second, third]) await operator.follow("host-2/certificates", host);
  const replacement = await operator.install(1, "new", "fd00:88::9");
  for (const host of [second, third]) await operator.follow("RESET", host);
  for (const host of [second, third]) await operator.follow("restart coatcheck-authority", host);
  await operator.untilRedundant(replacement);

  const primary = await operator.primary(replacement);
  await network.powerOff(
    (primary === "fd00:88::2" ? second : primary === "fd00:88::3" ? third : replacement).run,
  );
  await operator.untilServed();
  await network.operator("coatcheck sessions create --env login.env acme ada --wait 1m");
}, 900_000);
