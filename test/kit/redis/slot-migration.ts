import type { Redis } from "ioredis";

import type { RedisCluster } from "./cluster.ts";

/** The migration of a key's hash slot to another cluster node. */
export class SlotMigration {
  readonly #slot: number;
  readonly #source: Redis;
  readonly #target: Redis;
  readonly #ids: readonly [source: string, target: string];
  #isMoving = false;

  private constructor(slot: number, nodes: readonly Redis[], ids: readonly [string, string]) {
    const [source, target] = nodes;
    if (source === undefined || target === undefined) throw new Error("Cannot move: no node");
    this.#slot = slot;
    this.#source = source;
    this.#target = target;
    this.#ids = ids;
  }

  /** Prepares to migrate the slot of an existing key. */
  static async of({ servers }: RedisCluster, key: string): Promise<SlotMigration> {
    const admins = servers.map(({ admin }) => admin);
    const slot = Number(await admins[0]?.call("CLUSTER", "KEYSLOT", key));
    const hasKey = await Promise.all(
      admins.map(async (admin) => await admin.exists(key).then(Boolean, () => false)),
    );
    const sourceIndex = hasKey.indexOf(true);
    const nodes = [...admins.slice(sourceIndex), ...admins.slice(0, sourceIndex)];
    const [source = "", target = ""] = await Promise.all(
      nodes.slice(0, 2).map(async (node) => String(await node.call("CLUSTER", "MYID"))),
    );
    return new SlotMigration(slot, nodes, [source, target]);
  }

  /** Starts the migration, and moves the keys for which `isMoved` returns true. */
  async begin(isMoved: (name: string) => boolean): Promise<void> {
    const [sourceId, targetId] = this.#ids;
    this.#isMoving = true;
    await this.#target.call("CLUSTER", "SETSLOT", this.#slot, "IMPORTING", sourceId);
    await this.#source.call("CLUSTER", "SETSLOT", this.#slot, "MIGRATING", targetId);
    await this.#moveKeys(isMoved);
  }

  /** Moves the remaining keys, and assigns the slot to the target node. */
  async finish(): Promise<void> {
    if (!this.#isMoving) return;
    this.#isMoving = false;
    await this.#moveKeys(() => true);
    for (const node of [this.#target, this.#source]) {
      await node.call("CLUSTER", "SETSLOT", this.#slot, "NODE", this.#ids[1]);
    }
  }

  /** Returns the slot's keys on the target node. */
  async targetKeys(): Promise<readonly string[]> {
    return (await keysIn(this.#target, this.#slot)).sort();
  }

  async #moveKeys(isMoved: (name: string) => boolean): Promise<void> {
    const { host = "127.0.0.1", port = 0 } = this.#target.options;
    for (const name of (await keysIn(this.#source, this.#slot)).filter(isMoved)) {
      await this.#source.call("MIGRATE", host, port, name, 0, 5_000);
    }
  }
}

async function keysIn(node: Redis, slot: number): Promise<string[]> {
  const names = await node.call("CLUSTER", "GETKEYSINSLOT", slot, 10_000);
  return Array.isArray(names) ? names.map(String) : [];
}
