import assert from "node:assert/strict";
import { mkdirSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { readVoters } from "#server/store/redis/votes/elections.ts";
import type { SessionClient } from "@coatcheck/client";
import { Redis } from "ioredis";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { bundlePrograms } from "../../kit/process/bundle.ts";
import { startProcess } from "../../kit/process/child.ts";
import { compiledEntry, compileTree } from "../../kit/process/compile.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import { setupTls } from "../../kit/redis/setup-tls.ts";
import { Member, until } from "./member.ts";

const REPLY_MS_MAX = 2_000;

type Ports = Readonly<Record<"health" | "redis" | "sentinel", readonly number[]>>;

async function freePorts(length: number): Promise<number[]> {
  return await Promise.all(Array.from({ length }, freePort));
}

/** Writes the files of a fourth instance, and returns its health port. */
async function addNonVoter(folder: string): Promise<number> {
  const [port, healthPort] = [await freePort(), await freePort()];
  const variables = readFileSync(join(folder, "authority-1.env"), "utf8")
    .replace(/^COATCHECK_VOTER=.*\n/m, "")
    .replace(/(?<=COATCHECK_LISTEN=.*:)\d+/, String(port))
    .replace(/(?<=COATCHECK_HEALTH_LISTEN=.*:)\d+/, String(healthPort))
    .replace("data/journal-1", "data/journal-4");
  writeFileSync(join(folder, "authority-4.env"), variables);
  mkdirSync(join(folder, "data/journal-4"), { mode: 0o700 });
  return healthPort;
}

async function checkHealth({ name, port }: Member, path = "livez"): Promise<void> {
  const signal = AbortSignal.timeout(REPLY_MS_MAX);
  const response = await fetch(`http://127.0.0.1:${port}/${path}`, { signal });
  assert(response.ok, `${name}: ${await response.text()}`);
}

/** The processes of `coatcheck init --sentinel --redis-tls`, with a fourth instance that does not vote. */
export class Setup {
  readonly nodes: readonly Member[];
  readonly sentinels: readonly Member[];
  readonly instances: readonly Member[];
  readonly voters: readonly Member[];
  readonly members: readonly Member[];
  readonly #folder: string;

  static async create(folder: string): Promise<Setup> {
    const [grpc, health] = [await freePorts(3), await freePorts(3)];
    const [redis, sentinel] = [await freePorts(3), await freePorts(3)];
    const build = compileTree();
    await bundlePrograms(build);
    const cli = compiledEntry(build, "server/src/cli/coatcheck.ts");
    const init = startProcess(process.execPath, [
      cli,
      ...["init", folder, "--sentinel", "--redis-tls"],
      ...["--ports", grpc.join(), "--health-ports", health.join()],
      ...["--redis-ports", redis.join(), "--sentinel-ports", sentinel.join()],
    ]);
    assert((await init.exited).code === 0, init.stderr);
    return new Setup(folder, cli, {
      health: [...health, await addNonVoter(folder)],
      redis,
      sentinel,
    });
  }

  private constructor(folder: string, cli: string, ports: Ports) {
    this.#folder = folder;
    this.nodes = ports.redis.map((port, index) => this.#redis(`redis-${index + 1}`, port));
    this.sentinels = ports.sentinel.map((port, index) =>
      this.#redis(`sentinel-${index + 1}`, port, ["--sentinel"]),
    );
    this.instances = ports.health.map((port, index) =>
      this.#instance(`authority-${index + 1}`, port, cli),
    );
    this.voters = this.instances.slice(0, 3);
    this.members = [...this.nodes, ...this.sentinels, ...this.instances];
  }

  connect(...instances: readonly Member[]): SessionClient {
    const addresses = instances.map(({ name }) => this.#variable(name, "LISTEN"));
    const credentials = {
      rootCertificatesFile: this.#variable("login", "CA"),
      certificateChainFile: this.#variable("login", "CERT"),
      privateKeyFile: this.#variable("login", "CERT_KEY"),
    };
    return createTestClient(`ipv4:${addresses.join()}`, { deadlineMs: 5_000, credentials });
  }

  async call(server: Member, command: string, ...args: readonly string[]): Promise<unknown> {
    return await this.#asAdmin(server, (redis) => redis.call(command, ...args));
  }

  async namedBy(sentinel: Member): Promise<Member | undefined> {
    const address = await this.call(sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main");
    return this.nodes.find(({ port }) => String(port) === (address as string[])[1]);
  }

  /** Rejects unless a majority of the Sentinels runs, and all of those name one running primary. */
  async primary(): Promise<Member> {
    const running = this.sentinels.filter(({ isUp }) => isUp);
    const [node, ...others] = await Promise.all(running.map((each) => this.namedBy(each)));
    const isAgreed = others.length > 0 && others.every((other) => other === node);
    assert(isAgreed && node?.isUp === true, "The Sentinels name no running primary");
    assert.match(String(await this.call(node, "ROLE")), /^master/);
    return node;
  }

  /** Rejects unless an instance is ready, a node is in sync, or a Sentinel can fail over. */
  async checkReady(member: Member): Promise<void> {
    if (this.instances.includes(member)) {
      await checkHealth(member, "readyz");
    } else if (this.sentinels.includes(member)) {
      assert.match(String(await this.call(member, "INFO", "sentinel")), /slaves=2,sentinels=3/);
      await this.call(member, "SENTINEL", "CKQUORUM", "main");
    } else {
      const primary = await this.primary();
      const role = String(await this.call(member, "ROLE"));
      assert(member === primary || role.includes(`,${primary.port},connected,`), role);
    }
  }

  async untilReady(member: Member): Promise<void> {
    await until(`${member.name} to be ready`, () => this.checkReady(member));
  }

  async untilAllVote(): Promise<void> {
    await until("the votes of all voters", async () => {
      const keys = createKeySpace("cc:");
      const states = await this.#asAdmin(await this.primary(), (redis) => readVoters(redis, keys));
      assert.deepEqual(states, ["voting", "voting", "voting"]);
    });
  }

  emptyJournal({ name }: Member): void {
    const journal = this.#variable(name, "JOURNAL_DIR");
    const files = readdirSync(journal);
    assert(files.length > 0, `${name} has no journal`);
    for (const file of files) rmSync(join(journal, file), { recursive: true });
  }

  /** Restarts a Sentinel on a new port. An instance gets the new URL only when it next starts. */
  async move(sentinel: Member): Promise<void> {
    await sentinel.stop("SIGTERM");
    const oldPort = new RegExp(`(?<=port |:)${sentinel.port}\\b`, "g");
    sentinel.port = await freePort();
    for (const { name } of [sentinel, ...this.instances]) {
      const file = this.#fileOf(name);
      writeFileSync(file, readFileSync(file, "utf8").replace(oldPort, String(sentinel.port)));
    }
    await sentinel.start();
  }

  #redis(name: string, port: number, flags: readonly string[] = []): Member {
    const output = openSync(join(this.#folder, `${name}.log`), "a");
    return new Member({
      name,
      port,
      spawn: (more) =>
        startProcess(REDIS_PROGRAM, [this.#fileOf(name), ...flags, ...more], { output }),
      ping: (member) => this.call(member, "PING"),
    });
  }

  #instance(name: string, port: number, cli: string): Member {
    const output = openSync(join(this.#folder, `${name}.log`), "a");
    const args = [cli, "serve", "--env", this.#fileOf(name)];
    return new Member({
      name,
      port,
      spawn: () => startProcess(process.execPath, args, { output }),
      ping: checkHealth,
    });
  }

  /** Returns the path of the configuration of a process or a caller. */
  #fileOf(name: string): string {
    const [, kind, host] = /^(redis|sentinel)-(\d)$/.exec(name) ?? [];
    return join(
      this.#folder,
      kind === undefined ? `${name}.env` : `data/redis-${host}/${kind}.conf`,
    );
  }

  #variable(name: string, variable: string): string {
    const text = readFileSync(this.#fileOf(name), "utf8");
    return new RegExp(`^COATCHECK_${variable}=(.+)`, "m").exec(text)?.[1] ?? assert.fail(variable);
  }

  async #asAdmin<T>({ port }: Member, use: (redis: Redis) => Promise<T>): Promise<T> {
    const redis = new Redis(port, "127.0.0.1", {
      username: "admin",
      password: readFileSync(join(this.#folder, "secrets/redis-admin.password"), "utf8").trim(),
      tls: setupTls(this.#folder),
      commandTimeout: REPLY_MS_MAX,
      enableReadyCheck: false,
      retryStrategy: () => null,
    }).on("error", () => undefined);
    return await use(redis).finally(() => {
      redis.disconnect();
    });
  }
}
