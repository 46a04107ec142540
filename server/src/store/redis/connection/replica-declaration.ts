/*
 * The Redis replicas that the authority's own configuration declares (P-122). A declaration takes
 * the place of `min-replicas-to-write` and `min-replicas-max-lag`, which managed services do not
 * let clients read.
 *
 * Every reader of `INFO replication` reports its count here, because a single undeclared replica
 * can be promoted while all the declared ones still follow the old primary.
 */

/** The declared replication of each primary. */
export interface DeclaredReplicas {
  /** The number of Redis replicas. 0 declares a single node. */
  readonly total: number;
  /** The number of Redis replicas that must prove that they follow the primary. */
  readonly required: number;
  /** The time for which a required Redis replica may stay silent, in ms. */
  readonly maxLagMs: number;
  /** The number of further Redis replicas that maintenance may attach for a while. @default 0 */
  readonly temporary?: number;
  /**
   * True if the service itself keeps every acknowledged write and stops a replaced primary. The
   * authority then neither checks its replicas nor waits for them. @default false
   */
  readonly isDurable?: boolean;
}

/** A declaration, and the evidence against it. */
export class ReplicaDeclaration {
  readonly declared: DeclaredReplicas;
  readonly #onExceeded: (() => void) | undefined;
  #seen = 0;

  /** Calls `onExceeded` when the declaration is first seen to be too low. */
  constructor(declared: DeclaredReplicas, onExceeded?: () => void) {
    this.declared = declared;
    this.#onExceeded = onExceeded;
  }

  /** The highest number of Redis replicas that any primary was seen to have. */
  get seen(): number {
    return this.#seen;
  }

  /**
   * True if a primary ever had more Redis replicas than declared. It stays true, because a replica
   * that has disappeared may have been promoted.
   */
  get isExceeded(): boolean {
    return this.#seen > this.permitted;
  }

  /** The most Redis replicas that a primary may have. */
  get permitted(): number {
    return this.declared.total + (this.declared.temporary ?? 0);
  }

  /**
   * Returns the number of Redis replicas that must prove that they follow a primary, given its
   * reply to INFO. A temporary replica is required from its first acknowledgement until it is
   * detached. Before that it is still loading the data, and cannot give a proof.
   */
  requiredFor(info: string): number {
    const { required, temporary = 0 } = this.declared;
    const synchronized = info.match(/state=online,offset=[1-9]/g)?.length ?? 0;
    return Math.min(Math.max(required, synchronized), required + temporary);
  }

  /** Records the number of Redis replicas that a primary has now. */
  record(replicas: number): void {
    const wasExceeded = this.isExceeded;
    this.#seen = Math.max(this.#seen, replicas);
    if (this.isExceeded && !wasExceeded) this.#onExceeded?.();
  }
}

/**
 * Counts the Redis replicas in a reply to INFO, including those that are still synchronizing. A
 * running `redis-cli --rdb` is listed as a replica too, but it announces no port and never comes
 * online.
 */
export function countReplicas(info: string): number {
  const listed = Number(/^connected_slaves:(\d+)/m.exec(info)?.[1] ?? 0);
  return listed - (info.match(/,port=0,state=(?!online)/g)?.length ?? 0);
}

/** Counts the Redis replicas in a reply to INFO that have finished synchronizing. */
export function countOnline(info: string): number {
  return info.match(/state=online/g)?.length ?? 0;
}
