import type { EventTarget, RevocationEvent } from "#client/base/event.ts";
import { describe, expect, it } from "vitest";

import { L_MS, rev, revoked, subjectRevoked } from "../support/fixtures.ts";
import { createFollowing, idAt } from "../support/followed-sessions.ts";
import { tokenInPartition } from "../support/partition-tokens.ts";

const REVOKED = { kind: "invalid", outcome: "revoked", ended: { reason: "user-logout" } };
/** The number of cutoffs that the cache retains. */
const CUTOFFS_MAX = 10_000;
const TOKEN = tokenInPartition(0, 0);

function ofTenant(limits: Partial<EventTarget & { kind: "tenant" }> = {}): RevocationEvent {
  const target = { kind: "tenant", clientId: "", createdBeforeMs: undefined, ...limits } as const;
  return revoked(rev(9), { target });
}

/** The followed session was issued at sequence 5, and created at 1,000 ms for the client `web`. */
const ISSUED = { issued: rev(5), asOf: rev(5) };

const COVERING = Object.entries({
  "the session": revoked(rev(9), { target: { kind: "session", sessionId: idAt(0) } }),
  "the subject": subjectRevoked(rev(9)),
  "the subject, except another session": subjectRevoked(rev(9), [idAt(1)]),
  "the tenant": ofTenant(),
  "the client id": ofTenant({ clientId: "web" }),
  "the sessions created before a later time": ofTenant({ createdBeforeMs: 1_001 }),
  "all tenants": revoked(rev(9), { target: { kind: "all" }, tenantId: "" }),
  "the tenant, replayed with a later cutoff": { ...ofTenant(), cutoff: rev(6) },
});

const NOT_COVERING = Object.entries({
  "the subject, except this session": subjectRevoked(rev(9), [idAt(0)]),
  "the subject, just before the login": subjectRevoked(rev(5)),
  "another client id": ofTenant({ clientId: "mobile" }),
  "the sessions created before this one": ofTenant({ createdBeforeMs: 1_000 }),
  "the tenant, replayed with an earlier cutoff": { ...ofTenant(), cutoff: rev(4) },
});

describe.for([100, 0])("with a cache of %i entries, a revocation of", (cacheEntriesMax) => {
  it.for(COVERING)("%s ends a follower without a call", async ([, event]) => {
    const { follow, emit, takeCalls } = await createFollowing({ cacheEntriesMax });
    const [follower] = await follow(1, ISSUED);

    await emit(event);

    expect(follower?.signal.reason).toMatchObject(REVOKED);
    expect(takeCalls()).toEqual([]);
  });

  it.for(COVERING)("%s ends a follower whose recheck gets no response", async ([, event]) => {
    const { follow, emit, takeCalls } = await createFollowing({ cacheEntriesMax });
    const [follower] = await follow(1, ISSUED);
    await emit({ ...subjectRevoked(rev(6)), kind: "changed" });
    expect(takeCalls()).toHaveLength(1);

    await emit(event);

    expect(follower?.signal.reason).toMatchObject(REVOKED);
  });

  it.for(COVERING)("%s overrides a first response that it overtook", async ([, event]) => {
    const { client, emit, accept, takeCalls } = await createFollowing({ cacheEntriesMax });
    const { signal } = client.follow(TOKEN);

    await emit(event);
    await accept(takeCalls(), ISSUED);
    // Without a tombstone, the follower has to ask again.
    if (cacheEntriesMax === 0 && event.target.kind === "session")
      await accept(takeCalls(), { outcome: "revoked", ended: undefined });

    expect(signal.reason).toMatchObject({ outcome: "revoked" });
    expect(takeCalls()).toEqual([]);
  });

  it.for(NOT_COVERING)("%s neither ends nor rechecks a follower", async ([, event]) => {
    const { follow, emit, takeCalls } = await createFollowing({ cacheEntriesMax });
    const [follower] = await follow(1, ISSUED);

    await emit(event);

    expect(follower?.signal.aborted).toBe(false);
    expect(takeCalls()).toEqual([]);
  });
});

describe("a revocation", () => {
  it("ends the follower of a session that an earlier one exempted", async () => {
    const { follow, emit } = await createFollowing();
    const [follower] = await follow(1);

    await emit(subjectRevoked(rev(1), [idAt(0)]));
    await emit(subjectRevoked(rev(2)));

    expect(follower?.signal.reason).toMatchObject(REVOKED);
  });

  it("by the client itself ends its followers before the call resolves", async () => {
    const { client, transport, follow, takeCalls } = await createFollowing();
    const follows = await follow(2);
    transport.revokeSubjectReply = {
      revokedCountEstimate: 1,
      revision: rev(1),
      achieved: "committed",
      effectiveWithinMs: L_MS,
    };

    await client.revokeSubject("alice", { exceptSessionId: idAt(0) });

    expect(follows.map(({ signal }) => signal.aborted)).toEqual([false, true]);
    expect(takeCalls()).toEqual([]);
  });

  it("ends a follower that started from an expired cache entry while calls fail", async () => {
    const { client, transport, clock, emit, accept, fail, takeCalls } = await createFollowing();
    const validation = client.validate(TOKEN);
    await accept(takeCalls());
    await validation;
    transport.syncAt = undefined;
    await clock.advanceAsync(L_MS + 1);
    const { signal } = client.follow(TOKEN);
    const calls = takeCalls();
    expect(calls).toHaveLength(1);
    await fail(calls);

    await emit(subjectRevoked(rev(1)));

    expect(signal.reason).toMatchObject(REVOKED);
  });

  it("ends a follower that waits for its recheck after a reset", async () => {
    const { follow, reset, emit, takeCalls } = await createFollowing();
    const [follower] = await follow(1);

    reset();
    await emit(subjectRevoked(rev(11)));

    expect(follower?.signal.reason).toMatchObject(REVOKED);
    expect(takeCalls()).toEqual([]);
  });

  it("ends a follower whose first response it overtook, even if the cache forgot it", async () => {
    const { client, emit, accept, takeCalls } = await createFollowing();
    const { signal } = client.follow(TOKEN);
    const others = Array.from({ length: CUTOFFS_MAX }, (_, index) =>
      revoked(rev(2 + index), { target: { kind: "subject", subject: `user${index}`, except: [] } }),
    );

    await emit(subjectRevoked(rev(1)), ...others);
    await accept(takeCalls(), { asOf: rev(0) });

    expect(signal.reason).toMatchObject(REVOKED);
    expect(takeCalls()).toEqual([]);
  });

  it("reports a replaced session as rotated", async () => {
    const { follow, emit } = await createFollowing();
    const [follower] = await follow(1);

    const target = { kind: "session", sessionId: idAt(0) } as const;
    await emit(revoked(rev(1), { target, reason: "replaced" }));

    expect(follower?.signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });

  it("does not abort a follower that another one's listener has closed", async () => {
    const { follow, emit } = await createFollowing();
    const [first, second] = await follow(2);
    first?.signal.addEventListener("abort", () => second?.close());

    await emit(subjectRevoked(rev(1)));

    expect([first?.signal.aborted, second?.signal.aborted]).toEqual([true, false]);
  });
});

it("asks the authority after a device's revocation, which names only the subject", async () => {
  const { follow, emit, accept, takeCalls } = await createFollowing();
  const follows = await follow(2);

  await emit({ ...subjectRevoked(rev(1)), kind: "changed" });
  const calls = takeCalls();
  await accept(calls.slice(0, 1));
  await accept(calls.slice(1), { outcome: "revoked" });

  expect(follows.map(({ signal }) => signal.aborted)).toEqual([false, true]);
});
