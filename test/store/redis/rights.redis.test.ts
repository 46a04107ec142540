// Checks that the store logs one line that names each permission its Redis user lacks (S-33).

import { readFileSync } from "node:fs";

import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import type { Store } from "#server/store/store.ts";
import { describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { CALLS, REVOCATIONS } from "../../kit/network/resp.ts";
import { ROOT } from "../../kit/process/child.ts";
import { ACL_RULES, startRestrictedRedis } from "../../kit/redis/acl.ts";
import { withLogin } from "../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { createStore } from "./fixtures.ts";

const COMMANDS = ACL_RULES.filter((word) => word.startsWith("+")).map((word) => word.slice(1));

const restricted = suiteDeployment().use(await startRestrictedRedis());

describe("the store's Redis user", () => {
  function storeOf(url: string, options: Partial<RedisStoreOptions>): Store {
    return createStore(url, { namespace: "trights:", reapIntervalMs: 0, ...options });
  }

  async function behindProxy(options: Partial<RedisStoreOptions>) {
    const proxy = await deployment.startProxy(restricted.server);
    const url = new URL(restricted.url);
    url.port = String(proxy.port);
    return { store: storeOf(url.href, options), proxy };
  }

  /** Starts a store, waits until `isThere` returns true for its log, and returns the log. */
  async function logUntil(
    isThere: (log: CollectedLog) => boolean | Promise<boolean>,
  ): Promise<CollectedLog> {
    const log = new CollectedLog();
    const store = storeOf(restricted.url, { log });
    try {
      await store.start();
      await store.log.pull(0, undefined, 1).catch(() => undefined);
      await eventually(async () => await isThere(log));
      return log;
    } finally {
      await store.close();
    }
  }

  function deniedIn({ entries }: CollectedLog): readonly unknown[] {
    return entries.flatMap(({ fields }) => ("denied" in fields ? [fields["denied"]] : []));
  }

  /**
   * Advances the clock until a denied command is logged. The steps are large enough to run the
   * reaper, but too small to reach the check that runs every minute.
   */
  async function untilDenied(log: CollectedLog, clock: ManualClock): Promise<void> {
    await eventually(() => {
      clock.advance(2);
      return deniedIn(log).length > 0;
    });
  }

  it.each(COMMANDS)(
    "causes one log line that names the command if it may not run %s",
    async (command) => {
      await restricted.change(`-${command}`);

      const log = await logUntil((each) => deniedIn(each).length > 0);

      await restricted.change(`+${command}`);
      const name = command.replace("|", " ").toUpperCase();
      expect(deniedIn(log)).toEqual([
        /SUBSCRIBE|PUBLISH/.test(name) ? `${name} trights:nudge` : name,
      ]);
    },
  );

  it("gets one warning if SUBSCRIBE is denied before the main connection is ready", async () => {
    await restricted.change("-subscribe");
    const log = new CollectedLog();
    const { store, proxy } = await behindProxy({ log });

    proxy.stall("server-to-client", CALLS);
    const started = store.start();
    await eventually(async () => (await restricted.clients()).join().includes("cmd=subscribe"));
    // A round trip on the revocation connection lets the denial reach the store.
    await eventually(() => store.log.pull(0, undefined, 1));
    proxy.heal();
    await started;
    await eventually(() => deniedIn(log).includes("SUBSCRIBE trights:nudge"));

    await store.close();
    await restricted.change("+subscribe");
    expect(deniedIn(log)).toEqual(["SUBSCRIBE trights:nudge"]);
  });

  it("is checked again if a connection comes up during a check", async () => {
    const clock = new ManualClock();
    const log = new CollectedLog();
    const { store, proxy } = await behindProxy({ clock, log, reapIntervalMs: 1 });
    async function reconnect() {
      proxy.resetAll(REVOCATIONS);
      await eventually(() => store.log.pull(0, undefined, 1));
    }
    await store.start();

    proxy.stall("server-to-client", CALLS);
    await reconnect();
    await restricted.change("-zscan");
    await reconnect();
    proxy.heal();
    await untilDenied(log, clock);

    await store.close();
    await restricted.change("+zscan");
    expect(deniedIn(log)).toEqual(["ZSCAN"]);
  });

  it("causes one log line that names the Pub/Sub channel if it may not use that channel", async () => {
    await restricted.change("resetchannels");

    const log = await logUntil((each) => deniedIn(each).length > 0);

    await restricted.change("&t*:nudge");
    expect(deniedIn(log)).toEqual(["PUBLISH trights:nudge, SUBSCRIBE trights:nudge"]);
  });

  it("causes one log line if it may not access the store's keys", async () => {
    await restricted.change("resetkeys", "~other:*");

    const log = await logUntil((each) => deniedIn(each).length > 0);

    await restricted.change("resetkeys", "~t*:*");
    expect(deniedIn(log)).toHaveLength(1);
  });

  it("has as many connections as docs/operations/firewall.md states", async () => {
    const page = readFileSync(`${ROOT}docs/operations/firewall.md`, "utf8");
    const [, documented] =
      /^\| the authority +\| Redis[^|]+\| (\d+) connections, /m.exec(page) ?? [];
    let clients: readonly string[] = [];

    await logUntil(async () => {
      clients = (await restricted.clients()).filter((line) => line.includes(" user=coatcheck "));
      return clients.length >= Number(documented);
    });

    expect(clients).toHaveLength(Number(documented));
  });

  it("causes another log line once the missing permission is granted", async () => {
    await restricted.change("-publish");
    const clock = new ManualClock();
    const log = new CollectedLog();
    const store = storeOf(restricted.url, { clock, log, reapIntervalMs: 1_000 });
    await store.start();
    await eventually(() => deniedIn(log).length > 0);

    await restricted.change("+publish");
    await eventually(() => {
      clock.advance(1_000);
      return log.entries.some(({ message }) => message.includes("now has every permission"));
    });

    await store.close();
    expect(deniedIn(log)).toHaveLength(1);
  });

  it("causes a log line that names a command that only one cluster node denies", async () => {
    const cluster = await deployment.startRedis({ topology: "cluster" });
    for (const { admin } of cluster.servers) {
      await admin.call("ACL", "SETUSER", "rt", "on", ">p", "~*", "&*", "+@all");
    }
    await cluster.servers[2]?.admin.call("ACL", "SETUSER", "rt", "-zscan");
    const log = new CollectedLog();
    const clock = new ManualClock();
    // The reaper repeats the check if a node was not connected yet.
    const store = storeOf(withLogin(cluster.url, "rt:p"), { clock, log, reapIntervalMs: 1 });

    await store.start();
    await untilDenied(log, clock);

    expect(deniedIn(log)).toEqual(["ZSCAN"]);
  });

  it("causes no log line about denied commands if it has every documented permission", async () => {
    const log = await logUntil(() => true);

    expect(deniedIn(log)).toEqual([]);
  });
});
