import { RpcError } from "#server/calls/status.ts";
import { type Caller, LOCAL_CALLER } from "#server/configuration/callers/caller.ts";
import { LIMITS } from "#server/configuration/limits.ts";
import { callerKey, streamKey } from "#server/overload/limits/caller-key.ts";
import { PeerStreamLimit } from "#server/overload/limits/peer-stream-limit.ts";
import { RateLimits, type RateLimitSettings } from "#server/overload/limits/rate-limits.ts";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { heapBytes } from "../../../../kit/process/heap-bytes.ts";
import { SEED } from "../../../../kit/random/seed.ts";

// The window is long enough that it never ends during a test.
const WINDOW_MS = 3_600_000;

function createRateLimits(limits: Partial<RateLimitSettings> = {}): RateLimits {
  return new RateLimits({
    createsPerCallerMax: 0,
    createsPerTenantMax: 0,
    createsPerSubjectMax: 0,
    changesPerCallerMax: 0,
    changesPerTenantMax: 0,
    missesPerCallerMax: 0,
    missesPerSessionMax: 0,
    emptyRevocationsPerCallerMax: 0,
    rateWindowMs: WINDOW_MS,
    slotSecret: String(SEED),
    ...limits,
  });
}

const attempt = { caller: "shop", tenantId: "acme", subject: "alice" };
const miss = { caller: "shop", sessionId: "00AAAAAAAAAAAAAAAAAAAAAA" };

async function refusal(work: Promise<void>): Promise<RpcError | undefined> {
  try {
    await work;
    return undefined;
  } catch (error) {
    if (error instanceof RpcError) return error;
    throw error;
  }
}

async function countAdmitted(calls: number, work: () => Promise<void>): Promise<number> {
  const refusals = await Promise.all(Array.from({ length: calls }, () => refusal(work())));
  return refusals.filter((error) => error === undefined).length;
}

it.each([
  [3, 103],
  [400, 600],
])("a limit of %i changes a second admits %i with its reserve", async (limit, expected) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const limits = createRateLimits({ changesPerTenantMax: limit, rateWindowMs: 1_000 });
  const change = { ...attempt, mayUseReserve: true };
  for (let count = 1; count < expected; count += 1) await limits.countChange(change);

  expect(await refusal(limits.admitChange(change))).toBeUndefined();
  await limits.countChange(change);
  expect(await refusal(limits.admitChange(change))).toMatchObject({ reason: "RATE_LIMITED" });
});

describe("session creations", () => {
  it.each([
    ["createsPerCallerMax", { subject: "bob" }, { caller: "desk" }],
    ["createsPerTenantMax", { subject: "bob" }, { tenantId: "globex" }],
    ["createsPerTenantMax", { subject: "bob" }, { caller: "desk" }],
    ["createsPerTenantMax", { subject: "bob" }, { subject: "" }],
    ["createsPerSubjectMax", { caller: "desk" }, { subject: "bob" }],
    ["createsPerSubjectMax", { caller: "desk" }, { tenantId: "globex" }],
  ] as const)(
    "are admitted up to %s, with a separate count for each key",
    async (limit, same, other) => {
      const rates = createRateLimits({ [limit]: 3 });

      expect(await countAdmitted(5, () => rates.admitCreate(attempt))).toBe(3);

      expect(await countAdmitted(1, () => rates.admitCreate({ ...attempt, ...same }))).toBe(0);
      expect(await countAdmitted(1, () => rates.admitCreate({ ...attempt, ...other }))).toBe(1);
    },
  );

  it("are rejected with RATE_LIMITED, naming the limit and the time until the window ends", async () => {
    const rates = createRateLimits({ createsPerSubjectMax: 1 });
    await rates.admitCreate(attempt);

    const rejection = await refusal(rates.admitCreate(attempt));

    expect(rejection).toMatchObject({
      reason: "RATE_LIMITED",
      message:
        "Too many new sessions for this subject: creates_per_subject_max allows 1 per 3600 s; retry later",
      details: { metadata: { limit: "creates_per_subject_max", bound: "1" } },
    });
    expect(rejection?.details.retryAfterMs).toBeGreaterThan(0);
    expect(rejection?.details.retryAfterMs).toBeLessThanOrEqual(WINDOW_MS);
    expect(rejection?.message).not.toContain("alice");
    expect([...rates.refusals].filter(([, count]) => count > 0)).toEqual([
      ["creates_per_subject_max", 1],
    ]);
  });

  it("that one tenant's limit rejects do not use up the caller's limit for other tenants, S-39", async () => {
    const rates = createRateLimits({ createsPerTenantMax: 3, createsPerCallerMax: 6 });

    expect(await countAdmitted(1000, () => rates.admitCreate(attempt))).toBe(3);

    const other = { ...attempt, tenantId: "globex" };
    expect(await countAdmitted(5, () => rates.admitCreate(other))).toBe(3);
  });

  it("that one subject's limit rejects do not use up the tenant's or the caller's limit, S-39", async () => {
    const rates = createRateLimits({
      createsPerSubjectMax: 2,
      createsPerTenantMax: 4,
      createsPerCallerMax: 5,
    });

    expect(await countAdmitted(1000, () => rates.admitCreate(attempt))).toBe(2);

    let subjects = 0;
    function admitOther(tenantId: string): Promise<void> {
      subjects += 1;
      return rates.admitCreate({ ...attempt, tenantId, subject: `user-${subjects}` });
    }
    expect(await countAdmitted(5, () => admitOther("acme"))).toBe(2);
    expect(await countAdmitted(5, () => admitOther("b"))).toBe(1);
  });

  it("for anonymous sessions count towards the caller's limit, but not the per-subject limit", async () => {
    const rates = createRateLimits({ createsPerSubjectMax: 1, createsPerCallerMax: 4 });

    const anonymous = { ...attempt, subject: "" };

    expect(await countAdmitted(5, () => rates.admitCreate(anonymous))).toBe(4);
  });

  it("put other tenants into a shared slot on each instance, unless the secret is set", async () => {
    async function refusedTenants(slotSecret: string | undefined): Promise<number[]> {
      const rates = createRateLimits({ createsPerTenantMax: 1, slotSecret });
      const refused = [];
      // About 30 of these fall into a slot that is already in use.
      for (let tenant = 0; tenant < 1000; tenant += 1) {
        const error = await refusal(rates.admitCreate({ ...attempt, tenantId: `t${tenant}` }));
        if (error !== undefined) refused.push(tenant);
      }
      return refused;
    }

    expect(await refusedTenants("fixed")).toEqual(await refusedTenants("fixed"));
    expect(await refusedTenants(undefined)).not.toEqual(await refusedTenants(undefined));
  });

  it("are unlimited if the limits are 0", async () => {
    const rates = createRateLimits();

    expect(await countAdmitted(1000, () => rates.admitCreate(attempt))).toBe(1000);
  });
});

describe("session changes", () => {
  it.each(["changesPerCallerMax", "changesPerTenantMax"] as const)(
    "count towards %s only when they have succeeded",
    async (limit) => {
      const rates = createRateLimits({ [limit]: 2 });
      await rates.countChange(attempt);

      expect(await countAdmitted(5, () => rates.admitChange(attempt))).toBe(5);

      await rates.countChange(attempt);
      expect(await countAdmitted(5, () => rates.admitChange(attempt))).toBe(0);
    },
  );
});

describe("failed session lookups (misses)", () => {
  it.each([
    ["missesPerCallerMax", { sessionId: "0fBBBBBBBBBBBBBBBBBBBBBB" }, { caller: "desk" }],
    ["missesPerSessionMax", { caller: "desk" }, { sessionId: "0fBBBBBBBBBBBBBBBBBBBBBB" }],
  ] as const)(
    "are admitted up to %s, with a separate count for each key",
    async (limit, same, other) => {
      const rates = createRateLimits({ [limit]: 3 });

      expect(await countAdmitted(5, () => rates.countMiss(miss))).toBe(3);

      expect(await countAdmitted(1, () => rates.countMiss({ ...miss, ...same }))).toBe(0);
      expect(await countAdmitted(1, () => rates.countMiss({ ...miss, ...other }))).toBe(1);
    },
  );
});

describe("failed lookups of one session id", () => {
  it("do not use up the caller's limit once the per-session limit rejects them, S-39", async () => {
    const rates = createRateLimits({ missesPerSessionMax: 2, missesPerCallerMax: 3 });

    expect(await countAdmitted(1000, () => rates.countMiss(miss))).toBe(2);

    expect(await countAdmitted(5, () => rates.countMiss({ ...miss, sessionId: "other" }))).toBe(1);
  });
});

describe("a flood of new tenants, subjects, session ids and addresses", () => {
  it("does not grow the rate limiter beyond its fixed number of slots, S-39", async () => {
    const endless = 1_000_000;
    const rates = createRateLimits({
      createsPerCallerMax: endless,
      createsPerTenantMax: endless,
      createsPerSubjectMax: endless,
      missesPerSessionMax: endless,
    });
    async function flood(round: number): Promise<void> {
      for (let call = 0; call < 40_000; call += 1) {
        const name = `${round}-${call}`;
        await rates.admitCreate({ caller: `address ${name}`, tenantId: name, subject: name });
        await rates.countMiss({ ...miss, sessionId: name });
      }
    }
    await flood(1);
    const before = await heapBytes();

    await flood(2);

    // One counter per name would add 4 × 40,000 counters of at least 250 bytes each.
    expect((await heapBytes()) - before).toBeLessThan(10_000_000);
  });
});

describe("the rate limiter identifies a caller", () => {
  const shop: Caller = { name: "shop", roles: new Set(), tenants: undefined };

  it.each(["10.0.0.7:4711", "10.0.0.8:4711"])(
    "by its name, wherever it calls from (%s)",
    (peer) => {
      expect(callerKey(shop, { getPeer: () => peer })).toBe("caller shop");
    },
  );

  it.each([
    ["127.0.0.1:4711", "address 127.0.0.1"],
    ["::1:4711", "address ::1"],
    ["[::1]:4711", "address [::1]"],
  ])("by its address if callers are not authenticated (%s)", (peer, expected) => {
    expect(callerKey(LOCAL_CALLER, { getPeer: () => peer })).toBe(expected);
  });

  it("by both its name and its address when it limits streams", () => {
    expect(streamKey(shop, "10.0.0.7:1")).toBe(streamKey(shop, "10.0.0.7:2"));
    expect(streamKey(shop, "10.0.0.7:1")).not.toBe(streamKey(shop, "10.0.0.8:1"));
  });
});

describe("open watch streams", () => {
  function from(address: string, caller = "shop") {
    return { key: `${caller} ${address}`, caller, capacity: 40 };
  }

  /** Tries to open 100 streams that never end, and returns how many were accepted. */
  function accepted(streams: PeerStreamLimit, stream: ReturnType<typeof from>): number {
    const before = streams.refused;
    for (let count = 0; count < 100; count += 1) {
      streams.hold(stream, () => new Promise(() => undefined)).catch(() => undefined);
    }
    return 100 - (streams.refused - before);
  }

  it("of one caller take half of the capacity by default, and then four per address", () => {
    const streams = new PeerStreamLimit(LIMITS.streamsPerPeerMax.default);

    expect(accepted(streams, from("a"))).toBe(20);
    expect(accepted(streams, from("b"))).toBe(4);
    expect(accepted(streams, from("a", "billing"))).toBe(20);
  });

  it("follow a configured limit, whatever share of the capacity that is", () => {
    expect(accepted(new PeerStreamLimit(36), from("a"))).toBe(36);
    expect(accepted(new PeerStreamLimit(0), from("a"))).toBe(100);
  });

  it("are rejected at the limit for their key until one of them ends", async () => {
    const streams = new PeerStreamLimit(2);
    const ends: (() => void)[] = [];
    async function serve(): Promise<void> {
      await new Promise<void>((resolve) => ends.push(resolve));
    }
    const openStreams = [
      streams.hold(from("a"), serve),
      streams.hold(from("a"), serve),
      streams.hold(from("b"), serve),
    ];

    await expect(streams.hold(from("a"), serve)).rejects.toMatchObject({
      reason: "TOO_MANY_WATCHERS",
      message: expect.stringContaining("streams_per_peer_max allows 2; close one") as string,
      details: { metadata: { limit: "streams_per_peer_max", bound: "2" } },
    });
    ends[0]?.();
    await openStreams[0];
    const again = streams.hold(from("a"), serve);

    for (const end of ends) end();
    await Promise.all([...openStreams, again]);
  });

  it("release their slot if they fail", async () => {
    const streams = new PeerStreamLimit(1);
    for (let stream = 0; stream < 3; stream += 1) {
      await expect(
        streams.hold(from("a"), () => Promise.reject(new Error("it failed"))),
      ).rejects.toThrow("it failed");
    }
  });
});
