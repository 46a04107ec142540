// Redis only: the password comes from a file, and is rotated under load (S-49).

import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { systemClock } from "#server/base/clock.ts";
import { silentLog } from "#server/base/log.ts";
import { redisCredentials } from "#server/configuration/redis-credentials.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import type { Store } from "#server/store/store.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { createStore } from "./fixtures.ts";

describe("a password in a file", () => {
  let folder = "";
  let server: RedisServer;
  let store: Store;

  beforeEach(() => {
    folder = deployment.folder();
  });

  /** Starts a Redis with the user `rt`, and a store that reads that user's password from a file. */
  async function start(
    kind: "redis" | "redis+cluster",
    [password, text] = ["first", "first\n"],
  ): Promise<void> {
    const topology = kind === "redis" ? "single" : "cluster";
    [server] = (await deployment.startRedis({ topology, primaries: 1 })).servers;
    await allow(`>${password}`);
    write(text);
    const passwordPath = join(folder, "password");
    store = createStore(`${kind}://rt:@127.0.0.1:${server.port}`, {
      credentials: redisCredentials({ passwordPath, caPath: undefined }, silentLog),
    });
    await store.start();
  }

  async function allow(...passwords: readonly string[]): Promise<void> {
    await server.admin.call("ACL", "SETUSER", "rt", "on", "~*", "&*", "+@all", ...passwords);
  }

  function write(text: string): void {
    writeFileSync(join(folder, "password"), text);
  }

  /** Reads every partition, and so every node. Rejects if Redis does not respond. */
  async function readAll(): Promise<true> {
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      await store.log.pull(partition, undefined, 1);
    }
    return true;
  }

  /** Calls continuously. `stopAfter` waits for some more calls, and rejects if any call failed. */
  function startLoad(): { stopAfter: (calls: number) => Promise<void> } {
    let left = Infinity;
    const run = (async () => {
      for (; left > 0; left -= 1) await readAll();
    })();
    return {
      stopAfter: async (calls) => {
        left = calls;
        await run;
      },
    };
  }

  it.each(["redis", "redis+cluster"] as const)(
    "is rotated under load without an error, and used from the next connection on (%s)",
    async (kind) => {
      await start(kind);
      await eventually(readAll);
      const load = startLoad();

      await allow(">second");
      write("second\n");
      await allow("<first");
      await load.stopAfter(10);
      await server.admin.call("CLIENT", "KILL", "USER", "rt");

      await eventually(readAll);
      expect(await server.admin.call("CLIENT", "LIST")).toMatch(/user=rt/);
    },
  );

  it.each([
    ["redis", "first", "\ufefffirst\r\n"],
    ["redis", "first", "first \n\n"],
    ["redis+cluster", "first", " first\n"],
  ] as const)(
    "logs in to %s with the password %j from the file %j",
    async (kind, password, text) => {
      await start(kind, [password, text]);
      const files = { passwordPath: join(folder, "password"), caPath: undefined };

      await eventually(readAll);
      const findings = await inspectRedis({
        url: `${kind}://rt:@127.0.0.1:${server.port}`,
        namespace: "cc:",
        clock: systemClock,
        credentials: redisCredentials(files, silentLog),
      });
      expect(findings).not.toEqual([]);
    },
  );

  it("keeps its last value while the file is unreadable", async () => {
    await start("redis");
    await eventually(readAll);

    write("");
    await server.admin.call("CLIENT", "KILL", "USER", "rt");

    await eventually(readAll);
  });

  it("is reread until it is accepted, if the file was updated too late", async () => {
    await start("redis");
    await eventually(readAll);

    await allow("resetpass", ">second");
    await server.admin.call("CLIENT", "KILL", "USER", "rt");
    await expect(readAll()).rejects.toThrow();
    write("second");

    await eventually(readAll);
  });
});
