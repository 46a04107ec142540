// Finds the Redis that the tests of a run share. The sources, in order:
//
//   1. COATCHECK_TEST_REDIS_URL: if it is set, it must work
//   2. COATCHECK_TEST_REDIS_SERVER: the same for a program, started on a free port
//   3. a container, if an engine is running and the image starts
//   4. the redis-server on the PATH, which scripts/launch.mjs provides, started on a free port

import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";

import { Redis } from "ioredis";

import { onExit } from "../process/on-exit.js";
import {
  configuredProgram,
  productOfInfo,
  productOfProgram,
  REDIS_PROGRAM,
  type RedisProduct,
} from "./program.js";
import { startRedis } from "./start-redis.js";

/** A running Redis, and the function that releases it. */
interface AcquiredRedis {
  readonly url: string;
  readonly product: RedisProduct;
  /** A description of the source, for the log. */
  readonly source: string;
  release(): Promise<void>;
}

const IMAGE = "redis:7.4.6-alpine3.21";
/** The time limit for pulling and starting the image, because a registry may hang. */
const CONTAINER_TIMEOUT_MS = 90_000;
/** The first version that supports `#!lua` flags. */
const REDIS_MAJOR_MIN = 7;

/** Finds a Redis and prints its source. Throws `TestRedisMissing` if there is none. */
export async function acquireRedis(): Promise<AcquiredRedis> {
  const redis =
    (await fromUrl()) ??
    (await fromProgram()) ??
    (await fromContainer()) ??
    (await fromLocalServer());
  if (redis === undefined) {
    throw new TestRedisMissing(
      "The tests need a real Redis 7 or later: install redis-server, start Docker, or set COATCHECK_TEST_REDIS_URL or COATCHECK_TEST_REDIS_SERVER",
    );
  }
  const { name, version } = redis.product;
  process.stdout.write(`Redis: ${name} ${version}, ${redis.source}\n`);
  return redis;
}

/** No usable Redis was found. The message tells the user how to provide one. */
export class TestRedisMissing extends Error {
  override readonly name = "TestRedisMissing";
}

async function fromUrl(): Promise<AcquiredRedis | undefined> {
  const url = process.env["COATCHECK_TEST_REDIS_URL"];
  if (url === undefined || url === "") return undefined;
  const product = requireSupported("COATCHECK_TEST_REDIS_URL", await productAt(url));
  return { url, product, source: "COATCHECK_TEST_REDIS_URL", release: () => Promise.resolve() };
}

async function fromProgram(): Promise<AcquiredRedis | undefined> {
  const program = configuredProgram();
  if (program === undefined) return undefined;
  return await startLocal(
    requireSupported("COATCHECK_TEST_REDIS_SERVER", productOfProgram(program)),
  );
}

/** Fails the run unless the server that the variable selects is usable. */
function requireSupported(variable: string, product: RedisProduct | undefined): RedisProduct {
  if (product !== undefined && product.major >= REDIS_MAJOR_MIN) return product;
  const found = product === undefined ? "no server" : `${product.name} ${product.version}`;
  throw new TestRedisMissing(
    `Cannot use ${variable}: ${found} is there, and the tests need Redis ${REDIS_MAJOR_MIN} or later, or Valkey`,
  );
}

async function fromContainer(): Promise<AcquiredRedis | undefined> {
  // The Testcontainers reaper is a separate image that may be unavailable. `release` stops the
  // container.
  process.env["TESTCONTAINERS_RYUK_DISABLED"] = "true";
  const { getContainerRuntimeClient } = await import("testcontainers");
  try {
    await getContainerRuntimeClient();
  } catch {
    return undefined;
  }
  const { RedisContainer } = await import("@testcontainers/redis");
  const pendingContainer = new RedisContainer(IMAGE).withStartupTimeout(30_000).start();
  try {
    const container = await Promise.race([pendingContainer, failAfter(CONTAINER_TIMEOUT_MS)]);
    const url = container.getConnectionUrl();
    const product = await productAt(url);
    if (product === undefined) throw new Error(`nothing answers at ${url}`);
    // The container stops with its Redis. An exit leaves no time for an asynchronous call.
    const forget = onExit(() => spawnSync("redis-cli", ["-u", url, "shutdown", "nosave"]));
    return {
      url,
      product,
      source: `container of ${IMAGE}`,
      release: async () => {
        forget();
        await container.stop();
      },
    };
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    process.stdout.write(`Redis: no container of ${IMAGE} (${reason.split("\n", 1).join("")})\n`);
    // Stop the container if it starts after the timeout.
    pendingContainer.then(
      async (late) => await late.stop(),
      () => undefined,
    );
    return undefined;
  }
}

async function failAfter(ms: number): Promise<never> {
  await sleep(ms, undefined, { ref: false });
  throw new Error(`not started within ${ms} ms`);
}

async function fromLocalServer(): Promise<AcquiredRedis | undefined> {
  const product = productOfProgram(REDIS_PROGRAM);
  if (product === undefined || product.major < REDIS_MAJOR_MIN) return undefined;
  return await startLocal(product);
}

async function startLocal(product: RedisProduct): Promise<AcquiredRedis> {
  const server = await startRedis();
  return {
    url: server.url,
    product,
    source: `${REDIS_PROGRAM} on port ${server.port}`,
    release: async () => {
      await server.close();
    },
  };
}

async function productAt(url: string): Promise<RedisProduct | undefined> {
  const redis = new Redis(url, {
    lazyConnect: true,
    connectTimeout: 5_000,
    commandTimeout: 5_000,
    retryStrategy: () => null,
  });
  // A connection error also rejects the command, which is handled below.
  redis.on("error", () => undefined);
  try {
    return productOfInfo(await redis.info("server"));
  } catch {
    return undefined;
  } finally {
    redis.disconnect();
  }
}
