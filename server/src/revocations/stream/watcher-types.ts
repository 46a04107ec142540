import type { Revision } from "../../session/revision.ts";
import type { TenantFilter } from "../log/tenant-filter.ts";

/**
 * The state of a watcher, as operators see it.
 *
 * - `catching-up`: some events are no longer in the ring buffer and are being read from the store.
 * - `live`: the client has been sent all of its events, or is about to be.
 * - `lagging`: a message has been waiting for the transport since `sinceMs`. The stream is closed
 *   if that lasts for L.
 * - `closed`: the stream has ended because of `cause`.
 */
export type WatcherState =
  | { readonly state: "catching-up" }
  | { readonly state: "live" }
  | { readonly state: "lagging"; readonly sinceMs: number }
  | { readonly state: "closed"; readonly cause: CloseCause };

/**
 * Why a watcher was closed.
 *
 * - `ended`: the client cancelled the stream or the connection broke.
 * - `drained`: the authority instance is shutting down, or the stream reached its maximum age.
 * - `too-slow`: the client did not read for L.
 * - `behind`: this authority instance was behind the client's position for L.
 */
export type CloseCause = "ended" | "drained" | "too-slow" | "behind";

/** The names that identify an SDK client to operators. */
export interface WatcherIdentity {
  /** The authenticated caller. The other fields are self-reported by the client. */
  readonly caller: string;
  readonly clientName: string;
  readonly instanceId: string;
  readonly sdkVersion: string;
}

/** Returns a key that identifies an SDK client. Clients of different callers never share one. */
export function clientKey(identity: WatcherIdentity): string {
  const { caller, clientName, instanceId, sdkVersion } = identity;
  return JSON.stringify([caller, clientName, instanceId, sdkVersion]);
}

/** The request of one watcher. The position has been validated. */
export interface WatchStart {
  readonly identity: WatcherIdentity;
  readonly filter: TenantFilter;
  readonly position: ReadonlyMap<number, Revision>;
  readonly deploymentId: string;
  /** True if the client needs Progress messages only to keep the stream open (P-98). */
  readonly hasSparseProgress?: boolean;
}

/** The output side of one client's watch stream. */
export interface WatchSink {
  /**
   * True if the stream's connection has reached its maximum age. It accepts no new streams and will
   * close this one soon.
   */
  readonly isRetiring: boolean;
  /**
   * Writes one message. Resolves with true once the transport has accepted it, which depends on how
   * fast the client reads, or with false if the stream has ended or was released. It never rejects.
   * Do not write again before the previous write has resolved.
   */
  write(message: Uint8Array): Promise<boolean>;
  /** Resolves the pending write and all later writes with false. */
  release(): void;
}
