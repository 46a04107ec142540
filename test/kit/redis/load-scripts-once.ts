import { Redis } from "ioredis";
import { afterAll, beforeAll, inject } from "vitest";

type Script = (this: Redis, ...args: unknown[]) => Promise<unknown>;

/**
 * Makes the stores of this file send each script to the shared Redis once, and not on every
 * connection. If another file flushes them, ioredis sends each one with its call.
 */
export function loadScriptsOnce(): void {
  const port = Number(new URL(inject("redisUrl")).port);
  const original = Reflect.get(Redis.prototype, "script") as Script;
  const digests = new Map<unknown, unknown>();
  const script: Script = async function script(...args) {
    const [subcommand, source] = args;
    if (subcommand !== "LOAD" || this.options.port !== port)
      return await original.apply(this, args);
    if (!digests.has(source)) digests.set(source, await original.apply(this, args));
    return digests.get(source);
  };
  beforeAll(() => {
    Reflect.set(Redis.prototype, "script", script);
  });
  afterAll(() => {
    // The original is inherited.
    Reflect.deleteProperty(Redis.prototype, "script");
  });
}
