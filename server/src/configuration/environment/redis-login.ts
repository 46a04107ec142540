import type { RedisCredentialFiles } from "../redis-credentials.ts";

const { isIP } = process.getBuiltinModule("node:net");

/** The variables that say how to log in to Redis. Their values are paths or names. */
export const REDIS_LOGIN_VARIABLES = {
  COATCHECK_REDIS_CA: {
    bound: "the path of a PEM file",
    meaning:
      "The CA certificates that verify a `rediss://` Redis and its Sentinels. If unset, Node's default CA certificates are used",
  },
  COATCHECK_REDIS_CERT: {
    bound: "the path of a PEM file",
    meaning:
      "The client certificate for a `rediss://` Redis and its Sentinels, followed by any intermediate certificates. It needs `COATCHECK_REDIS_KEY`",
  },
  COATCHECK_REDIS_KEY: {
    bound: "the path of a PEM file",
    meaning: "The private key for `COATCHECK_REDIS_CERT`",
  },
  COATCHECK_REDIS_SERVER_NAME: {
    bound: "a host name",
    meaning:
      "The name to send as SNI and to require in the certificate of every Redis node and Sentinel. If unset, each server's own host name or IP address is required",
  },
  COATCHECK_REDIS_PASSWORD_FILE: {
    bound: "the path of a file",
    meaning:
      "A file that contains only the Redis password or access token. The URL must then have no password; give a user name as `redis://user:@host`",
  },
  COATCHECK_REDIS_SENTINEL_USER: {
    bound: "a user name",
    meaning:
      "The ACL user for Sentinels that require a login. If unset, the user in the Redis URL is tried, and then `default`",
  },
  COATCHECK_REDIS_SENTINEL_PASSWORD_FILE: {
    bound: "the path of a file",
    meaning:
      "A file that contains only the password for Sentinels that require a login. If unset, the Redis password is used",
  },
} as const;

export type RedisLoginVariable = keyof typeof REDIS_LOGIN_VARIABLES;

type Variables = Readonly<
  Partial<Record<RedisLoginVariable | "COATCHECK_REDIS_URL", string | undefined>>
>;

/** `password@` or `user:password@`, but not `user:@`. */
const PASSWORD_IN_URL = /:\/\/(?!@)[^/]*[^/:]@/;

const HOST_NAME = /^[\w.-]{1,253}$/;

/** Without TLS, these variables would suggest that the connection is encrypted. */
const TLS_ONLY = [
  "COATCHECK_REDIS_CA",
  "COATCHECK_REDIS_CERT",
  "COATCHECK_REDIS_KEY",
  "COATCHECK_REDIS_SERVER_NAME",
] as const;

const SENTINEL_ONLY = [
  "COATCHECK_REDIS_SENTINEL_USER",
  "COATCHECK_REDIS_SENTINEL_PASSWORD_FILE",
] as const;

/** Reads the login variables. Calls `refuse` for one that does not fit the Redis URL. */
export function readRedisLogin(
  variables: Variables,
  refuse: (message: string) => never,
): RedisCredentialFiles {
  const {
    COATCHECK_REDIS_URL: url,
    COATCHECK_REDIS_CA: caPath,
    COATCHECK_REDIS_CERT: certPath,
    COATCHECK_REDIS_KEY: keyPath,
    COATCHECK_REDIS_SERVER_NAME: serverName,
    COATCHECK_REDIS_PASSWORD_FILE: passwordPath,
    COATCHECK_REDIS_SENTINEL_USER: sentinelUser,
    COATCHECK_REDIS_SENTINEL_PASSWORD_FILE: sentinelPasswordPath,
  } = variables;
  const tlsVariable = TLS_ONLY.find((name) => variables[name] !== undefined);
  if (tlsVariable !== undefined && url?.startsWith("rediss") !== true) {
    const topology = /^redis(\+sentinel|\+cluster):/.exec(url ?? "")?.[1] ?? "";
    refuse(
      `Cannot use ${tlsVariable}: it only applies to Redis over TLS, so COATCHECK_REDIS_URL must begin with rediss${topology}://`,
    );
  }
  const sentinelVariable = SENTINEL_ONLY.find((name) => variables[name] !== undefined);
  if (sentinelVariable !== undefined && !/^rediss?\+sentinel:/.test(url ?? "")) {
    refuse(
      `Cannot use ${sentinelVariable}: it only applies to Sentinels, so COATCHECK_REDIS_URL must begin with redis[s]+sentinel://`,
    );
  }
  if ((certPath === undefined) !== (keyPath === undefined)) {
    refuse(
      "Cannot use a client certificate for Redis: set both COATCHECK_REDIS_CERT and COATCHECK_REDIS_KEY",
    );
  }
  if (serverName !== undefined && (!HOST_NAME.test(serverName) || isIP(serverName) !== 0)) {
    refuse(
      "Cannot use COATCHECK_REDIS_SERVER_NAME: it must be a host name without a port, and not an IP address",
    );
  }
  if (passwordPath !== undefined && (url === undefined || PASSWORD_IN_URL.test(url))) {
    refuse(
      "Cannot use COATCHECK_REDIS_PASSWORD_FILE: COATCHECK_REDIS_URL must be set and must not " +
        "contain a password. To give only a user name, write user:@ before the host",
    );
  }
  return {
    caPath,
    certPath,
    keyPath,
    serverName,
    passwordPath,
    sentinelUser,
    sentinelPasswordPath,
  };
}
