import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import type { SessionClient } from "@coatcheck/client";

import { accepts, openSdk } from "../../load/sdk.ts";
import { timeEach } from "../../runner/concurrency.ts";
import type { Figure, Scenario } from "../../runner/scenario.ts";
import { seedSessions } from "../../runner/seed.ts";
import { deploymentOf, startAuthority, startRedis } from "../../runner/servers.ts";
import { cost, count } from "../../runner/statistics.ts";

const ROUND_TRIPS_MS = [0, 150, 300];
const CHECK_INTERVAL_MS = 20;

export const scenario: Scenario = {
  title: "Services in other regions",
  question: "What does a long round trip to the authority do to misses, logins and leases?",
  tables: [
    {
      heading: "Round trip",
      rows: Object.fromEntries(ROUND_TRIPS_MS.map((ms) => [`${ms} ms`, `${ms} ms`])),
      columns: {
        "Cache miss": "*: miss",
        Login: "*: login",
        "Until a revocation arrives": "*: revocation",
        "Failed Syncs": "*: failed Syncs",
        "Checks that found the client not fresh": "*: not fresh",
      },
    },
  ],
  async run(bench) {
    const [calls, idleMs] = bench.quick ? [2, 100] : [20, 30_000];
    const authority = await startAuthority(bench, await startRedis(bench));
    const home = await openSdk(authority.address);
    bench.defer(() => home.close());
    const figures: Figure[] = [];
    const remotes: { name: string; sdk: SessionClient; notFresh: number }[] = [];
    for (const roundTripMs of ROUND_TRIPS_MS) {
      const name = `${roundTripMs} ms`;
      bench.progress(name);
      const proxy = await deploymentOf(bench).startProxy(authority);
      proxy.delay(roundTripMs / 2);
      const sdk = await openSdk(proxy.address);
      bench.defer(() => sdk.close());
      remotes.push({ name, sdk, notFresh: 0 });
      const sessions = await seedSessions(authority.address, calls);
      const misses = await timeEach(calls, async (index) => {
        const session = sessions[index];
        assert(session && accepts(await sdk.validate(session.token), session));
      });
      const logins = await timeEach(calls, () =>
        sdk.create({ subject: `user-${performance.now()}` }),
      );
      const revocations = await timeEach(calls, async (index) => {
        const token = sessions[index]?.token ?? "";
        const revoked = home.revoke({ token });
        while (sdk.peek(token)?.kind === "valid") await sleep(1);
        await revoked;
      });
      figures.push(
        cost(`${name}: miss`, "ms", misses),
        cost(`${name}: login`, "ms", logins),
        cost(`${name}: revocation`, "ms", revocations),
      );
    }
    for (let waitedMs = 0; waitedMs < idleMs; waitedMs += CHECK_INTERVAL_MS) {
      await sleep(CHECK_INTERVAL_MS);
      for (const remote of remotes) if (remote.sdk.status().state !== "fresh") remote.notFresh += 1;
    }
    for (const { name, sdk, notFresh } of remotes) {
      figures.push(
        count(`${name}: failed Syncs`, sdk.status().counters.syncFailures),
        count(`${name}: not fresh`, notFresh),
      );
    }
    return {
      figures,
      notes: [
        `A TCP proxy on loopback delays each direction by half of the round trip. It loses no packets, and there is no TLS. Each time is the median of ${calls} calls in sequence on an open connection. A client beside the authority revokes the sessions. The state of each remote client is then checked every ${CHECK_INTERVAL_MS} ms for ${idleMs / 1000} s, with the default L of 3 s.`,
      ],
    };
  },
};
