import { describe, expect } from "vitest";

import { cause, type ContractCase, mustBe, PARTITION, request, START_MS } from "../world.ts";

/** Tests cutoffs, which revoke a whole group of sessions with one event. */
export function describeRevokeScope(test: ContractCase): void {
  describeSubject(test);
  describeExcept(test);
  describeTenant(test);
  describeCreatedBefore(test);
}

function describeSubject(test: ContractCase): void {
  describe("revoking a subject", () => {
    test("revoking a subject revokes all of that subject's sessions and no others, S-09", async (world) => {
      const theirs = [await world.create(), await world.create()];
      const others = [
        await world.create({ subject: "bob" }),
        await world.create({ tenantId: "umbrella" }),
        await world.create({ subject: "" }),
      ];
      await world.setTime(1_000);

      const revoked = mustBe(
        await world.revokeSubject({ cause: cause("credential-change") }),
        "revoked",
      );

      expect(revoked.countEstimate).toBe(2);
      for (const session of theirs) {
        expect(await world.validate(session)).toMatchObject({
          outcome: "revoked",
          end: { reason: "credential-change", atMs: START_MS + 1_000, initiatingEntity: "admin" },
        });
      }
      for (const session of others) {
        expect(await world.state(session)).toBe("active");
      }
    });

    test("revoking a subject logs one event whose cutoff is the event's own revision", async (world) => {
      await world.create();
      await world.create();

      const { revision } = mustBe(await world.revokeSubject(), "revoked");

      expect(await world.events()).toMatchObject([
        {
          revision,
          kind: "revoked",
          target: { kind: "subject", subject: "alice", except: [] },
          cutoff: revision,
          tenantId: "acme",
          reason: "admin",
          initiatingEntity: "admin",
          atMs: START_MS,
        },
      ]);
    });

    test("a login in the same millisecond just after a subject revocation stays valid, F-10", async (world) => {
      const before = await world.create();
      const { revision } = mustBe(await world.revokeSubject(), "revoked");

      const after = await world.create();

      expect(after.record.issued).toEqual(revision);
      expect(await world.outcome(before)).toBe("revoked");
      expect(await world.outcome(after)).toBe("valid");
    });

    test("a second subject revocation revokes sessions created since the first", async (world) => {
      await world.create();
      await world.revokeSubject();
      const between = await world.create();
      await world.revokeSubject();

      expect(await world.outcome(between)).toBe("revoked");
    });

    test("revoking a subject without sessions logs an event and does not affect the next login", async (world) => {
      const revoked = mustBe(await world.revokeSubject(), "revoked");

      const events = await world.events();
      expect(revoked.countEstimate).toBe(0);
      expect(events).toMatchObject([{ cutoff: revoked.revision }]);
      expect(await world.outcome(await world.create())).toBe("valid");
    });

    test("retrying the revocation of a subject that had no sessions does not revoke a later login", async (world) => {
      const first = await world.revokeSubject({ request: request("all") });
      const login = await world.create();

      expect(await world.revokeSubject({ request: request("all") })).toEqual(first);
      expect(await world.outcome(login)).toBe("valid");
    });

    test("a subject revocation with ifAny writes nothing if the subject has no sessions", async (world) => {
      const scope = { kind: "subject", tenantId: "acme", subject: "alice" } as const;
      const ifAny = { ...scope, exceptSessionId: undefined, ifAny: true };

      const without = await world.revokeScope(ifAny, { request: request("all") });
      const login = await world.create();

      expect(without).toEqual({ kind: "no-sessions" });
      expect(await world.events()).toEqual([]);
      expect((await world.revokeScope(ifAny, { request: request("all") })).kind).toBe("revoked");
      expect(await world.outcome(login)).toBe("revoked");
    });

    test("a subject revocation stays in force after some of the sessions are also revoked individually", async (world) => {
      const [first, second] = [await world.create(), await world.create()];
      await world.revokeSubject();
      await world.revoke(first);
      const login = await world.create();
      await world.revoke(login);

      expect(await world.outcome(first)).toBe("revoked");
      expect(await world.outcome(second)).toBe("revoked");
    });

    test("a retried subject revocation returns the first result and does not revoke a later login", async (world) => {
      const before = await world.create();
      const first = await world.revokeSubject({ request: request("all") });
      const login = await world.create();

      expect(await world.revokeSubject({ request: request("all") })).toEqual(first);
      expect(await world.events()).toHaveLength(1);
      expect(await world.outcome(before)).toBe("revoked");
      expect(await world.outcome(login)).toBe("valid");
    });

    test("a subject revocation that reuses a request id with different arguments is rejected", async (world) => {
      await world.create();
      await world.revokeSubject({ request: request("all") });

      expect(await world.revokeSubject({ request: request("all", "other") })).toEqual({
        kind: "request-id-reused",
      });
    });

    test(
      "a subject revocation returns the largest staleness bound granted to caches",
      async (world) => {
        expect(await world.revokeSubject()).toMatchObject({ leaseMaxMs: 7_000 });
      },
      { maxStalenessMs: 7_000 },
    );
  });
}

function describeExcept(test: ContractCase): void {
  describe("exempting one session from a subject revocation", () => {
    test("an exempt session stays valid and is reissued at the revocation's revision", async (world) => {
      const [exempted, other] = [await world.create(), await world.create()];

      const revoked = mustBe(
        await world.revokeSubject({ exceptSessionId: exempted.sessionId }),
        "revoked",
      );

      const reply = await world.validate(exempted);
      expect(reply.outcome).toBe("valid");
      expect(reply.record?.issued).toEqual(revoked.revision);
      expect(await world.outcome(other)).toBe("revoked");
      expect(revoked.countEstimate).toBe(1);
      expect(await world.events()).toMatchObject([
        { target: { kind: "subject", subject: "alice", except: [exempted.sessionId] } },
      ]);
    });

    test("an exempt session is revoked by the next subject revocation that does not exempt it", async (world) => {
      const exempted = await world.create();
      await world.revokeSubject({ exceptSessionId: exempted.sessionId });
      await world.revokeSubject();

      expect(await world.outcome(exempted)).toBe("revoked");
    });

    test("a subject revocation is rejected entirely if the exempt session is revoked or unknown", async (world) => {
      const live = await world.create();
      const dead = await world.create();
      await world.revoke(dead);

      for (const exceptSessionId of [dead.sessionId, world.createCommand().sessionId]) {
        expect(await world.revokeSubject({ exceptSessionId })).toEqual({
          kind: "except-not-live",
        });
      }
      expect(await world.outcome(live)).toBe("valid");
      expect(await world.events()).toHaveLength(1);
    });

    test("a subject revocation is rejected entirely if the exempt session belongs to someone else", async (world) => {
      const theirs = await world.create();
      const foreign = [
        await world.create({ subject: "bob" }),
        await world.create({ tenantId: "umbrella" }),
        await world.create({ subject: "" }),
      ];

      for (const { sessionId } of foreign) {
        expect(await world.revokeSubject({ exceptSessionId: sessionId })).toEqual({
          kind: "except-not-live",
        });
      }
      expect(await world.outcome(theirs)).toBe("valid");
      expect(await world.events()).toEqual([]);
    });
  });
}

function describeTenant(test: ContractCase): void {
  describe("revoking a tenant", () => {
    test("revoking a tenant revokes its sessions, including anonymous ones, and no other tenant's", async (world) => {
      const theirs = [await world.create(), await world.create({ subject: "" })];
      const other = await world.create({ tenantId: "umbrella" });

      const { revision } = mustBe(await world.revokeTenant(), "revoked");

      for (const session of theirs) {
        expect(await world.validate(session)).toMatchObject({
          outcome: "revoked",
          end: { reason: "admin" },
        });
      }
      expect(await world.state(other)).toBe("active");
      expect(await world.outcome(await world.create())).toBe("valid");
      expect(await world.events()).toMatchObject([
        {
          revision,
          cutoff: revision,
          tenantId: "acme",
          target: { kind: "tenant", clientId: "", createdBeforeMs: undefined },
        },
      ]);
    });

    test("a tenant revocation returns the number of sessions revoked, and a retry returns the same number", async (world) => {
      for (const subject of ["alice", "bob", ""]) await world.create({ subject });
      await world.create({ tenantId: "umbrella" });
      const tenant = { kind: "tenant", tenantId: "acme", createdBeforeMs: undefined } as const;
      const all = { ...tenant, clientId: "" };

      const first = await world.revokeScope(all, { request: request("all") });
      const repeat = await world.revokeScope(all, { request: request("all") });
      const second = await world.revokeScope(all);
      const expected = { ...tenant, clientId: "tv", countEstimate: 7 };

      expect([first, repeat, second]).toMatchObject([
        { countEstimate: 3 },
        { countEstimate: 3 },
        { countEstimate: 0 },
      ]);
      expect(await world.revokeScope(expected)).toMatchObject({ countEstimate: 7 });
    });

    test("a tenant revocation applies to a subject that was never revoked itself", async (world) => {
      const session = await world.create({ subject: "bob" });
      await world.revokeTenant();

      expect(await world.outcome(session)).toBe("revoked");
    });

    test("a tenant revocation with a client id revokes only that client's sessions in that tenant", async (world) => {
      const web = await world.create({ clientId: "web" });
      const tv = await world.create({ clientId: "tv" });
      const elsewhere = await world.create({ clientId: "tv", tenantId: "umbrella" });

      const { revision } = mustBe(await world.revokeTenant({ clientId: "tv" }), "revoked");

      expect(await world.outcome(web)).toBe("valid");
      expect(await world.outcome(tv)).toBe("revoked");
      expect(await world.state(elsewhere)).toBe("active");
      expect(await world.events()).toMatchObject([
        { cutoff: revision, target: { kind: "tenant", clientId: "tv" } },
      ]);
    });

    test("a tenant can have revocations for 1,000 client ids, and a 1,001st client id is rejected", async (world) => {
      for (let first = 0; first < 1_000; first += 100) {
        await Promise.all(
          Array.from({ length: 100 }, (_, index) =>
            world.revokeTenant({ clientId: `client-${first + index}` }),
          ),
        );
      }

      expect(await world.revokeTenant({ clientId: "one-more" })).toEqual({
        kind: "too-many-cutoffs",
        limit: 1_000,
      });
      expect(await world.revokeTenant({ clientId: "client-7" })).toMatchObject({ kind: "revoked" });
      expect(await world.revokeTenant({ clientId: "" })).toMatchObject({ kind: "revoked" });
      expect(await world.revokeTenant({ tenantId: "umbrella", clientId: "tv" })).toMatchObject({
        kind: "revoked",
      });
      expect((await world.head()).sequence - world.start.sequence).toBe(1_003);
    });
  });

  describe("revoking all sessions", () => {
    test("revoking all sessions affects every tenant, but not sessions created afterwards", async (world) => {
      const sessions = [
        await world.create(),
        await world.create({ tenantId: "umbrella", subject: "" }),
      ];

      const { revision } = mustBe(await world.revokeScope({ kind: "all" }), "revoked");

      for (const session of sessions) {
        expect(await world.state(session)).toBe("revoked");
      }
      expect(await world.outcome(await world.create())).toBe("valid");
      expect(await world.events()).toMatchObject([
        { revision, cutoff: revision, tenantId: "", target: { kind: "all" } },
      ]);
    });
  });
}

function describeCreatedBefore(test: ContractCase): void {
  describe("revoking a tenant's sessions by creation time", () => {
    test("a createdBefore revocation revokes older sessions but not one created exactly at that time", async (world) => {
      const sessions = [];
      for (const offsetMs of [999, 1_000, 1_001]) {
        await world.setTime(offsetMs);
        sessions.push(await world.create());
      }

      await world.revokeTenant({ createdBeforeMs: START_MS + 1_000 });

      const outcomes = await Promise.all(sessions.map((session) => world.outcome(session)));
      expect(outcomes).toEqual(["revoked", "valid", "valid"]);
    });

    test("a createdBefore revocation logs its time bound and no cutoff revision", async (world) => {
      await world.create();
      await world.setTime(2_000);

      const { revision } = mustBe(
        await world.revokeTenant({ createdBeforeMs: START_MS + 1_000 }),
        "revoked",
      );

      expect(await world.events()).toMatchObject([
        {
          revision,
          cutoff: undefined,
          target: { kind: "tenant", clientId: "", createdBeforeMs: START_MS + 1_000 },
        },
      ]);
    });

    test("a createdBefore time in the future is clamped to the present", async (world) => {
      const before = await world.create();
      await world.setTime(1_000);
      await world.revokeTenant({ createdBeforeMs: START_MS + 3_600_000 });

      const login = await world.create();
      await world.setTime(2_000);

      expect(await world.outcome(before)).toBe("revoked");
      expect(await world.outcome(login)).toBe("valid");
      expect(await world.events()).toMatchObject([
        { target: { createdBeforeMs: START_MS + 1_000 } },
      ]);
    });

    test("a later revocation with an earlier createdBefore time does not revive sessions", async (world) => {
      const session = await world.create();
      await world.setTime(2_000);
      const first = mustBe(
        await world.revokeTenant({ createdBeforeMs: START_MS + 1_000 }),
        "revoked",
      );
      await world.revokeTenant({ createdBeforeMs: START_MS });

      expect(await world.outcome(session)).toBe("revoked");
      expect(await world.revoke(session)).toMatchObject({
        kind: "already-revoked",
        revision: first.revision,
      });
    });

    test("a createdBefore revocation with a client id leaves other clients' sessions valid", async (world) => {
      const web = await world.create({ clientId: "web" });
      const tv = await world.create({ clientId: "tv" });
      await world.setTime(1_000);

      await world.revokeTenant({ clientId: "tv", createdBeforeMs: START_MS + 1 });

      expect(await world.outcome(web)).toBe("valid");
      expect(await world.outcome(tv)).toBe("revoked");
    });

    test("a createdBefore revocation also revokes a session that a subject revocation exempted", async (world) => {
      const exempted = await world.create();
      await world.revokeSubject({ exceptSessionId: exempted.sessionId });
      await world.setTime(1_000);

      await world.revokeTenant({ createdBeforeMs: START_MS + 1 });

      expect(await world.outcome(exempted)).toBe("revoked");
      expect(await world.store.sessions.reap(PARTITION, 100)).toBe(0);
    });
  });
}
