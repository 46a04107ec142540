import type { Store } from "../store/store.js";

/** Reads the deployment id, which identifies the store's data set, and remembers the last value. */
export class DeploymentId {
  readonly #store: Pick<Store, "deploymentId">;
  #lastRead = "";

  constructor(store: Pick<Store, "deploymentId">) {
    this.#store = store;
  }

  /** The most recently read id, or an empty string before the first read. */
  get lastRead(): string {
    return this.#lastRead;
  }

  /**
   * Reads the id from the store on every call, because the store's data may have been replaced
   * (F-23). Rejects if the store has never been reached.
   */
  async read(): Promise<string> {
    this.#lastRead = await this.#store.deploymentId();
    return this.#lastRead;
  }
}
