import type { Redis, RedisOptions } from "ioredis";

import { systemClock, type Timer } from "../../../base/clock.ts";
import type { Handshake } from "../../../base/expiry-monitor.ts";
import type { RedisTarget } from "./redis-url.ts";

/** The passwords and TLS settings for Redis and its Sentinels. */
export interface RedisCredentials {
  /** Overrides the password in the URL. */
  readonly password?: string | undefined;
  /**
   * The CA certificate that signed Redis's certificate, in PEM. If undefined, the system's CAs are
   * used.
   */
  readonly tlsAuthority?: Buffer | undefined;
  /** The client certificate and its private key, in PEM. */
  readonly tlsIdentity?: { readonly cert: Buffer; readonly key: Buffer } | undefined;
  /** The name to send as SNI and to verify, instead of each server's host. */
  readonly tlsServerName?: string | undefined;
  /** Called after each TLS handshake, even if the certificate is then rejected. */
  readonly onHandshake?: ((handshake: Handshake) => void) | undefined;
  /** Overrides the user in the URL for the Sentinels. */
  readonly sentinelUser?: string | undefined;
  /** Overrides the password for the Sentinels. */
  readonly sentinelPassword?: string | undefined;
}

/** The interval at which an open connection checks for a new password, in ms. */
const RENEWAL_INTERVAL_MS = 5_000;

/** Keeps the connections of one client logged in to Redis with the current password (S-49). */
export class Login {
  readonly #target: RedisTarget;
  readonly #credentials: () => RedisCredentials;

  constructor(target: RedisTarget, credentials: () => RedisCredentials) {
    this.#target = target;
    this.#credentials = credentials;
  }

  /** Writes the current user and password to the options of a connection. */
  applyTo(options: RedisOptions): void {
    const { username } = this.#target;
    const { password = this.#target.password } = this.#credentials();
    if (username !== undefined) options.username = username;
    if (password !== undefined) options.password = password;
  }

  /**
   * Sends AUTH on a connection whenever the password changes. Cloud services close a connection
   * that does not renew its access token.
   */
  maintain(connection: Redis): void {
    let timer: Timer | undefined;
    const schedule: () => void = () => {
      timer?.cancel();
      timer = systemClock.setTimer(RENEWAL_INTERVAL_MS, () => {
        this.#renew(connection);
        schedule();
      });
    };
    connection.on("ready", schedule);
    connection.on("close", () => timer?.cancel());
  }

  /** Sends AUTH once for a new password. If Redis refuses it, the previous login stays valid. */
  #renew(connection: Redis): void {
    const { options } = connection;
    const before = options.password;
    this.applyTo(options);
    const { username, password: current } = options;
    if (typeof current !== "string" || current === before) return;
    const login = typeof username === "string" ? [username, current] : [current];
    connection.call("AUTH", login).catch(() => undefined);
  }
}
