import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import {
  type Authority,
  type AuthorityOptions,
  createAuthority,
} from "#server/authority/create-authority.ts";
import { createRedisStore } from "#server/store/redis/redis-store.ts";
import type { SessionClient, SessionClientOptions } from "@coatcheck/client";

import { createTestClient } from "../clients/sdk.ts";
import { type ApiOptions, SessionApi } from "../clients/session-api.ts";
import { startTcpProxy, type TcpProxy, type TcpProxyOptions } from "../network/tcp-proxy.ts";
import { type Child, type ChildOptions, ROOT, startChild } from "../process/child.ts";
import { freePort } from "../process/free-port.ts";
import { SEED } from "../random/seed.ts";
import {
  type RedisOptions,
  type StartedRedis,
  startRedis,
  type TopologyName,
} from "../redis/start-redis.ts";
import { storeUnderTest } from "../store/wrapped-store.ts";
import { TestCa } from "../tls/certificates.ts";
import { ConfigurationOnDisk } from "./callers.ts";
import { PRODUCTION_TIMING, type Timing } from "./timing.ts";

/** The options of an authority instance that runs in this process. */
export interface InstanceOptions extends AuthorityOptions {
  /** The content of a configuration file, which `reconfigure` can replace. */
  readonly configuration?: object | string;
  /** Stores sessions in this Redis, by default in the deployment's namespace. */
  readonly redis?: Partial<RedisStoreOptions> & Pick<RedisStoreOptions, "url">;
}

type RedisStoreOptions = Parameters<typeof createRedisStore>[0];

/** An authority instance that runs in this process. */
export interface Instance extends Authority {
  /** A plaintext gRPC client without a service key. It connects at its first call. */
  readonly api: SessionApi;
  /** Replaces and reloads the configuration file. Needs the `configuration` option. */
  readonly reconfigure: (configuration: object | string) => void;
}

/** The options of an authority instance that runs as a child process. */
export interface ProcessOptions extends Pick<ChildOptions, "env" | "nodeArgs"> {
  /** @default the memory store */
  readonly redisUrl?: string;
  /** @default the deployment's namespace */
  readonly namespace?: string;
  /** @default a free port */
  readonly port?: number;
  /** The content of the configuration file. @default relaxed-limits.yaml */
  readonly configuration?: object | string;
  /** @default the timeout of `waitForLine` */
  readonly startTimeoutMs?: number;
  /** Starts another build of the server. @default `server/src/main.ts` of the working tree */
  readonly spawn?: (options: Required<Pick<ChildOptions, "env" | "nodeArgs">>) => Child;
}

/** An authority instance that runs as a child process. */
export interface AuthorityProcess extends Pick<Instance, "address" | "port" | "api"> {
  readonly child: Child;
}

/** A `host:port`, or an instance or proxy that has one. */
type Target = string | { readonly address: string };

/** Returns a Redis key prefix that no other test uses. */
export function freshNamespace(): string {
  return `t${randomBytes(6).toString("hex")}:`;
}

/**
 * Starts authority instances, Redis servers, proxies and clients, and stops them in reverse order.
 * Benchmarks use it too, so it must not import Vitest: `vitest.ts` ties it to a test or a suite.
 */
export class Deployment implements AsyncDisposable {
  readonly #cleanUps: (() => unknown)[] = [];
  readonly #timing: Timing;
  #namespace: string | undefined;

  /** Benchmarks and the fault harness rely on the default. `vitest.ts` passes the long timing. */
  constructor(timing = PRODUCTION_TIMING) {
    this.#timing = timing;
  }

  /** The Redis key prefix that the instances share. It changes when the deployment stops. */
  get namespace(): string {
    if (this.#namespace === undefined) this.defer(() => (this.#namespace = undefined));
    return (this.#namespace ??= freshNamespace());
  }

  /**
   * Starts an instance in this process, by default on `storeUnderTest`. It shares the caller's event
   * loop, so it sheds no load for event loop delay or a slow store unless `limits` says so.
   */
  async startAuthority(options: InstanceOptions = {}): Promise<Instance> {
    const { configuration, redis, limits, ...rest } = options;
    const file = configuration === undefined ? undefined : this.configurationFile(configuration);
    const store = redis && { dangerousRedis: true, namespace: this.namespace, ...redis };
    const authority = await createAuthority({
      createStore: (defaults) =>
        store === undefined
          ? storeUnderTest.create(defaults)
          : createRedisStore({ ...defaults, ...store }),
      configurationPath: file?.path,
      limits: { eventLoopDelayMaxMs: 0, storeWaitMaxMs: 10_000, ...limits },
      slotSecret: String(SEED),
      ...this.#timing.authority,
      ...rest,
    });
    function reconfigure(next: object | string): void {
      if (file === undefined) throw new Error("The instance was started without `configuration`");
      file.write(next);
      authority.reload();
    }
    return Object.assign(this.use(authority), { api: this.api(authority), reconfigure });
  }

  /**
   * Starts an instance as a child process, and waits until it listens. It logs only warnings, and
   * has the product's staleness bound unless `env` sets another.
   */
  async startAuthorityProcess(options: ProcessOptions = {}): Promise<AuthorityProcess> {
    const { redisUrl, configuration, nodeArgs = [] } = options;
    const { spawn = (child: ChildOptions) => startChild("server/src/main.ts", child) } = options;
    const port = options.port ?? (await freePort());
    const address = `127.0.0.1:${port}`;
    const env = {
      COATCHECK_LISTEN: address,
      COATCHECK_LOG_LEVEL: "warn",
      COATCHECK_CONFIG:
        configuration === undefined
          ? `${ROOT}test/kit/deployment/relaxed-limits.yaml`
          : this.configurationFile(configuration).path,
      COATCHECK_REDIS_URL: redisUrl,
      ...(redisUrl !== undefined && {
        COATCHECK_NAMESPACE: options.namespace ?? this.namespace,
        // A test Redis has no persistence unless the test enables it.
        COATCHECK_DANGEROUS_REDIS: "1",
      }),
      ...options.env,
    };
    const child = this.adopt(spawn({ env, nodeArgs }));
    await child.waitForLine(/listens on/, options.startTimeoutMs);
    return { child, port, address, api: this.api(address) };
  }

  async startRedis<Name extends TopologyName = "single">(
    options?: RedisOptions<Name>,
  ): Promise<StartedRedis<NoInfer<Name>>> {
    return this.use(await startRedis<Name>(options));
  }

  /** Starts a fault-injecting TCP proxy in front of a loopback port. */
  async startProxy(
    { port }: { readonly port: TcpProxyOptions["targetPort"] },
    options?: Omit<TcpProxyOptions, "targetPort">,
  ): Promise<TcpProxy> {
    return this.use(await startTcpProxy({ ...options, targetPort: port }));
  }

  /** Starts a TypeScript entry, given by its path from the repository's root. */
  startChild(entry: string, options?: ChildOptions): Child {
    return this.adopt(startChild(entry, options));
  }

  /** Starts the `coatcheck` command. */
  startCli(args: readonly string[], env: ChildOptions["env"] = {}): Child {
    return this.startChild("server/src/cli/coatcheck.ts", { args, env });
  }

  /** Creates a gRPC client with its own connection. */
  api(target: Target, options?: ApiOptions): SessionApi {
    return this.use(new SessionApi(addressOf(target), options));
  }

  /** Creates an SDK client, by default in plaintext and for the tenant "acme". */
  sdk(target: Target, options?: Partial<SessionClientOptions>): SessionClient {
    return this.use(createTestClient(addressOf(target), { ...this.#timing.client, ...options }));
  }

  /** Creates an empty temporary directory. */
  folder(): string {
    const folder = mkdtempSync(join(tmpdir(), "coatcheck-"));
    this.defer(() => {
      rmSync(folder, { recursive: true, force: true });
    });
    return folder;
  }

  configurationFile(content: object | string): ConfigurationOnDisk {
    const file = new ConfigurationOnDisk(content);
    this.defer(file.remove.bind(file));
    return file;
  }

  certificateAuthority(name?: string): TestCa {
    const ca = new TestCa(name);
    this.defer(ca.remove.bind(ca));
    return ca;
  }

  /** Closes `resource` when the deployment stops. */
  use<Resource extends { close(): unknown }>(resource: Resource): Resource {
    this.defer(() => resource.close());
    return resource;
  }

  /** Kills `child` when the deployment stops. */
  adopt(child: Child): Child {
    this.defer(() => child.kill());
    return child;
  }

  /** Runs `cleanUp` when the deployment stops, before the clean-up of everything started earlier. */
  defer(cleanUp: () => unknown): void {
    this.#cleanUps.push(cleanUp);
  }

  /** Stops everything, even if a step fails, and then throws the first error. */
  async stop(): Promise<void> {
    const errors: unknown[] = [];
    while (this.#cleanUps.length > 0) {
      await this.stopLatest().catch((error: unknown) => errors.push(error));
    }
    if (errors.length > 0) throw errors[0];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  protected async stopLatest(): Promise<void> {
    await this.#cleanUps.pop()?.();
  }
}

function addressOf(target: Target): string {
  return typeof target === "string" ? target : target.address;
}
