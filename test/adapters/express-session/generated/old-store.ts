import { RedisStore } from "connect-redis";

import type { SharedContext } from "./context.ts";
import type { Program } from "./program.ts";

/** Takes a duration off a key's lifetime, because Redis does not follow the injected clock. */
const AGE = `for _, key in ipairs(KEYS) do
  redis.call("PEXPIRE", key, redis.call("PTTL", key) - tonumber(ARGV[1]))
end`;

/** connect-redis on the real Redis, changed to behave like other stores that applications use. */
export class OldStore extends RedisStore {
  /** The id of every record that was written. */
  readonly written = new Set<string>();
  readonly #redis: SharedContext["redis"];
  readonly #stalls: SharedContext["stalls"];
  readonly #variant: Program["oldStore"];

  constructor({ redis, stalls }: SharedContext, variant: Program["oldStore"]) {
    super({ client: redis, prefix: "generated:", disableTouch: variant === "disable-touch" });
    this.#redis = redis;
    this.#stalls = stalls;
    this.#variant = variant;
    if (variant === "no-touch") Object.assign(this, { touch: undefined });
  }

  override async get(...[id, done]: Parameters<RedisStore["get"]>): Promise<unknown> {
    await this.#stalls.at("old-store-call");
    const record: unknown = await super.get(id);
    await this.#stalls.at("old-store-result");
    // File-based stores report a missing record as an error.
    const isError = record === null && this.#variant === "enoent";
    done?.(isError ? Object.assign(new Error("no such file"), { code: "ENOENT" }) : null, record);
    return record;
  }

  override async set(...args: Parameters<RedisStore["set"]>): Promise<void> {
    this.written.add(args[0]);
    await super.set(...args);
  }

  /** Changes a record and keeps its expiry. */
  async replace(id: string, record: object): Promise<void> {
    await this.#redis.set(this.prefix + id, JSON.stringify(record), { expiration: "KEEPTTL" });
  }

  async age(ms: number): Promise<void> {
    const keys = [...this.written].map((id) => this.prefix + id);
    if (keys.length > 0) await this.#redis.eval(AGE, { keys, arguments: [String(ms)] });
  }

  async records(): Promise<(readonly [string, Record<string, unknown>])[]> {
    return await Promise.all(
      [...this.written].map(async (id) => [id, { ...((await this.get(id)) as object) }] as const),
    );
  }
}
