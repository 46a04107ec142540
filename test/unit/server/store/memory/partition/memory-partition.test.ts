import { DEFAULT_POLICY } from "#server/session/policy.ts";
import type { RevocationScope } from "#server/store/commands/revoke-sessions.ts";
import { reapSessions } from "#server/store/memory/cleanup.ts";
import { createSession } from "#server/store/memory/create-session.ts";
import { MemoryPartition } from "#server/store/memory/partition/memory-partition.ts";
import { revokeScope, revokeSession } from "#server/store/memory/revoke-sessions.ts";
import { describe, expect, it, vi } from "vitest";

import { ManualClock } from "../../../../../kit/time/manual-clock.ts";
import { CAUSE, createCommand, PARTITION } from "../commands.ts";

function open(): { readonly partition: MemoryPartition; readonly clock: ManualClock } {
  const clock = new ManualClock();
  const partition = new MemoryPartition({
    partition: PARTITION,
    clock,
    leaseMaxMs: 3_000,
    logRetention: 100,
    logRetentionMs: Infinity,
    audit: { length: 100, retentionMs: 1_000 },
    requestsMax: 100,
    onAppend: () => undefined,
  });
  return { partition, clock };
}

function create(partition: MemoryPartition): string {
  const policy = { ...DEFAULT_POLICY, absoluteTimeoutMs: 3_600_000, maxSessionsPerSubject: 0 };
  const command = createCommand({ subject: "alice", policy });
  createSession(partition, command);
  return command.sessionId;
}

function revoke(partition: MemoryPartition, sessionId: string): void {
  revokeSession(partition, {
    sessionId,
    presentedDigest: undefined,
    cause: CAUSE,
    request: undefined,
    eventId: "event",
  });
}

function writeCutoff(partition: MemoryPartition, scope: RevocationScope): void {
  revokeScope(partition, {
    partition: PARTITION,
    scope,
    cause: CAUSE,
    request: undefined,
    eventId: "event",
  });
}

function subject(name: string): RevocationScope {
  return { kind: "subject", tenantId: "acme", subject: name, exceptSessionId: undefined };
}

describe("the time of a partition", () => {
  it.each(["wallMs", "monotonicMs"] as const)(
    "does not get ahead of the wall clock if the process pauses before it calls %s",
    (reading) => {
      const { partition, clock } = open();
      vi.spyOn(clock, reading).mockImplementationOnce(() => {
        clock.advance(50);
        return clock[reading]();
      });

      partition.now();

      expect(partition.aheadMs).toBe(0);
    },
  );
});

describe("the cutoffs of a partition", () => {
  it("are not stored for subjects without sessions", () => {
    const { partition } = open();

    for (let count = 0; count < 50; count += 1) {
      writeCutoff(partition, subject(`nobody-${count}`));
    }

    expect(partition.cutoffs.size).toBe(0);
    expect(partition.log.head.sequence).toBe(50);
  });

  it("of a subject are removed with the last session in its index", () => {
    const { partition, clock } = open();
    // More sessions than a revocation sweeps inline.
    for (let count = 0; count < 60; count += 1) create(partition);
    writeCutoff(partition, subject("alice"));
    expect(partition.cutoffs.size).toBe(1);
    clock.advance(3_600_000);
    reapSessions(partition, 100);
    expect(partition.cutoffs.size).toBe(0);
  });

  it("of a tenant or all tenants are removed after the longest session lifetime, and not before", () => {
    const { partition, clock } = open();
    create(partition);
    writeCutoff(partition, { kind: "all" });
    writeCutoff(partition, {
      kind: "tenant",
      tenantId: "acme",
      clientId: "tv",
      createdBeforeMs: clock.wallMs(),
    });

    clock.advance(3_600_000);
    reapSessions(partition, 100);
    expect(partition.cutoffs.size).toBe(2);
    clock.advance(1);
    reapSessions(partition, 100);
    expect(partition.cutoffs.size).toBe(0);
  });
});

describe("the reaper's queue of a partition", () => {
  it("holds one entry per session, and none for deleted sessions", () => {
    const { partition, clock } = open();
    for (let count = 0; count < 20; count += 1) {
      const sessionId = create(partition);
      if (count % 2 === 0) {
        revoke(partition, sessionId);
      }
    }
    expect(partition.reapQueue.size).toBe(20);

    clock.advance(86_400_000);
    reapSessions(partition, 100);

    expect(partition.records.size).toBe(0);
    expect(partition.reapQueue.size).toBe(0);
  });
});
