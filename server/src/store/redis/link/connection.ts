import { randomInt } from "node:crypto";
import type { ConnectionOptions as SecureOptions } from "node:tls";

import { Cluster, Redis, type ClusterOptions, type RedisOptions } from "ioredis";

import { DatabaseError, requireDatabase } from "./database.js";
import { defineScripts, type ScriptClient } from "./scripts.js";

/** The place of Redis, read from a URL. */
export interface RedisTarget {
  readonly kind: "single" | "sentinel" | "cluster";
  readonly hosts: readonly { readonly host: string; readonly port: number }[];
  readonly tls: boolean;
  readonly username: string | undefined;
  readonly password: string | undefined;
  /** The name of the primary that the Sentinels watch. */
  readonly name: string | undefined;
  readonly database: number;
}

/** The password of a connection and the authority that it trusts. */
export interface RedisCredentials {
  /** In place of the URL's. */
  readonly password?: string | undefined;
  /** Other readings of an ambiguous password file, tried in turn if Redis refuses the password. */
  readonly otherPasswords?: readonly string[];
  /** The authority that signs the certificate of Redis, in PEM. Undefined: those of the system. */
  readonly tlsAuthority?: Buffer | undefined;
}

/** The options of a connection. */
export interface ConnectionOptions {
  /** The name of the connection in Redis's CLIENT LIST. */
  readonly name: string;
  /** The time that one call may take, in ms. */
  readonly commandTimeoutMs: number;
  /** Asked before each attempt to connect, so that both can be changed while we run (S-49). */
  readonly credentials?: (() => RedisCredentials) | undefined;
}

const URL_SHAPE =
  /^(rediss?)(?:\+(sentinel|cluster))?:\/\/(?:(.*)@)?([^/@?]+)(?:\/([^?]*))?(\?.*)?$/;
const DEFAULT_PORT = { single: 6379, sentinel: 26379, cluster: 6379 } as const;
/** The time that one attempt to connect may take, in ms. */
export const CONNECT_TIMEOUT_MS = 2_000;

/** The times that a call may take, after which a connection that brought nothing is replaced. */
const SILENT_TIMEOUTS = 4;

/** The longest wait between attempts. A longer one would prolong every outage of Redis. */
export const RECONNECT_DELAY_MAX_MS = 1_000;

/**
 * Reads `redis[s]://host:port/db`, `redis[s]+sentinel://h1,h2/name` or
 * `redis[s]+cluster://h1,h2`, each with `user:password@` where needed. An error never
 * shows the URL: it may hold a password.
 */
export function parseRedisUrl(url: string): RedisTarget {
  const match = URL_SHAPE.exec(url);
  if (match === null) {
    throw new Error(
      "Cannot read the Redis URL: it must look like redis[s]://host:port, " +
        "redis[s]+sentinel://host,host/name or redis[s]+cluster://host,host",
    );
  }
  const [, scheme, mode, login, hosts = "", path = "", query] = match;
  if (query !== undefined) {
    throw new Error(
      "Cannot read the Redis URL: a query string is not supported. To select a database, " +
        "put its number in the path, as in redis://host:port/2",
    );
  }
  const kind = mode === "sentinel" || mode === "cluster" ? mode : "single";
  const [username, password] = readLogin(login);
  return {
    kind,
    hosts: hosts.split(",").map((host) => readHost(host, DEFAULT_PORT[kind])),
    tls: scheme === "rediss",
    username,
    password,
    name: kind === "sentinel" ? readPrimaryName(path) : undefined,
    database: kind === "sentinel" ? 0 : readDatabase(path, kind),
  };
}

function readPrimaryName(path: string): string {
  if (path === "" || path.includes("/")) {
    throw new Error(
      "Cannot read the Redis URL: the path of a Sentinel URL must be just the primary's " +
        "name, as in redis+sentinel://host,host/name. A Sentinel URL always uses database 0; " +
        "use COATCHECK_NAMESPACE to separate deployments",
    );
  }
  return path;
}

function readDatabase(path: string, kind: "single" | "cluster"): number {
  const database = Number(path);
  if (kind === "cluster" && database !== 0) {
    throw new DatabaseError(
      "a cluster has only database 0; use COATCHECK_NAMESPACE to separate deployments",
    );
  }
  if (!Number.isInteger(database)) {
    throw new Error(
      "Cannot read the Redis URL: the path must be a database number, as in " +
        "redis://host:port/2",
    );
  }
  return database;
}

function readLogin(
  login: string | undefined,
): readonly [username: string | undefined, password: string | undefined] {
  if (login === undefined) {
    return [undefined, undefined];
  }
  const colon = login.indexOf(":");
  const username = decodeURIComponent(colon < 0 ? "" : login.slice(0, colon));
  const password = decodeURIComponent(colon < 0 ? login : login.slice(colon + 1));
  return [username === "" ? undefined : username, password];
}

function readHost(text: string, defaultPort: number): { host: string; port: number } {
  const match = /^(\[[^\]]+\]|[^:]+)(?::(\d{1,5}))?$/.exec(text);
  const host = match?.[1]?.replace(/^\[|\]$/g, "");
  if (host === undefined) {
    throw new Error("Cannot read the Redis URL: a host must look like name or name:port");
  }
  return { host, port: match?.[2] === undefined ? defaultPort : Number(match[2]) };
}

/**
 * Makes a connection for scripts. It connects when it is told to. The promise of a call settles
 * with its reply or with the end of the connection: `Outstanding` ends the waits of callers.
 */
export function createScriptClient(target: RedisTarget, options: ConnectionOptions): ScriptClient {
  return createClient(target, {
    ...options,
    scripts: defineScripts(),
    // A reply that is still to come counts as outstanding. It comes, or the silent connection
    // is replaced: this only ends what neither did.
    settledAfterMs: 2 * SILENT_TIMEOUTS * options.commandTimeoutMs,
  });
}

/** Makes a connection without scripts. */
export function createPlainClient(target: RedisTarget, options: ConnectionOptions): ScriptClient {
  return createClient(target, {
    ...options,
    scripts: {},
    settledAfterMs: options.commandTimeoutMs,
  });
}

/** The options of a connection, with what it is for. */
interface ClientOptions extends ConnectionOptions {
  readonly scripts: Record<string, { lua: string }>;
  /** The time after which the driver gives a call up, in ms. */
  readonly settledAfterMs: number;
}

function sharedOptions(options: ClientOptions): Omit<RedisOptions, "replyMapping"> {
  return {
    // The first call tells of a Redis that loads its data. A look before it would print what it
    // found, or wait.
    enableReadyCheck: false,
    // All four: otherwise a script runs twice, or a promise never settles.
    autoResendUnfulfilledCommands: false,
    enableOfflineQueue: false,
    maxRetriesPerRequest: 0,
    commandTimeout: options.settledAfterMs,
    // A connection that answers nothing is replaced: half-open ones look just so.
    socketTimeout: SILENT_TIMEOUTS * options.commandTimeoutMs,
    connectTimeout: CONNECT_TIMEOUT_MS,
    connectionName: `coatcheck-${options.name}`,
    autoResubscribe: false,
    lazyConnect: true,
    noDelay: true,
  };
}

function createClient(target: RedisTarget, options: ClientOptions): ScriptClient {
  const { scripts, credentials = noCredentials } = options;
  const shared = sharedOptions(options);
  const { login, noteError } = createLogin(target, credentials);
  if (target.kind === "cluster") {
    const cluster: Omit<ClusterOptions, "replyMapping" | "redisOptions"> = {
      scripts,
      lazyConnect: true,
      enableReadyCheck: false,
      enableOfflineQueue: false,
      // The driver would send a script again whose connection broke, and run it on a node to
      // which half of a slot has moved. `ClusterMoves` follows instead.
      maxRedirections: 0,
      clusterRetryStrategy: reconnectDelayMs,
    };
    const client = new Cluster([...target.hosts], {
      ...cluster,
      redisOptions: { ...shared, ...login() },
    });
    client.on("node error", noteError);
    client.on("+node", (node: Redis) => {
      hearLateErrors(node);
      Object.assign(node.options, login());
      // The driver would connect it at its first command, and fail the next ones meanwhile.
      node.connect().catch(ignore);
    });
    return client;
  }
  const { host, port } = target.hosts[0] ?? { host: "127.0.0.1", port: DEFAULT_PORT.single };
  function retry(attempt: number): number {
    Object.assign(client.options, login());
    return reconnectDelayMs(attempt);
  }
  let isLeaving = false;
  /** After a failover behind one address the old primary stays connected, as a replica. */
  function leaveOnce(error: Error): boolean {
    const leaves = !isLeaving && error.message.startsWith("READONLY");
    isLeaving ||= leaves;
    return leaves;
  }
  const client: Redis = new Redis({
    ...shared,
    ...login(),
    ...(target.kind === "sentinel"
      ? { sentinels: [...target.hosts], name: target.name ?? "" }
      : { host, port }),
    db: target.database,
    scripts,
    retryStrategy: retry,
    sentinelRetryStrategy: retry,
    reconnectOnError: leaveOnce,
  });
  client.on("error", noteError);
  client.on("close", () => {
    isLeaving = false;
  });
  hearLateErrors(client);
  requireDatabase(client, target.database);
  return client;
}

/**
 * Listens on to the socket of a connection that failed. The driver hears its first error alone,
 * and a server that was refused for its certificate may send an alert after that.
 */
function hearLateErrors(client: Redis): void {
  client.on("error", () => {
    // Before the first socket there is none.
    const socket = client.stream as typeof client.stream | undefined;
    socket?.off("error", ignore).on("error", ignore);
  });
}

type LoginOptions = Pick<
  RedisOptions,
  "username" | "password" | "tls" | "enableTLSForSentinelMode" | "sentinelTLS"
>;

/** Makes the login of each attempt to connect. After WRONGPASS it has the next password. */
function createLogin(
  target: RedisTarget,
  credentials: () => RedisCredentials,
): { readonly login: () => LoginOptions; readonly noteError: (error: Error) => void } {
  let [turn, isRefused] = [0, false];
  return {
    login() {
      const current = credentials();
      const passwords = [current.password, ...(current.otherPasswords ?? [])];
      turn = (turn + Number(isRefused)) % passwords.length;
      isRefused = false;
      return loginOptions(target, { ...current, password: passwords[turn] });
    },
    noteError(error) {
      isRefused ||= error.message.startsWith("WRONGPASS");
    },
  };
}

function loginOptions(
  target: RedisTarget,
  { password = target.password, tlsAuthority }: RedisCredentials,
): LoginOptions {
  const login = {
    ...(target.username === undefined ? {} : { username: target.username }),
    ...(password === undefined ? {} : { password }),
  };
  if (!target.tls) {
    return login;
  }
  const tls = tlsOptions(tlsAuthority);
  // The driver speaks plaintext to whatever Sentinels name, unless it is told all three.
  return target.kind === "sentinel"
    ? { ...login, tls, enableTLSForSentinelMode: true, sentinelTLS: tls }
    : { ...login, tls };
}

function noCredentials(): RedisCredentials {
  return {};
}

/** Makes the options of TLS. The certificate and its name are verified, whoever signs it. */
function tlsOptions(authority: Buffer | undefined): SecureOptions {
  const floor: SecureOptions = { minVersion: "TLSv1.2" };
  return authority === undefined ? floor : { ...floor, ca: authority };
}

/** Draws the wait before an attempt: exponential, with jitter, so that replicas come back apart. */
function reconnectDelayMs(attempt: number): number {
  const ceiling = Math.min(50 * 2 ** Math.min(attempt, 10), RECONNECT_DELAY_MAX_MS);
  return randomInt(25, ceiling);
}

function ignore(): void {
  // The first error of a connection has told why it failed.
}
