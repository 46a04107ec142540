import type { Caller } from "#server/configuration/callers/caller.ts";
import { listExpiries } from "#server/rpc/revocation/list-expiries.ts";
import type { Store } from "#server/store/store.ts";
import { ExpiryGap } from "@coatcheck/proto";

/** Follows a store's expiries through the handler of ListExpiries. */
export class ExpiryFollower {
  tenantIds: string[];
  readonly #store: Store;
  readonly #cursors: string[] = [];

  private constructor(store: Store, tenantIds: string[]) {
    this.#store = store;
    this.tenantIds = tenantIds;
  }

  /** Starts after the newest expiry. Without `tenantIds`, it follows all tenants. */
  static async start(store: Store, ...tenantIds: string[]): Promise<ExpiryFollower> {
    const follower = new ExpiryFollower(store, tenantIds);
    await follower.read();
    return follower;
  }

  /** Reads to the end, and returns the session ids and the names of the gaps in order. */
  async read(): Promise<string[]> {
    const { pages } = await listExpiries(
      { expiryTrail: this.#store.audit, deploymentId: () => this.#store.deploymentId() },
      { cursors: this.#cursors, tenantIds: this.tenantIds },
      { caller: { name: "watcher", tenants: undefined } as Caller },
    );
    const seen = pages.flatMap(({ partition, gap, expiries, endCursor }) => {
      this.#cursors[partition] = endCursor;
      const gaps = Object.entries(ExpiryGap).filter(([, value]) => value === gap && gap > 0);
      return [...gaps.map(([name]) => name), ...expiries.map(({ sessionId }) => sessionId)];
    });
    return pages.some(({ more }) => more) ? [...seen, ...(await this.read())] : seen;
  }
}
