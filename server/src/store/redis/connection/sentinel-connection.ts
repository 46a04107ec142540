import { Redis } from "ioredis";

import { systemClock } from "../../../base/clock.ts";
import { connectorTo } from "./connector.ts";
import { failureReason, isTlsFailure } from "./failure-reason.ts";
import type { ReportedPrimary } from "./primary-choice.ts";
import { replyCode } from "./redis-error.ts";
import type { Address } from "./redis-url.ts";
import { CONNECT_TIMEOUT_MS, type OpenSocket } from "./socket.ts";

/** The time that a Sentinel may take to reply, in ms. */
const SENTINEL_TIMEOUT_MS = CONNECT_TIMEOUT_MS;

/** The pause after a Sentinel has failed to name the primary, in ms. */
const RETRY_MS = 1_000;

/** The interval at which a Sentinel is asked for the others, in ms. */
const PEERS_INTERVAL_MS = 2_000;

/** A Sentinel, as another one reports it. */
export interface Peer {
  readonly id: string;
  readonly address: Address;
}

/** An outcome of asking the Sentinels. `failureReason` reads its code for the log. */
export class SentinelError extends Error {
  override readonly name = "SentinelError";
  readonly code: string;

  constructor(code: string) {
    super(`Cannot use the Redis primary: ${code}`);
    this.code = code;
  }
}

/** The settings that all Sentinels of a target share. */
export interface SentinelOptions {
  /** The name of the primary. */
  readonly name: string;
  readonly tls: boolean;
  readonly open: OpenSocket;
  /** Returns the arguments of each AUTH to try, in order. */
  readonly logins: () => readonly (readonly string[])[];
}

/** A connection to one Sentinel. It connects, and reconnects, when a request needs it. */
export class SentinelConnection {
  readonly address: Address;
  /** The primary in the latest reply. Undefined before the first reply, and after a failure. */
  reportedPrimary: ReportedPrimary | undefined;
  /** The reason code if the latest poll failed. */
  failure: string | undefined;
  /** The other Sentinels that this one considers alive. Undefined if it does not say. */
  peers: readonly Peer[] | undefined;
  /** The nodes that this Sentinel remembers, even dead ones. Undefined if it does not say. */
  known: { readonly replicas: number; readonly sentinels: number } | undefined;
  readonly #options: SentinelOptions;
  readonly #client: Redis;
  #socketError: unknown;
  #dueAtMs = -Infinity;
  #peersDueAtMs = -Infinity;
  #mayReadEpoch = true;

  constructor(address: Address, options: SentinelOptions) {
    this.address = address;
    this.#options = options;
    this.#client = new Redis({
      ...address,
      ...(options.tls && { tls: {} }),
      Connector: connectorTo({ open: options.open }),
      // These options leave the driver's handshake empty, so that `#request` decides about the login.
      protocol: 2,
      disableClientInfo: true,
      enableReadyCheck: false,
      lazyConnect: true,
      enableOfflineQueue: false,
      retryStrategy: null,
      connectTimeout: CONNECT_TIMEOUT_MS,
      socketTimeout: SENTINEL_TIMEOUT_MS,
      disconnectTimeout: 0,
    });
    this.#client.on("error", (error: unknown) => {
      this.#socketError = error;
    });
  }

  /** Updates `reportedPrimary` and `failure`, unless a poll is in progress or has just failed. */
  async poll(): Promise<void> {
    if (systemClock.monotonicMs() < this.#dueAtMs) return;
    this.#dueAtMs = Infinity;
    try {
      this.reportedPrimary = await this.#request(() => this.#readPrimary());
      this.failure = this.reportedPrimary === undefined ? "NO_PRIMARY" : undefined;
    } catch (error) {
      this.reportedPrimary = undefined;
      this.failure = reasonOf(this.#socketError ?? error);
    }
    this.#dueAtMs = this.failure === undefined ? -Infinity : systemClock.monotonicMs() + RETRY_MS;
  }

  /** Returns the reply of a subcommand about the primary, or undefined if it fails. */
  async read(subcommand: string): Promise<readonly unknown[] | undefined> {
    const reply = await this.#request(() => this.#call(subcommand)).catch(() => undefined);
    return Array.isArray(reply) ? (reply as readonly unknown[]) : undefined;
  }

  /** Updates `peers` if that is due. A denied request is repeated only after a reconnect. */
  async pollPeers(): Promise<void> {
    if (this.#client.status !== "ready" || systemClock.monotonicMs() < this.#peersDueAtMs) return;
    this.#peersDueAtMs = Infinity;
    const reply = await this.#request(() => this.#call("sentinels")).catch(reasonOf);
    this.peers = Array.isArray(reply) ? reply.filter(Array.isArray).flatMap(livePeer) : undefined;
    if (reply === "SENTINEL_NOPERM" || reply === "SENTINEL_WRONGPASS") return;
    this.#peersDueAtMs = systemClock.monotonicMs() + PEERS_INTERVAL_MS;
  }

  /** Disconnects. */
  close(): void {
    this.#client.disconnect();
  }

  /**
   * Reads the address and, if permitted, its epoch. SENTINEL MASTER alone is not enough, because it
   * pairs the new epoch with the old address until a failover has ended. The epoch is read first,
   * so that it is never newer than the address.
   */
  async #readPrimary(): Promise<ReportedPrimary | undefined> {
    const [fields, reply] = await Promise.all([
      this.#mayReadEpoch ? this.#call("master").catch(() => undefined) : undefined,
      this.#call("get-master-addr-by-name"),
    ]);
    if (!Array.isArray(reply)) return undefined;
    // The Sentinel logs every denial, so do not repeat one with each poll.
    this.#mayReadEpoch = Array.isArray(fields);
    this.known = Array.isArray(fields) ? knownNodes(fields) : undefined;
    return {
      address: { host: String(reply[0]), port: Number(reply[1]) },
      epoch: Array.isArray(fields) ? Number(fieldOf(fields, "config-epoch")) : NaN,
    };
  }

  async #call(subcommand: string): Promise<unknown> {
    return await this.#client.call("sentinel", [subcommand, this.#options.name]);
  }

  /** Logs in only if the Sentinel asks for it, so a Sentinel without a password receives none. */
  async #request<Reply>(request: () => Promise<Reply>): Promise<Reply> {
    this.#socketError = undefined;
    if (this.#client.status !== "ready") {
      this.#mayReadEpoch = true;
      this.#peersDueAtMs = -Infinity;
      this.peers = undefined;
      await this.#client.connect();
    }
    try {
      return await request();
    } catch (error) {
      if (!["NOAUTH", "NOPERM"].includes(failureReason(error))) throw error;
      await this.#logIn(error);
      return await request();
    }
  }

  async #logIn(challenge: unknown): Promise<void> {
    let refusal = challenge;
    for (const login of this.#options.logins()) {
      try {
        await this.#client.call("auth", [...login]);
        return;
      } catch (error) {
        refusal = error;
      }
    }
    throw refusal;
  }
}

function knownNodes(fields: readonly unknown[]): SentinelConnection["known"] {
  const replicas = Number(fieldOf(fields, "num-slaves"));
  const sentinels = 1 + Number(fieldOf(fields, "num-other-sentinels"));
  // A service that only imitates a Sentinel may omit the fields.
  return Number.isNaN(replicas + sentinels) ? undefined : { replicas, sentinels };
}

function livePeer(fields: readonly unknown[]): Peer | [] {
  const address = { host: fieldOf(fields, "ip"), port: Number(fieldOf(fields, "port")) };
  // Not "disconnected", which a Sentinel also reports for a peer that it has only just found. The
  // port is 0 if another Sentinel has taken over the address.
  const isAlive = !fieldOf(fields, "flags").includes("s_down") && address.port > 0;
  return isAlive ? { id: fieldOf(fields, "runid"), address } : [];
}

/** Reads a field of a reply that alternates names and values. */
export function fieldOf(fields: readonly unknown[], name: string): string {
  return String(fields[fields.indexOf(name) + 1]);
}

function reasonOf(error: unknown): string {
  const reason = failureReason(error);
  if (["MAXCLIENTS", "NOAUTH", "NOPERM", "WRONGPASS"].includes(reason)) return `SENTINEL_${reason}`;
  if (isTlsFailure(reason)) return "SENTINEL_TLS";
  if (String(error).includes("ERR unknown command")) return "NOT_SENTINEL";
  if (replyCode(error) !== undefined) return "REFUSED_BY_SENTINEL";
  return ["PROTOCOL", "RESET_BEFORE_REPLY"].includes(reason) ? reason : "NO_SENTINEL";
}
