import { setTimeout as sleep } from "node:timers/promises";

import type { ConfigurationOnDisk } from "../../../kit/deployment/callers.ts";
import type { Deployment } from "../../../kit/deployment/deployment.ts";
import { type Keys, keysSection } from "../../../kit/deployment/encryption-keys.ts";
import type { TcpProxy } from "../../../kit/network/tcp-proxy.ts";
import { freePort } from "../../../kit/process/free-port.ts";
import { parseSeries } from "../../../kit/telemetry/prometheus.ts";
import type { WallClock } from "../../../kit/time/wall-clock.ts";
import { RestartableProcess } from "./restartable-process.ts";

interface AuthorityOptions {
  readonly name: string;
  readonly owner: Deployment;
  readonly redisUrl: string;
  readonly maxStalenessMs: number;
  readonly clock: WallClock;
  /** Makes the instance a voter that relies on votes. */
  readonly voter: { readonly number: number; readonly journal: string } | undefined;
}

const METRICS_TIMEOUT_MS = 5_000;
const RELOAD_TIMEOUT_MS = 120_000;
const RELOAD_POLL_MS = 25;
/** The log lines that end a reload. */
const RELOAD_RESULTS = /the configuration (?:was reloaded|file was rejected)/g;
export const FIRST_KEY = "key-0";
const POLICY = { max_sessions_per_subject: 0, touch_interval: "1s" };
const POLICIES = {
  default: POLICY,
  // Near an idle deadline the SDK calls the authority, so expiry in the cache would go untested.
  brief: { ...POLICY, absolute_timeout: "4s", idle_timeout: "0s" },
};

export class AuthorityInstance extends RestartableProcess {
  readonly port: number;
  readonly #metricsPort: number;
  readonly redisLink: TcpProxy;
  readonly #options: AuthorityOptions;
  readonly #file: ConfigurationOnDisk;
  #started: Promise<void> | undefined;

  private constructor(
    options: AuthorityOptions,
    [port, metricsPort]: readonly [number, number],
    redisLink: TcpProxy,
  ) {
    super(options.name, options.clock);
    this.port = port;
    this.#metricsPort = metricsPort;
    this.redisLink = redisLink;
    this.#options = options;
    const keys = { ids: [FIRST_KEY], write: FIRST_KEY };
    this.#file = options.owner.configurationFile(this.#configuration(keys));
  }

  static async open(options: AuthorityOptions): Promise<AuthorityInstance> {
    const redisLink = await options.owner.startProxy({
      port: Number(new URL(options.redisUrl).port),
    });
    const ports = [await freePort(), await freePort()] as const;
    const authority = new AuthorityInstance(options, ports, redisLink);
    await authority.start();
    return authority;
  }

  /** The directory of the instance's journal, if it is a voter. */
  get journal(): string | undefined {
    return this.#options.voter?.journal;
  }

  override async start(): Promise<void> {
    await (this.#started = this.#start());
  }

  /**
   * Replaces the delegation keys in the configuration file. Returns when the process has logged the
   * reload or has exited, because its successor starts with the new file.
   */
  async setKeys(keys: Keys, signal: AbortSignal): Promise<void> {
    const deadlineMs = performance.now() + RELOAD_TIMEOUT_MS;
    // A starting process could read either file without logging a reload.
    await this.#started;
    const { child } = this;
    function results(): readonly string[] {
      return (child.stdout + child.stderr).match(RELOAD_RESULTS) ?? [];
    }
    // An instance without free file descriptors rejects the file, and needs another change.
    do {
      const count = results().length;
      this.#file.write(this.#configuration(keys));
      while (!child.hasEnded && results().length === count) {
        if (performance.now() > deadlineMs) throw new Error(`${this.name} did not reload its keys`);
        await sleep(RELOAD_POLL_MS, undefined, { signal });
      }
    } while (!child.hasEnded && results().at(-1)?.endsWith("rejected") === true);
  }

  #configuration(keys: Keys): object {
    const delegation = { ...keysSection(this.#options.owner, keys), signed_sessions: true };
    return { policies: POLICIES, delegation };
  }

  async #start(): Promise<void> {
    const { owner, maxStalenessMs, voter } = this.#options;
    const { child } = await owner.startAuthorityProcess({
      redisUrl: `redis://${this.redisLink.address}`,
      port: this.port,
      env: {
        ...this.clock.env,
        COATCHECK_CONFIG: this.#file.path,
        // A reload is logged at this level.
        COATCHECK_LOG_LEVEL: "info",
        COATCHECK_METRICS_LISTEN: String(this.#metricsPort),
        COATCHECK_MAX_STALENESS: String(maxStalenessMs),
        ...(voter !== undefined && {
          COATCHECK_VOTER: String(voter.number),
          COATCHECK_JOURNAL_DIR: voter.journal,
          COATCHECK_REQUIRE_VOTES: "1",
        }),
      },
    });
    this.run(child);
  }

  /** Sums a counter over its labels. Returns 0 if the instance does not respond. */
  async count(metric: string): Promise<number> {
    const response = await this.#metrics();
    const series = parseSeries((await response?.text()) ?? "");
    return series.reduce((sum, { name, value }) => (name === metric ? sum + value : sum), 0);
  }

  /** Reads the instance's wall clock. Returns undefined if it does not respond. */
  async wallMs(): Promise<number | undefined> {
    const date = (await this.#metrics())?.headers.get("date");
    return typeof date === "string" ? Date.parse(date) : undefined;
  }

  async #metrics(): Promise<Response | undefined> {
    const url = `http://127.0.0.1:${String(this.#metricsPort)}/metrics`;
    return await fetch(url, { signal: AbortSignal.timeout(METRICS_TIMEOUT_MS) }).catch(
      () => undefined,
    );
  }

  override async stop(): Promise<void> {
    await this.child.kill();
  }
}
