import { DatabaseError } from "./database.ts";

/** A host name or IP address, and a port. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** The address and login of Redis, parsed from a URL. */
export interface RedisTarget {
  readonly kind: "single" | "sentinel" | "cluster";
  readonly hosts: readonly Address[];
  readonly tls: boolean;
  readonly username: string | undefined;
  readonly password: string | undefined;
  /** The name of the primary that the Sentinels watch. */
  readonly name: string | undefined;
  readonly database: number;
}

const URL_SHAPE =
  /^(rediss?)(?:\+(sentinel|cluster))?:\/\/(?:(.*)@)?([^/@?]+)(?:\/([^?]*))?(\?.*)?$/;
const DEFAULT_PORT = { single: 6379, sentinel: 26379, cluster: 6379 } as const;

/**
 * Parses `redis[s]://host:port/db`, `redis[s]+sentinel://h1,h2/name` or `redis[s]+cluster://h1,h2`,
 * each with an optional `user:password@`. Errors never include the URL, because it may contain a
 * password.
 */
export function parseRedisUrl(url: string): RedisTarget {
  const match = URL_SHAPE.exec(url);
  if (match === null) {
    throw unreadable(
      "it must look like redis[s]://host:port, " +
        "redis[s]+sentinel://host,host/name or redis[s]+cluster://host,host",
    );
  }
  const [, scheme, mode, login, hosts = "", path = "", query] = match;
  if (query !== undefined) {
    throw unreadable(
      "a query string is not supported. To select a database, " +
        "put its number in the path, as in redis://host:port/2",
    );
  }
  const kind = mode === "sentinel" || mode === "cluster" ? mode : "single";
  const [username, password] = readLogin(login);
  const addresses = hosts.split(",").map((host) => readHost(host, DEFAULT_PORT[kind]));
  // One usable address is enough to find the Sentinels or the cluster.
  if (addresses.slice(0, kind === "single" ? 1 : undefined).every(({ port }) => port > 65_535)) {
    throw unreadable("a port must be at most 65535");
  }
  return {
    kind,
    hosts: addresses,
    tls: scheme === "rediss",
    username,
    password,
    name: kind === "sentinel" ? readPrimaryName(path) : undefined,
    database: kind === "sentinel" ? 0 : readDatabase(path, kind),
  };
}

function readPrimaryName(path: string): string {
  if (path === "" || path.includes("/")) {
    throw unreadable(
      "the path of a Sentinel URL must be just the primary's " +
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
    throw unreadable("the path must be a database number, as in " + "redis://host:port/2");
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
  const username = decode(colon < 0 ? "" : login.slice(0, colon));
  const password = decode(colon < 0 ? login : login.slice(colon + 1));
  return [username === "" ? undefined : username, password];
}

function readHost(text: string, defaultPort: number): Address {
  const match = /^(\[[^\]]+\]|[^:]+)(?::(\d{1,5}))?$/.exec(text);
  const host = match?.[1]?.replace(/^\[|\]$/g, "");
  if (host === undefined) {
    throw unreadable("a host must look like name or name:port");
  }
  return { host, port: match?.[2] === undefined ? defaultPort : Number(match[2]) };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw unreadable("a % in the user name or password must be written as %25");
  }
}

/** Returns a `RangeError`, which marks a configuration error. */
function unreadable(reason: string): RangeError {
  return new RangeError(`Cannot read the Redis URL: ${reason}`);
}
