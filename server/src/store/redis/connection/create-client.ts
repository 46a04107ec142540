import { randomInt } from "node:crypto";

import { Redis, type RedisOptions } from "ioredis";

import { defineScripts, type ScriptClient } from "../scripts/script-loader.ts";
import { ClusterClient } from "./cluster-client.ts";
import { connectOnce } from "./connect-once.ts";
import { connectorTo } from "./connector.ts";
import { requireDatabase } from "./database.ts";
import { Login, type RedisCredentials } from "./login.ts";
import { replyCode } from "./redis-error.ts";
import type { RedisTarget } from "./redis-url.ts";
import { Sentinels, type SentinelsOptions } from "./sentinels.ts";
import { CONNECT_TIMEOUT_MS, socketOpener } from "./socket.ts";

export interface ConnectionOptions {
  /** The name of the connection in Redis's CLIENT LIST. */
  readonly name: string;
  /** The time that one call may take, in ms. */
  readonly commandTimeoutMs: number;
  /**
   * Called before each connection attempt and periodically afterwards, so that passwords and
   * certificates can change without a restart (S-49).
   */
  readonly credentials?: (() => RedisCredentials) | undefined;
  /** The Sentinels to share with other connections. @default its own */
  readonly sentinels?: Sentinels | undefined;
}

/** The time for which a Redis node may stay silent and still count as working, in ms. */
const WORKING_TIMEOUT_MS = 1_000;

/** The time that reading a cluster's slot map may take, in ms, unless a command may take longer. */
export const SLOT_MAP_TIMEOUT_MS = 1_000;

/** A connection that receives no data for this many command timeouts is replaced. */
const SILENT_TIMEOUTS = 4;

/**
 * The longest delay between reconnect attempts, in ms. A longer one would prolong every Redis
 * outage.
 */
export const RECONNECT_DELAY_MAX_MS = 1_000;

/**
 * Creates a client for running scripts. It does not connect until `connect` is called. A command's
 * promise normally settles only when its reply arrives or the connection closes; `PendingCalls`
 * enforces the callers' shorter timeout.
 */
export function createScriptClient(target: RedisTarget, options: ConnectionOptions): ScriptClient {
  return createClient(target, {
    ...options,
    scripts: defineScripts(),
    // A command must count as outstanding until its reply arrives or the unresponsive connection is
    // replaced. The driver's timeout is only a last resort if neither happens.
    driverTimeoutMs: 2 * SILENT_TIMEOUTS * options.commandTimeoutMs,
  });
}

/** Creates a client for plain Redis commands, without the scripts. */
export function createPlainClient(target: RedisTarget, options: ConnectionOptions): ScriptClient {
  return createClient(target, {
    ...options,
    scripts: {},
    driverTimeoutMs: options.commandTimeoutMs,
  });
}

/** Returns the Sentinels of a target, if it has any. By default, their warnings go to stderr. */
export function sentinelsOf(
  target: RedisTarget,
  credentials: () => RedisCredentials = noCredentials,
  listeners: Partial<Pick<SentinelsOptions, "warn" | "onCorrection">> = {},
): Sentinels | undefined {
  if (target.kind !== "sentinel") return undefined;
  return new Sentinels(target, {
    credentials,
    warn: (message) => {
      process.emitWarning(message);
    },
    onCorrection: () => undefined,
    ...listeners,
    isWorking: (address) => isWorking({ ...target, kind: "single", hosts: [address] }, credentials),
  });
}

/** False if a node does not reply, or is a Redis replica. An error reply proves neither. */
async function isWorking(node: RedisTarget, credentials: () => RedisCredentials): Promise<boolean> {
  return await readOnce(node, credentials, (client) => client.info("replication")).then(
    (info) => !info.includes("role:slave"),
    (error: unknown) => replyCode(error) !== undefined,
  );
}

/** Reads from a node on a new connection. */
export async function readOnce<Result>(
  node: RedisTarget,
  credentials: (() => RedisCredentials) | undefined,
  read: (client: ScriptClient) => Promise<Result>,
): Promise<Result> {
  const options = { name: "check", commandTimeoutMs: WORKING_TIMEOUT_MS, credentials };
  const client = createPlainClient(node, options);
  try {
    await connectOnce(client);
    return await read(client);
  } finally {
    client.disconnect();
  }
}

/** The connection options plus those that depend on the client's purpose. */
interface ClientOptions extends ConnectionOptions {
  readonly scripts: Record<string, { lua: string }>;
  readonly driverTimeoutMs: number;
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
    commandTimeout: options.driverTimeoutMs,
    // Replace a connection that receives nothing, because it may be half-open.
    socketTimeout: SILENT_TIMEOUTS * options.commandTimeoutMs,
    connectTimeout: Math.max(CONNECT_TIMEOUT_MS, options.commandTimeoutMs),
    // The driver would send a command that the Redis user may not run, and let Redis extend these
    // timeouts.
    maintNotifications: "disabled",
    // CLIENT SETINFO would need a permission too, and Redis logs every denial.
    disableClientInfo: true,
    connectionName: `coatcheck-${options.name}`,
    autoResubscribe: false,
    lazyConnect: true,
    noDelay: true,
  };
}

function createClient(target: RedisTarget, options: ClientOptions): ScriptClient {
  const { scripts, credentials = noCredentials } = options;
  const login = new Login(target, credentials);
  const open = socketOpener(target, credentials);
  const sentinels = options.sentinels ?? sentinelsOf(target, credentials);
  const shared = {
    ...sharedOptions(options),
    // This only makes the driver wait for the TLS handshake. `open` has the TLS settings.
    ...(target.tls && { tls: {} }),
    Connector: connectorTo({
      open,
      locate: sentinels?.follow,
      prepare: (connection) => {
        login.applyTo(connection);
      },
    }),
  };
  if (target.kind === "cluster") {
    const cluster = new ClusterClient(target.hosts, {
      scripts,
      clusterRetryStrategy: reconnectDelayMs,
      slotsRefreshTimeout: Math.max(SLOT_MAP_TIMEOUT_MS, options.commandTimeoutMs),
      redisOptions: shared,
    });
    cluster.on("+node", (node: Redis) => {
      login.maintain(node);
    });
    return cluster;
  }
  let isReconnecting = false;
  /**
   * Requests one reconnect after READONLY. If a failover keeps the same address, the existing
   * connection still leads to the old primary, which is now a Redis replica.
   */
  function reconnectOnReadonly(error: Error): boolean {
    const mustReconnect = !isReconnecting && error.message.startsWith("READONLY");
    isReconnecting ||= mustReconnect;
    return mustReconnect;
  }
  const client: Redis = new Redis({
    ...shared,
    ...(sentinels === undefined && target.hosts[0]),
    db: target.database,
    scripts,
    retryStrategy: (attempt) => {
      login.applyTo(client.options);
      return reconnectDelayMs(attempt);
    },
    reconnectOnError: reconnectOnReadonly,
  });
  client.on("close", () => {
    isReconnecting = false;
  });
  login.maintain(client);
  requireDatabase(client, target.database);
  return client;
}

function noCredentials(): RedisCredentials {
  return {};
}

/**
 * Returns the reconnect delay. It grows exponentially, with jitter so that authority instances do
 * not reconnect at the same moment.
 */
function reconnectDelayMs(attempt: number): number {
  const ceiling = Math.min(50 * 2 ** Math.min(attempt, 10), RECONNECT_DELAY_MAX_MS);
  return randomInt(25, ceiling);
}
