// The setup of `init --addresses`, with each host's three processes on its own loopback address.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { Redis } from "ioredis";

import { type Child, startProcess } from "../../../kit/process/child.ts";
import { compiledEntry, compileTree } from "../../../kit/process/compile.ts";
import { freePort } from "../../../kit/process/free-port.ts";
import { REDIS_PROGRAM } from "../../../kit/redis/program.ts";
import { setupTls } from "../../../kit/redis/setup-tls.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { FAILOVER } from "../guide-shell.ts";

export interface Host {
  readonly address: string;
  readonly directory: string;
  /** The directory of its Redis node and its Sentinel. */
  readonly data: string;
  readonly redisPort: number;
  readonly sentinelPort: number;
  readonly metricsPort: number;
  /** Connections as `admin`. */
  readonly redis: Redis;
  readonly sentinel: Redis;
  node?: Child;
}

/** Shell commands that run around each call of `redis-cli` or `sleep`, with its arguments in `$*`. */
interface Hooks {
  readonly before?: string;
  readonly after?: string;
}

interface Run {
  readonly code: number | null;
  readonly output: string;
  /** The calls that pause, fail over or wait for the next try, in order. */
  readonly steps: readonly string[];
}

export const STEP_DOWN = "sh host.sh step-down";

const STEP = /CLIENT PAUSE.*|CLIENT UNPAUSE|SENTINEL FAILOVER|REPLICAOF|CONFIG REWRITE|sleep 30/g;

/** Only Linux has more than one loopback address by default. */
export const HAS_THREE_HOSTS = process.platform === "linux";

/** Returns a hook that runs `command` for each call whose arguments end with `text`. */
export function on(text: string, command: string): string {
  return `case "$*" in *"${text}") ${command} ;; esac`;
}

export class ThreeHosts {
  readonly hosts: Host[] = [];
  readonly #folder = mkdtempSync(join(tmpdir(), "coatcheck-hosts-"));
  readonly setup = join(this.#folder, "setup");
  readonly #children: Child[] = [];
  readonly #clients: SessionClient[] = [];

  /** Writes the setup, and starts nothing. */
  async init(...flags: string[]): Promise<void> {
    const build = process.env["COATCHECK_TEST_BUILD"] ?? compileTree();
    const entry = compiledEntry(build, "server/src/cli/coatcheck.ts");
    this.#writeProgram("coatcheck", `exec "${process.execPath}" "${entry}" "$@"`);
    const addresses = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];
    const [port, healthPort, metricsPort] = [await freePort(), await freePort(), await freePort()];
    const [redisPort, sentinelPort] = [await freePort(), await freePort()];
    const ports = {
      "": port,
      "health-": healthPort,
      "redis-": redisPort,
      "sentinel-": sentinelPort,
    };
    execFileSync(join(this.#folder, "coatcheck"), [
      ...["init", this.setup, "--sentinel", "--tenant", "acme", "--addresses", addresses.join()],
      ...Object.entries(ports).map(([name, each]) => `--${name}ports=${each},${each},${each}`),
      ...flags,
    ]);
    for (const [index, address] of addresses.entries()) {
      const directory = join(this.setup, `host-${index + 1}`);
      const options = {
        ...{ host: address, username: "admin", password: this.adminPassword, lazyConnect: true },
        tls: flags.includes("--redis-tls") ? setupTls(directory) : undefined,
        retryStrategy: () => 100,
      };
      this.hosts.push({
        ...{ address, directory, redisPort, sentinelPort, metricsPort },
        data: join(directory, `data/redis-${index + 1}`),
        redis: new Redis({ ...options, port: redisPort }).on("error", () => undefined),
        sentinel: new Redis({ ...options, port: sentinelPort }).on("error", () => undefined),
      });
    }
  }

  /** Starts every process, and waits until the setup can lose a host. */
  async start(): Promise<void> {
    for (const [index, host] of this.hosts.entries()) {
      this.startNode(host);
      this.spawn(REDIS_PROGRAM, [join(host.data, "sentinel.conf"), "--sentinel"]);
      const variables = join(host.directory, `authority-${index + 1}.env`);
      this.spawn(join(this.#folder, "coatcheck"), ["serve", "--env", variables], {
        COATCHECK_METRICS_LISTEN: `${host.address}:${host.metricsPort}`,
      });
    }
    await this.untilSettled();
  }

  startNode(host: Host, program = REDIS_PROGRAM): Child {
    return (host.node = this.spawn(program, [join(host.data, "redis.conf")]));
  }

  spawn(program: string, args: readonly string[], env: Record<string, string> = {}): Child {
    const child = startProcess(program, args, { env });
    this.#children.push(child);
    return child;
  }

  get adminPassword(): string {
    return readFileSync(join(this.setup, "secrets/redis-admin.password"), "utf8").trim();
  }

  /** Waits until all Sentinels agree, no failover is in progress, and both replicas are in sync. */
  async untilSettled(): Promise<Host> {
    return await eventually(async () => {
      const primary = await this.primary();
      const settled = `status=ok,address=${primary.address}:${primary.redisPort},slaves=2,sentinels=3`;
      for (const { sentinel } of this.hosts) {
        if (!(await sentinel.info()).includes(settled)) return false;
        const replicas = (await sentinel.call("sentinel", "replicas", "main")) as string[][];
        if (!replicas.every((fields) => fields.includes("ok"))) return false;
      }
      return (
        (await primary.redis.info("replication")).split("state=online").length === 3 && primary
      );
    }, FAILOVER);
  }

  async primary(): Promise<Host> {
    const reply = await this.hosts[0]?.sentinel.call("sentinel", "get-master-addr-by-name", "main");
    const host = this.hosts.find(({ address }) => address === (reply as string[])[0]);
    if (host === undefined) throw new Error(`The Sentinel names ${String(reply)}`);
    return host;
  }

  /** Returns the sum of a field of INFO over the Redis nodes. */
  async sumOf(field: string): Promise<number> {
    const reports = await Promise.all(this.hosts.map(({ redis }) => redis.info()));
    const pattern = new RegExp(`^${field}:(\\d+)`, "m");
    return reports.reduce((sum, report) => sum + Number(pattern.exec(report)?.[1]), 0);
  }

  /** Returns the samples of the alert CoatcheckStoreWentBack that are above 0. */
  async wentBack(): Promise<string[]> {
    const pages = await Promise.all(
      this.hosts.map(async ({ address, metricsPort }) => {
        return await (await fetch(`http://${address}:${metricsPort}/metrics`)).text();
      }),
    );
    return pages.join("\n").match(/^coatcheck_store_went_back\S* [^0].*/gm) ?? [];
  }

  /** Returns an SDK client of the caller `login`. */
  connect(): SessionClient {
    const variables = readFileSync(join(this.setup, "login.env"), "utf8");
    const client = createSessionClient({
      target: /^COATCHECK_TARGET=(.*)/m.exec(variables)?.[1] ?? "",
      credentials: {
        rootCertificatesFile: join(this.setup, "certificates/ca.pem"),
        certificateChainFile: join(this.setup, "certificates/login.pem"),
        privateKeyFile: join(this.setup, "secrets/login.key"),
      },
      tenantId: "acme",
      clientName: "login",
    });
    this.#clients.push(client);
    return client;
  }

  /** Returns a shell command that sends `command` as `admin`, for a hook in a setup without TLS. */
  asAdmin({ address, redisPort }: Host, command: string): string {
    const login = `REDISCLI_AUTH='${this.adminPassword}' redis-cli --user admin`;
    return `${login} -h ${address} -p ${redisPort} ${command} >/dev/null`;
  }

  /** Runs a shell command in a host's directory and its own process group. `sleep 30` takes a second. */
  async run(host: Host, command: string, { before = "", after = "" }: Hooks = {}): Promise<Run> {
    const log = join(this.#folder, "calls.log");
    writeFileSync(log, "");
    for (const name of ["redis-cli", "sleep"]) {
      const lines = [`PATH=\${PATH#*:}; echo "${name} $*" >>"${log}"`, before];
      const call = `if [ "$*" = 30 ]; then sleep 1; else ${name} "$@"; fi; code=$?`;
      this.#writeProgram(name, [...lines, call, after, "exit $code"].join("\n"));
    }
    const script = `cd "$0" && export GROUP=$$ && ${command}`;
    const shell = this.spawn("setsid", ["sh", "-c", script, host.directory], {
      PATH: `${this.#folder}:${process.env["PATH"] ?? ""}`,
    });
    const { code } = await shell.exited;
    const steps = readFileSync(log, "utf8").match(STEP) ?? [];
    return { code, output: shell.stdout + shell.stderr, steps };
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    for (const { redis, sentinel } of this.hosts) {
      redis.disconnect();
      sentinel.disconnect();
    }
    await Promise.all(this.#children.map((child) => child.kill()));
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }

  #writeProgram(name: string, code: string): void {
    writeFileSync(join(this.#folder, name), `#!/bin/sh\n${code}\n`, { mode: 0o755 });
  }
}
