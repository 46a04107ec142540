import type { EventTarget, RevocationEvent } from "#client/base/event.ts";
import type { Session } from "#client/base/session.ts";
import { Followers } from "#client/follow/followers.ts";
import type { FollowerState } from "#client/follow/session-check.ts";
import type { ValidationResult } from "#client/validation/validation.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { L_MS, rev, revoked, session } from "../support/fixtures.ts";
import { tokenInPartition } from "../support/partition-tokens.ts";

const TENANT: EventTarget = { kind: "tenant", clientId: "", createdBeforeMs: undefined };

function ofSubject(subject: string, overrides?: Partial<RevocationEvent>): RevocationEvent {
  return revoked(rev(1), { target: { kind: "subject", subject, except: [] }, ...overrides });
}

const AFFECTING = Object.entries({
  "a ban": ofSubject("user0"),
  "an update of the subject": ofSubject("user0", { kind: "changed" }),
  "a revocation of the tenant": revoked(rev(1), { target: TENANT }),
  "a revocation of all sessions": revoked(rev(1), { target: { kind: "all" }, tenantId: "" }),
});

const UNRELATED = [
  ofSubject("bob"),
  ofSubject("bob", { kind: "changed" }),
  ofSubject("user0", { tenantId: "other" }),
  ofSubject("user0", { revision: rev(1, 1, 1) }),
  revoked(rev(1), { target: TENANT, tenantId: "other" }),
];

/**
 * Follows one session for each of `count` users. Every check waits for `respond`, whose result has
 * no issue revision, so that even a revocation causes a recheck.
 */
function follow(count: number) {
  const clock = new ManualClock();
  const counts = { checks: 0, reads: 0 };
  const pending: (() => void)[] = [];
  const subjects = new Map<string, string>();
  function counted(data: Session): Session {
    return new Proxy(data, {
      get(target, key): unknown {
        counts.reads += 1;
        return Reflect.get(target, key);
      },
    });
  }
  function fromAuthority({ token, sessionId }: FollowerState): Promise<ValidationResult> {
    counts.checks += 1;
    const data = counted(session({ sessionId, subject: subjects.get(token.reveal()) ?? "" }));
    const terms = { ageMs: 0, holdsForMs: 0, superseded: false, bindingWarnings: [] };
    return new Promise((resolve) => {
      pending.push(() => {
        resolve({ validation: { kind: "valid", session: data, source: "authority", ...terms } });
      });
    });
  }
  const followers = new Followers({
    clock,
    randomness: { fraction: () => 0.5, requestId: () => "", secret: () => Buffer.alloc(32) },
    followersMax: count,
    inFlightMax: count,
    unprovenMaxMs: 30_000,
    queries: {
      fromCache: () => undefined,
      fromAuthority,
      validateFollowed: () => expect.fail("The sessions have no token family"),
      read: () => expect.fail("No token is retired"),
    },
    findCached: () => undefined,
    partitions: () => [],
    boundMs: () => L_MS,
    isCovered: () => true,
  });
  const handles = Array.from({ length: count }, (_, index) => {
    const token = tokenInPartition(0, index);
    subjects.set(token, `user${index}`);
    return followers.follow(token, "acme");
  });
  return {
    counts,
    handles,
    emit: (...events: RevocationEvent[]) => {
      followers.onChanges({ events, resets: [] });
    },
    respond: async () => {
      for (const resolve of pending.splice(0)) resolve();
      await clock.advanceAsync(0);
    },
  };
}

describe.for([10, 10_000])("with %i followers, events for other users and tenants", (count) => {
  it("read no followed session", async () => {
    const { counts, emit, respond } = follow(count);
    await respond();
    counts.reads = 0;

    emit(...UNRELATED);

    expect(counts).toEqual({ checks: count, reads: 0 });
  });

  it("repeat no first check", async () => {
    const { counts, emit, respond } = follow(count);

    emit(...UNRELATED);
    await respond();

    expect(counts.checks).toBe(count);
  });
});

describe.for(AFFECTING)("%s", ([, event]) => {
  it("rechecks a follower, unless it is closed", async () => {
    const { counts, handles, emit, respond } = follow(1);
    await respond();

    emit(event);
    expect(counts.checks).toBe(2);
    await respond();
    handles[0]?.close();
    emit(event);

    expect(counts.checks).toBe(2);
  });

  it("repeats a first check that it has overtaken, once", async () => {
    const { counts, emit, respond } = follow(1);

    emit(...UNRELATED, event, ...UNRELATED);
    await respond();
    await respond();

    expect(counts.checks).toBe(2);
  });
});
