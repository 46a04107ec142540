import assert from "node:assert/strict";

import { SessionAuthorityError, type SessionClient } from "@coatcheck/client";
import { ListAuditEventsRequest, ReapSessionsRequest } from "@coatcheck/proto";
import type { Redis } from "ioredis";

import { invoke } from "../../../test/kit/clients/session-api.ts";
import { bytesOfKeys, usedBytes } from "../../../test/kit/redis/memory.ts";
import { CompressedTime, COMPRESSION_NOTE } from "../../load/compressed-time.ts";
import { MAX_STALENESS_ENV, openSdk } from "../../load/sdk.ts";
import { attributesOf, DEVICE } from "../../load/store.ts";
import { runConcurrently } from "../../runner/concurrency.ts";
import { formatNumber } from "../../runner/report/format.ts";
import type { Bench, Figure, Findings, Scenario } from "../../runner/scenario.ts";
import { TENANT } from "../../runner/seed.ts";
import { startAuthority, startRedis } from "../../runner/servers.ts";
import { cost, count } from "../../runner/statistics.ts";

const SESSION = { clientId: "web", device: DEVICE, attributes: attributesOf(200) };
const HOUR_MS = 3_600_000;
const USERS = 300;

const FIGURES = ["Logins", "Refused logins", "Live sessions at the end", "Highest memory use"];
const HISTORY = ["Security history at the end", "Revocation log at the end"];

export const scenario: Scenario = {
  title: "A small Redis",
  question: "Do history and crawlers stop logins if Redis is small and no setting is changed?",
  parts: ["sessions", "crawlers"],
  tables: [
    {
      heading: "Run",
      rows: { sessions: "256 MB, 100,000 sessions", crawlers: "30 MB, updates and crawlers" },
      columns: Object.fromEntries([...FIGURES, ...HISTORY].map((name) => [name, `${name}: *`])),
    },
  ],
  async run(bench) {
    const results: Findings[] = [];
    for (const part of bench.parts) {
      results.push(await (part === "sessions" ? holdSessions(bench) : surviveCrawlers(bench)));
    }
    return {
      figures: results.flatMap(({ figures }) => figures),
      notes: [...results.flatMap(({ notes = [] }) => notes), COMPRESSION_NOTE],
      violations: results.flatMap(({ violations = [] }) => violations),
    };
  },
};

/** Fills Redis with history, and then runs the capacity page's traffic for two hours. */
async function holdSessions(bench: Bench): Promise<Findings> {
  // Redis's own memory does not shrink with the number of sessions.
  const [limitBytes, sessions] = bench.quick ? [10e6, 1_000] : [256e6, 100_000];
  const site = await startSite(bench, limitBytes);
  const { sdk, logIn } = site;
  const perMinute = Math.ceil(sessions / 60);
  let entries = 0;
  bench.progress("filling the trails");
  while (!(await site.hasEvicted())) {
    await times(perMinute, async (index) => {
      const created = await logIn(`early-${entries + index}`, 60_000);
      for (const cart of created ? "ab" : "")
        await writeCart(sdk, created?.session.sessionId, cart);
    });
    entries += 4 * perMinute;
    await site.passMinute();
  }
  const tokens: (string | undefined)[][] = [];
  for (let minute = 0; minute < 120; minute += 1) {
    if (minute % 20 === 0) bench.progress(`minute ${minute} of 120`);
    await site.passMinute();
    const leaving = tokens[minute - 59]?.filter((_, index) => index % 4 === 0) ?? [];
    await times(leaving.length, (index) => sdk.revoke({ token: leaving[index] ?? "" }));
    for (const active of [tokens[minute - 20], tokens[minute - 40]]) await site.touch(active ?? []);
    const created = (tokens[minute] = [] as (string | undefined)[]);
    await times(perMinute, async (index) => {
      created.push((await logIn(`user-${minute}-${index}`, HOUR_MS + 60_000))?.token.reveal());
    });
  }
  return await site.conclude("sessions", [
    `**256 MB.** \`maxmemory\` is ${formatNumber(limitBytes)} bytes. Short sessions, each with two updates, first write ${formatNumber(entries)} audit entries, until Redis evicts history. Then ${formatNumber(perMinute)} users log in per minute for two hours, with a device and 200 bytes of attributes. Each session lasts an hour, and a quarter end with a logout. It is touched twice instead of twelve times, which makes no difference to its size.`,
  ]);
}

/** Users log in and out, and then their entries must outlast a million routine calls. */
async function surviveCrawlers(bench: Bench): Promise<Findings> {
  const site = await startSite(bench, 30e6);
  const { sdk, logIn } = site;
  await times(USERS, async (index) => {
    await sdk.revoke({ token: (await logIn(`user-${index}`))?.token ?? "" });
  });
  const minutes = bench.quick ? 5 : 834;
  const shoppers: (string | undefined)[] = [];
  let refusedVisits = 0;
  for (let minute = 0; minute < minutes; minute += 1) {
    if (minute % 60 === 0) bench.progress(`minute ${minute} of ${minutes}`);
    // One login a minute, whose user then shops for twenty minutes.
    shoppers[minute % 20] = (await logIn(`shopper-${minute}`))?.session.sessionId;
    await times(1_200, async (index) => {
      if (index % 2 === 0)
        await writeCart(sdk, shoppers[(index / 2) % shoppers.length], `${minute} ${index}`);
      else if ((await sdk.create({ device: DEVICE }).catch(ifFull)) === undefined)
        refusedVisits += 1;
    });
    await site.passMinute();
  }
  const kept = await site.countEntries("user-");
  const {
    figures,
    notes,
    violations = [],
  } = await site.conclude("crawlers", [
    `**30 MB.** ${USERS} users log in and out. Then ${formatNumber(minutes * 1_200)} calls follow at 20 a second: half are updates with \`invalidateCaches\`, and half create anonymous sessions, which last 30 minutes. One further user logs in each minute. ${formatNumber(refusedVisits)} anonymous sessions were refused, and ${kept} of the first users' ${2 * USERS} audit entries remained.`,
  ]);
  const lost = kept === 2 * USERS ? [] : [`${2 * USERS - kept} of the users' entries were evicted`];
  return { figures, notes: notes ?? [], violations: [...violations, ...lost] };
}

async function startSite(bench: Bench, limitBytes: number) {
  // The settings of `coatcheck init` that affect memory.
  const config = { maxmemory: String(limitBytes), "hash-max-listpack-value": "2048" };
  const redis = await startRedis(bench, config);
  const { admin } = redis;
  const { address, api } = await startAuthority(bench, redis, { env: MAX_STALENESS_ENV });
  const sdk = await openSdk(address);
  bench.defer(() => sdk.close());
  const time = new CompressedTime(admin);
  const seen = { logins: 0, refused: 0, peakBytes: 0 };

  async function logIn(subject: string, absoluteTimeoutMs?: number) {
    const options = {
      ...SESSION,
      subject,
      ...(absoluteTimeoutMs !== undefined && { absoluteTimeoutMs }),
    };
    const created = await sdk.create(options).catch(ifFull);
    seen.logins += 1;
    if (created === undefined) seen.refused += 1;
    return created;
  }
  async function passMinute(): Promise<void> {
    seen.peakBytes = Math.max(seen.peakBytes, await usedBytes(admin));
    const reap = api.admin.reapSessions.bind(api.admin);
    await time.passMinute(() => invoke(reap, ReapSessionsRequest.create()));
  }
  async function touch(tokens: readonly (string | undefined)[]): Promise<void> {
    await times(Math.ceil(tokens.length / 100), async (page) => {
      const some = tokens.slice(100 * page, 100 * page + 100).flatMap((token) => token ?? []);
      const { items } = await api.batch(some.map((token) => ({ token, tenantId: TENANT })));
      assert(
        items.every(
          ({ result }) => result?.$case === "response" && result.value.session !== undefined,
        ),
        "A live session is invalid",
      );
    });
  }
  async function countEntries(subjectPrefix: string): Promise<number> {
    const list = api.admin.listAuditEvents.bind(api.admin);
    let [found, pageToken] = [0, ""];
    do {
      const request = ListAuditEventsRequest.create({ excludeRoutine: true, pageToken });
      const { events, nextPageToken } = await invoke(list, request);
      found += events.filter(({ subject }) => subject.startsWith(subjectPrefix)).length;
      pageToken = nextPageToken;
    } while (pageToken !== "");
    return found;
  }
  async function conclude(part: string, notes: readonly string[]): Promise<Findings> {
    function share(name: string, bytes: number): Figure {
      return cost(`${name}: ${part}`, "%", [(100 * bytes) / limitBytes]);
    }
    const figures = [
      count(`Logins: ${part}`, seen.logins, "higher"),
      count(`Refused logins: ${part}`, seen.refused),
      count(`Live sessions at the end: ${part}`, await sumOfHeads(admin, "live"), "higher"),
      share("Highest memory use", seen.peakBytes),
      share(
        "Security history at the end",
        await bytesOfKeys(admin, "*}:a:audit*", "*}:a:expired*"),
      ),
      share("Revocation log at the end", await bytesOfKeys(admin, "*}:log")),
    ];
    const violations = seen.refused === 0 ? [] : [`${seen.refused} logins were refused in ${part}`];
    return { figures, notes, violations };
  }
  async function hasEvicted(): Promise<boolean> {
    return (await sumOfHeads(admin, "displaced:routine")) > 0;
  }
  return { sdk, logIn, passMinute, touch, countEntries, conclude, hasEvicted };
}

async function sumOfHeads(admin: Redis, field: string): Promise<number> {
  const values = await Promise.all(
    (await admin.keys("*}:head")).map((key) => admin.hget(key, field)),
  );
  return values.reduce((sum, value) => sum + Number(value), 0);
}

async function writeCart(
  sdk: SessionClient,
  sessionId: string | undefined,
  cart: string,
): Promise<void> {
  if (sessionId !== undefined)
    await sdk.update(sessionId, { set: { cart }, invalidateCaches: true });
}

function times(steps: number, step: (index: number) => Promise<unknown>): Promise<void> {
  return runConcurrently({ count: steps, width: 128 }, step);
}

function ifFull(error: unknown): undefined {
  if (!(error instanceof SessionAuthorityError) || error.reason !== "store-full") throw error;
}
