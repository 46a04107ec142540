import { randomInt } from "node:crypto";
import type { ConnectionOptions as SecureOptions } from "node:tls";

import { Cluster, Redis, type ClusterOptions, type RedisOptions } from "ioredis";

import { DatabaseError, requireDatabase } from "./database.js";
import { defineScripts, type ScriptClient } from "./scripts.js";

/** The address and login of Redis, parsed from a URL. */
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

/** The password of a connection and the certificate authority (CA) that it trusts. */
export interface RedisCredentials {
  /** Overrides the password in the URL. */
  readonly password?: string | undefined;
  /** Other readings of an ambiguous password file, tried in turn if Redis refuses the password. */
  readonly otherPasswords?: readonly string[];
  /**
   * The CA certificate that signed Redis's certificate, in PEM. If undefined, the system's CAs are
   * used.
   */
  readonly tlsAuthority?: Buffer | undefined;
}

/** The options of a connection. */
export interface ConnectionOptions {
  /** The name of the connection in Redis's CLIENT LIST. */
  readonly name: string;
  /** The time that one call may take, in ms. */
  readonly commandTimeoutMs: number;
  /**
   * Called before each connection attempt, so that the password and the CA can change without a
   * restart (S-49).
   */
  readonly credentials?: (() => RedisCredentials) | undefined;
}

const URL_SHAPE =
  /^(rediss?)(?:\+(sentinel|cluster))?:\/\/(?:(.*)@)?([^/@?]+)(?:\/([^?]*))?(\?.*)?$/;
const DEFAULT_PORT = { single: 6379, sentinel: 26379, cluster: 6379 } as const;
/** The time that one attempt to connect may take, in ms. */
export const CONNECT_TIMEOUT_MS = 2_000;

/** A connection that receives no data for this many command timeouts is replaced. */
const SILENT_TIMEOUTS = 4;

/**
 * The longest delay between reconnect attempts, in ms. A longer one would prolong every Redis
 * outage.
 */
export const RECONNECT_DELAY_MAX_MS = 1_000;

/**
 * Parses `redis[s]://host:port/db`, `redis[s]+sentinel://h1,h2/name` or `redis[s]+cluster://h1,h2`,
 * each with an optional `user:password@`. Errors never include the URL, because it may contain a
 * password.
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
 * Creates a client for running scripts. It does not connect until `connect` is called. A command's
 * promise normally settles only when its reply arrives or the connection closes; `Outstanding`
 * enforces the callers' shorter timeout.
 */
export function createScriptClient(target: RedisTarget, options: ConnectionOptions): ScriptClient {
  return createClient(target, {
    ...options,
    scripts: defineScripts(),
    // A command must count as outstanding until its reply arrives or the unresponsive connection is
    // replaced. The driver's timeout is only a last resort if neither happens.
    settledAfterMs: 2 * SILENT_TIMEOUTS * options.commandTimeoutMs,
  });
}

/** Creates a client for plain Redis commands, without the scripts. */
export function createPlainClient(target: RedisTarget, options: ConnectionOptions): ScriptClient {
  return createClient(target, {
    ...options,
    scripts: {},
    settledAfterMs: options.commandTimeoutMs,
  });
}

/** The connection options plus those that depend on the client's purpose. */
interface ClientOptions extends ConnectionOptions {
  readonly scripts: Record<string, { lua: string }>;
  /** The driver's own command timeout, in ms. */
  readonly settledAfterMs: number;
}

function sharedOptions(options: ClientOptions): Omit<RedisOptions, "replyMapping"> {
  return {
    // The first command reveals whether Redis is still loading its data. The driver's ready check
    // would print warnings or delay the connection.
    enableReadyCheck: false,
    // The next four options are all needed. Otherwise a script could run twice, or a promise could
    // stay pending forever.
    autoResendUnfulfilledCommands: false,
    enableOfflineQueue: false,
    maxRetriesPerRequest: 0,
    commandTimeout: options.settledAfterMs,
    // Replace a connection that receives nothing, because it may be half-open.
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
      // With redirections, the driver would resend a script after a broken connection, or run it on
      // a node that has only half of a slot. `ClusterMoves` retries instead.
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
      // Connect now. The driver would connect on the first command and fail further commands in the
      // meantime.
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
  /**
   * Requests one reconnect after READONLY. If a failover keeps the same address, the existing
   * connection still leads to the old primary, which is now a Redis replica.
   */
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
 * Keeps an error listener on the socket of a failed connection. The driver handles only the first
 * error, but a server whose certificate was rejected may send a TLS alert afterwards.
 */
function hearLateErrors(client: Redis): void {
  client.on("error", () => {
    // `stream` is undefined until the first socket has been created.
    const socket = client.stream as typeof client.stream | undefined;
    socket?.off("error", ignore).on("error", ignore);
  });
}

type LoginOptions = Pick<
  RedisOptions,
  "username" | "password" | "tls" | "enableTLSForSentinelMode" | "sentinelTLS"
>;

/**
 * Supplies the credentials for each connection attempt. After WRONGPASS, it tries the next
 * candidate password.
 */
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
  // Without all three options, the driver would use plaintext for the Sentinels or the primary that
  // they name.
  return target.kind === "sentinel"
    ? { ...login, tls, enableTLSForSentinelMode: true, sentinelTLS: tls }
    : { ...login, tls };
}

function noCredentials(): RedisCredentials {
  return {};
}

/**
 * Builds the TLS options. The certificate and its host name are always verified, also with a custom
 * CA.
 */
function tlsOptions(authority: Buffer | undefined): SecureOptions {
  const floor: SecureOptions = { minVersion: "TLSv1.2" };
  return authority === undefined ? floor : { ...floor, ca: authority };
}

/**
 * Returns the reconnect delay. It grows exponentially, with jitter so that authority instances do
 * not reconnect at the same moment.
 */
function reconnectDelayMs(attempt: number): number {
  const ceiling = Math.min(50 * 2 ** Math.min(attempt, 10), RECONNECT_DELAY_MAX_MS);
  return randomInt(25, ceiling);
}

function ignore(): void {
  // The connection's first error has already reported the cause.
}
