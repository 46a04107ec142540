// Finds the Redis that the tests of a run share. The sources, in order:
//
//   1. COATCHECK_TEST_REDIS_URL: if it is set, it must work
//   2. COATCHECK_TEST_REDIS_SERVER: the same for a program, started on a free port
//   3. a container, if an engine is running on this machine and Compose's Redis image starts
//   4. the redis-server on the PATH, which scripts/launch.mjs provides, started on a free port

import { fork } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { Redis } from "ioredis";
import { parseDocument } from "yaml";

import { ROOT } from "../process/child.ts";
import type { KeeperReport } from "./container-keeper.ts";
import {
  configuredProgram,
  productOfInfo,
  productOfProgram,
  REDIS_PROGRAM,
  type RedisProduct,
} from "./program.ts";
import { startRedis } from "./start-redis.ts";

/** A running Redis, and the function that releases it. */
interface AcquiredRedis {
  readonly url: string;
  readonly product: RedisProduct;
  /** A description of the source, for the log. */
  readonly source: string;
  release(): Promise<void>;
}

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
  const compose = parseDocument(readFileSync(`${ROOT}docker-compose.yml`, "utf8"));
  const image = String(compose.getIn(["services", "redis", "image"]));
  const keeper = fork(`${ROOT}test/kit/redis/container-keeper.ts`, [image], {
    cwd: ROOT,
    execArgv: [],
    stdio: ["ignore", "ignore", "inherit", "ipc"],
    // The keeper must outlive a signal to this process group.
    detached: true,
  });
  const exited = once(keeper, "exit");
  async function release(): Promise<void> {
    if (keeper.connected) keeper.disconnect();
    await exited;
  }
  try {
    const report = await Promise.race([
      once(keeper, "message").then(([message]) => message as KeeperReport),
      exited.then(() => undefined),
      failAfter(CONTAINER_TIMEOUT_MS),
    ]);
    if (report === undefined) return undefined;
    if ("failure" in report) throw new Error(report.failure);
    const product = await productAt(report.url);
    if (product === undefined) throw new Error(`nothing answers at ${report.url}`);
    return { url: report.url, product, source: `container of ${image}`, release };
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    process.stdout.write(`Redis: no container of ${image} (${reason.split("\n", 1).join("")})\n`);
    await release();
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
