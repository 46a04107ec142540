import { createWriteStream, readdirSync, readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";

import { formatToken, mintSessionId, randomSecret, tokenDigest } from "#server/session/token.ts";
import { ListAuditEventsRequest } from "@coatcheck/proto";
import { Redis } from "ioredis";

import { type SessionApi, invoke } from "../../kit/clients/session-api.ts";
import { Deployment } from "../../kit/deployment/deployment.ts";
import { keysSection } from "../../kit/deployment/encryption-keys.ts";
import type { Child } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { type OtlpReceiver, startOtlpReceiver } from "../../kit/telemetry/otlp-receiver.ts";
import { scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { Canaries } from "./canaries.ts";
import { addDecryptionKeys, exerciseSession, serialize, type TrafficRecord } from "./traffic.ts";

/*
 * Sends thousands of requests to an authority at debug level, on a Redis with all logging and
 * persistence enabled. Then searches all their output for the secrets of every session (S-04, S-44,
 * S-46, B-17).
 */

interface ScanOptions {
  /** The minimum number of requests. */
  readonly requests: number;
  /** Makes some requests carry a token in their metadata by mistake. @default true */
  readonly hasTokenInMetadata?: boolean;
  readonly env?: Readonly<Record<string, string>>;
  /** Leaks a secret everywhere on purpose, to prove that the scan finds it. @default false */
  readonly isPlanted?: boolean;
}

export interface ScanResult {
  readonly requests: number;
  readonly failures: number;
  readonly secrets: number;
  /** The number of delegation tokens among the secrets. */
  readonly delegations: number;
  readonly signedSessions: number;
  /** The number of exported spans that were searched. */
  readonly spans: number;
  readonly places: readonly Location[];
}

interface Location {
  readonly name: string;
  readonly bytes: number;
  readonly secrets: readonly string[];
  /** Undefined if digests are allowed in this location. */
  readonly digests: readonly string[] | undefined;
}

const CONCURRENCY = 32;
const AUDIT_PAGE = 100;
/** Sessions between reads of the slow log, so that it never fills. Each adds about 30 commands. */
const SLOWLOG_EVERY = 1000;
const REDIS_CONFIG = {
  appendonly: "yes",
  "auto-aof-rewrite-percentage": "0",
  rdbcompression: "no",
  "slowlog-log-slower-than": "0",
  "slowlog-max-len": "100000",
};

export async function leakScan(options: ScanOptions): Promise<ScanResult> {
  const { requests, hasTokenInMetadata = true, env = {}, isPlanted = false } = options;
  await using receiver = await startOtlpReceiver();
  await using deployment = new Deployment();
  const scanner = deployment.use(
    new LeakScanner(deployment, await deployment.startRedis({ config: REDIS_CONFIG }), receiver),
  );
  const planted = isPlanted ? formatToken(mintSessionId(0), randomSecret()) : undefined;
  await scanner.open(env, planted);
  const traffic: TrafficRecord = {
    secrets: new Canaries(),
    digests: new Canaries(),
    responses: [],
    hasTokenInMetadata,
    requests: 0,
    delegations: 0,
    signedSessions: 0,
    failures: 0,
  };
  await scanner.sendTraffic(traffic, requests);
  if (planted !== undefined) await scanner.plant(traffic, planted);
  const places = await scanner.search(traffic);
  const { requests: sent, failures, secrets, delegations, signedSessions } = traffic;
  const spans = receiver.spans().length;
  return {
    requests: sent,
    failures,
    secrets: secrets.size,
    delegations,
    signedSessions,
    spans,
    places,
  };
}

class LeakScanner {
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
      configuration: {
        delegation: {
          ...keysSection(this.#owner, { ids: ["one"], write: "one" }),
          signed_sessions: true,
        },
        limits: { store_wait_max: "10s", event_loop_delay_max: "0s" },
      },
      env: {
        COATCHECK_METRICS_LISTEN: this.#metricsAddress,
        COATCHECK_LOG_LEVEL: "debug",
        COATCHECK_AUDIT_FILE: this.#auditFile,
        ...this.#receiver.env,
        // Omit the prefix: every export has this value, and the search stops after 20 token
        // matches.
        OTEL_RESOURCE_ATTRIBUTES:
          planted === undefined ? undefined : `planted=${withDigest(planted).replace("cc1_", "")}`,
        ...env,
        PLANTED: planted === undefined ? undefined : withDigest(planted),
      },
      nodeArgs: planted === undefined ? [] : ["--import=./test/guarantee/leaks/plant.ts"],
    });
    [this.#authority, this.#api] = [child, api];
  }

  async sendTraffic(traffic: TrafficRecord, requests: number): Promise<void> {
    const api = this.#api;
    if (api === undefined) throw new Error("Cannot send traffic before open()");
    await eventually(async () => {
      await addDecryptionKeys(api, traffic.secrets);
      return true;
    });
    let index = 0;
    while (traffic.requests < requests) {
      const sessions = Array.from({ length: CONCURRENCY }, async (_, offset) => {
        await exerciseSession(api, traffic, index + offset);
      });
      await Promise.all(sessions);
      index += CONCURRENCY;
      if (index % SLOWLOG_EVERY < CONCURRENCY) await this.#emptySlowlog();
    }
    if (traffic.signedSessions === 0) throw new Error("The authority issued no signed session");
    await this.#emptySlowlog();
    await eventually(() => this.#receiver.spans().length > 0);
    this.#metrics = (await scrape(this.#metricsAddress)).text;
  }

  /** Leaks a secret to the locations that `plant.ts` does not reach. */
  async plant(traffic: TrafficRecord, planted: string): Promise<void> {
    const text = withDigest(planted);
    traffic.secrets.addToken(planted);
    traffic.digests.addText("a digest", tokenDigest(planted));
    traffic.responses.push(text);
    await this.#client.client("SETNAME", text);
    await this.#client.set("planted", text);
    await this.#emptySlowlog();
    // An operator's reason is stored verbatim.
    await eventually(() => this.#api?.revokeSubject({ subject: "nobody", reasonAdmin: text }));
  }

  async search(traffic: TrafficRecord): Promise<Location[]> {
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
      ["answers and errors", Buffer.from(traffic.responses.join("\n"))],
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
    const scanLocation = (
      name: string,
      bytes: Buffer,
      digests: string[] | undefined,
    ): Location => ({
      name: name.replace(`${this.#redis.folder}/`, ""),
      bytes: bytes.length,
      secrets: [...traffic.secrets.findInBytes(bytes), ...redactions(name, bytes)],
      digests,
    });
    return [
      ...outside.map(([name, bytes]) =>
        scanLocation(name, bytes, traffic.digests.findInBytes(bytes)),
      ),
      ...inRedis.map(([name, bytes]) => scanLocation(name, bytes, undefined)),
      // Positive control: digests belong in Redis, so the search must find them there.
      ...inRedis
        .filter(([name]) => /^MONITOR$|^SLOWLOG$|dump\.rdb$|incr\.aof$/.test(name))
        .map(([name, bytes]) => ({
          name: `control: digests in ${name.replace(`${this.#redis.folder}/`, "")}`,
          bytes: bytes.length,
          secrets: [],
          digests: traffic.digests.findInBytes(bytes),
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
      // Redis may time out, because it logs every command and the machine is busy.
      const page = await eventually(() => invoke(admin.listAuditEvents.bind(admin), request));
      text += page.events.map((event) => serialize(event)).join("\n");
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

/** Joins a token and its digest without a space, which a Redis connection name cannot contain. */
function withDigest(token: string): string {
  return `${token}-${tokenDigest(token)}`;
}

/** The logger redacts tokens as a last resort. A redaction means that some code logged one. */
function redactions(name: string, bytes: Buffer): string[] {
  return name === "the log" && bytes.includes("[redacted]") ? ["something was redacted"] : [];
}
