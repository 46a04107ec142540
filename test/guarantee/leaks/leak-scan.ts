import { createWriteStream, readdirSync, readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";

import { formatToken, mintSessionId, randomSecret, tokenDigest } from "#server/session/token.js";
import { ListAuditEventsRequest } from "@coatcheck/proto";
import { Redis } from "ioredis";

import { type SessionApi, invoke } from "../../kit/clients/session-api.js";
import { Deployment } from "../../kit/deployment/deployment.js";
import type { Child } from "../../kit/process/child.js";
import { freePort } from "../../kit/process/free-port.js";
import type { RedisServer } from "../../kit/redis/start-redis.js";
import { type OtlpReceiver, startOtlpReceiver } from "../../kit/telemetry/otlp-receiver.js";
import { scrape } from "../../kit/telemetry/prometheus.js";
import { eventually } from "../../kit/time/eventually.js";
import { Canaries } from "./canaries.js";
import { liveOnce, printed, type Traces } from "./traffic.js";

/*
 * A hunt: an authority at debug level, on a Redis that writes down everything it
 * can, and thousands of requests. Then everything that was written, by anybody, is
 * searched for the secrets of all sessions (S-04, S-44, S-46, B-17).
 */

/** The options of a hunt. */
interface ScanOptions {
  /** At least so many requests. */
  readonly requests: number;
  /** True: some requests have a token in their metadata, where none belongs. @default true */
  readonly hasTokenInMetadata?: boolean;
  readonly env?: Readonly<Record<string, string>>;
  /** True: a secret is leaked on purpose, everywhere. @default false */
  readonly isPlanted?: boolean;
}

/** The places that were searched, and what was found in them. */
export interface ScanResult {
  readonly requests: number;
  readonly failures: number;
  readonly secrets: number;
  readonly places: readonly Place[];
}

/** One place where a secret could be. */
interface Place {
  readonly name: string;
  readonly bytes: number;
  readonly secrets: readonly string[];
  /** Undefined where digests belong. */
  readonly digests: readonly string[] | undefined;
}

const CONCURRENCY = 32;
const AUDIT_PAGE = 100;
/** The slow log is emptied before it is full, which is after some 20 commands a life. */
const SLOWLOG_EVERY = 1000;
const REDIS_CONFIG = {
  appendonly: "yes",
  "auto-aof-rewrite-percentage": "0",
  rdbcompression: "no",
  "slowlog-log-slower-than": "0",
  "slowlog-max-len": "100000",
};

/** Hunts, and returns what was found. */
export async function leakScan(options: ScanOptions): Promise<ScanResult> {
  const { requests, hasTokenInMetadata = true, env = {}, isPlanted = false } = options;
  await using receiver = await startOtlpReceiver();
  await using own = new Deployment();
  const ground = own.use(new Ground(own, await own.startRedis({ config: REDIS_CONFIG }), receiver));
  const planted = isPlanted ? formatToken(mintSessionId(0), randomSecret()) : undefined;
  await ground.open(env, planted);
  const traces: Traces = {
    secrets: new Canaries(),
    digests: new Canaries(),
    answers: [],
    hasTokenInMetadata,
    requests: 0,
    failures: 0,
  };
  await ground.liveUntil(traces, requests);
  if (planted !== undefined) await ground.plant(traces, planted);
  const places = await ground.search(traces);
  const { requests: made, failures, secrets } = traces;
  return { requests: made, failures, secrets: secrets.size, places };
}

class Ground {
  readonly #owner: Deployment;
  readonly #redis: RedisServer;
  readonly #client: Redis;
  readonly #receiver: OtlpReceiver;
  readonly #monitorFile: string;
  #monitor: Socket | undefined;
  #authority: Child | undefined;
  #api: SessionApi | undefined;
  #metricsAddress = "";
  readonly #auditFile: string;
  #slowlog = "";
  #metrics = "";

  constructor(owner: Deployment, redis: RedisServer, receiver: OtlpReceiver) {
    const folder = owner.folder();
    this.#owner = owner;
    this.#receiver = receiver;
    this.#redis = redis;
    this.#client = new Redis(redis.url);
    this.#monitorFile = join(folder, "monitor");
    this.#auditFile = join(folder, "audit.jsonl");
  }

  async open(env: Readonly<Record<string, string>>, planted: string | undefined): Promise<void> {
    await this.#startMonitor();
    this.#metricsAddress = `127.0.0.1:${await freePort()}`;
    const { child, api } = await this.#owner.startAuthorityProcess({
      redisUrl: this.#redis.url,
      env: {
        COATCHECK_METRICS_LISTEN: this.#metricsAddress,
        COATCHECK_LOG_LEVEL: "debug",
        COATCHECK_AUDIT_FILE: this.#auditFile,
        ...this.#receiver.env,
        // Without its prefix: it is in every export, and the search stops after 20 shapes of tokens.
        OTEL_RESOURCE_ATTRIBUTES:
          planted === undefined ? undefined : `planted=${withDigest(planted).replace("cc1_", "")}`,
        ...env,
        PLANTED: planted === undefined ? undefined : withDigest(planted),
      },
      nodeArgs:
        planted === undefined ? [] : ["--import=tsx", "--import=./test/guarantee/leaks/plant.ts"],
    });
    [this.#authority, this.#api] = [child, api];
  }

  async liveUntil(traces: Traces, requests: number): Promise<void> {
    const api = this.#api;
    if (api === undefined) throw new Error("Cannot hunt before open()");
    let index = 0;
    while (traces.requests < requests) {
      const lives = Array.from({ length: CONCURRENCY }, async (_, offset) => {
        await liveOnce(api, traces, index + offset);
      });
      await Promise.all(lives);
      index += CONCURRENCY;
      if (index % SLOWLOG_EVERY < CONCURRENCY) await this.#emptySlowlog();
    }
    await this.#emptySlowlog();
    await eventually(() => this.#receiver.spans().length > 0);
    this.#metrics = (await scrape(this.#metricsAddress)).text;
  }

  /** Leaks a secret where the authority's process does not do it by itself. */
  async plant(traces: Traces, planted: string): Promise<void> {
    const text = withDigest(planted);
    traces.secrets.addToken(planted);
    traces.digests.addText("a digest", tokenDigest(planted));
    traces.answers.push(text);
    await this.#client.client("SETNAME", text);
    await this.#client.set("planted", text);
    await this.#emptySlowlog();
    // A reason that an operator writes is kept as it is.
    await eventually(() => this.#api?.revokeSubject({ subject: "nobody", reasonAdmin: text }));
  }

  async search(traces: Traces): Promise<Place[]> {
    const audit = await this.#readAudit();
    await this.#client.save();
    const authority = this.#authority;
    const cmdline = readFileSync(`/proc/${String(authority?.pid)}/cmdline`);
    const clients = String(await this.#client.client("LIST"));
    await authority?.kill("SIGTERM");
    await this.#stopMonitor();
    const log = `${authority?.stdout ?? ""}${authority?.stderr ?? ""}`;
    const outside: [name: string, bytes: Buffer][] = [
      ["the log", Buffer.from(log)],
      ["the metrics", Buffer.from(this.#metrics)],
      ["the export by OTLP", Buffer.from(JSON.stringify(this.#receiver.exports))],
      ["answers and errors", Buffer.from(traces.answers.join("\n"))],
      ["the command line", cmdline],
      ["the audit trail", Buffer.from(audit)],
      ["the file of the audit trail", readFileSync(this.#auditFile)],
    ];
    const inRedis: [name: string, bytes: Buffer][] = [
      ...this.#redisFiles().map((path): [string, Buffer] => [path, readFileSync(path)]),
      ["SLOWLOG", Buffer.from(this.#slowlog)],
      ["MONITOR", readFileSync(this.#monitorFile)],
      ["CLIENT LIST", Buffer.from(clients)],
    ];
    const place = (name: string, bytes: Buffer, digests: string[] | undefined): Place => ({
      name: name.replace(`${this.#redis.folder}/`, ""),
      bytes: bytes.length,
      secrets: [...traces.secrets.findInBytes(bytes), ...redactions(name, bytes)],
      digests,
    });
    return [
      ...outside.map(([name, bytes]) => place(name, bytes, traces.digests.findInBytes(bytes))),
      ...inRedis.map(([name, bytes]) => place(name, bytes, undefined)),
      // The control: what is looked for would be found, were it there.
      ...inRedis
        .filter(([name]) => /^MONITOR$|^SLOWLOG$|dump\.rdb$|incr\.aof$/.test(name))
        .map(([name, bytes]) => ({
          name: `control: digests in ${name.replace(`${this.#redis.folder}/`, "")}`,
          bytes: bytes.length,
          secrets: [],
          digests: traces.digests.findInBytes(bytes),
        })),
    ];
  }

  close(): void {
    this.#monitor?.destroy();
    this.#client.disconnect();
  }

  async #readAudit(): Promise<string> {
    const admin = this.#api?.admin;
    if (admin === undefined) throw new Error("Cannot read the audit trail before open()");
    let text = "";
    let pageToken = "";
    do {
      const request = ListAuditEventsRequest.create({ pageSize: AUDIT_PAGE, pageToken });
      // A Redis that logs every command, on a machine that searches, may be late.
      const page = await eventually(() => invoke(admin.listAuditEvents.bind(admin), request));
      text += page.events.map((event) => printed(event)).join("\n");
      pageToken = page.nextPageToken;
    } while (pageToken !== "");
    return text;
  }

  async #startMonitor(): Promise<void> {
    const monitor = connect(this.#redis.port, "127.0.0.1");
    this.#monitor = monitor;
    const file = createWriteStream(this.#monitorFile);
    monitor.on("error", () => undefined);
    monitor.pipe(file);
    monitor.write("MONITOR\r\n");
    await new Promise((resolve) => monitor.once("data", resolve));
  }

  async #stopMonitor(): Promise<void> {
    const monitor = this.#monitor;
    if (monitor === undefined || monitor.destroyed) return;
    await new Promise<void>((resolve) => {
      monitor.once("close", () => {
        resolve();
      });
      monitor.end("QUIT\r\n");
    });
  }

  async #emptySlowlog(): Promise<void> {
    this.#slowlog += JSON.stringify(await this.#client.slowlog("GET", -1));
    await this.#client.slowlog("RESET");
  }

  #redisFiles(): string[] {
    return readdirSync(this.#redis.folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name));
  }
}

/** A token and its digest in one word, as the name of a connection has to be. */
function withDigest(token: string): string {
  return `${token}-${tokenDigest(token)}`;
}

/** The log has a net that takes out what looks like a token. Nothing may ever fall into it. */
function redactions(name: string, bytes: Buffer): string[] {
  return name === "the log" && bytes.includes("[redacted]") ? ["something was redacted"] : [];
}
