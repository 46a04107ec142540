import type { Revision } from "#client/base/revision.ts";
import { effectOnSession, recordValid } from "#client/watch/session-effect.ts";
import type { LogEvent } from "#client/watch/watch-event.ts";
import { expect, it } from "vitest";

import { rev, revoked, session, SESSION_ID } from "../support/fixtures.ts";

const own = { kind: "session", sessionId: SESSION_ID } as const;
const alice = { kind: "subject", subject: "alice", except: [] } as const;
const tenant = { kind: "tenant", clientId: "", createdBeforeMs: undefined } as const;
const [E, N, U] = ["ended", "unaffected", "unknown"];

// The results for a validation before the event, for one after it, and for a copy of the session.
it.each<[string, Partial<LogEvent>, unknown[]]>([
  ["its revocation", { target: own }, [E, E, E]],
  ["its revocation without a tenant", { target: own, tenantId: "" }, [E, E, E]],
  ["its id in another tenant", { target: own, tenantId: "other" }, [N, N, N]],
  ["another session", { target: { ...own, sessionId: "00b" } }, [N, N, N]],
  ["a login's rotation", { target: own, kind: "rotated", trigger: "login" }, [E, N, U]],
  ["a periodic rotation", { target: own, kind: "changed", trigger: "periodic" }, [N, N, N]],
  ["a change", { target: own, kind: "changed" }, [U, N, U]],
  ["its subject", { target: alice }, [E, N, U]],
  ["another subject", { target: { ...alice, subject: "bob" } }, [N, N, N]],
  ["an exemption", { target: { ...alice, except: [SESSION_ID] } }, [N, N, N]],
  ["a replayed cutoff", { target: alice, cutoff: rev(2) }, [U, N, U]],
  ["a replay from the journal", { target: tenant, kind: "changed" }, [U, N, U]],
  ["its client id", { target: { ...tenant, clientId: "web" } }, [E, N, U]],
  ["another client id", { target: { ...tenant, clientId: "app" } }, [N, N, N]],
  ["a time after its creation", { target: { ...tenant, createdBeforeMs: 1_001 } }, [E, E, E]],
  ["the time of its creation", { target: { ...tenant, createdBeforeMs: 1_000 } }, [N, N, N]],
  ["all sessions", { target: { kind: "all" }, tenantId: "" }, [E, N, U]],
  ["another partition", { target: tenant, revision: rev(5, 1, 3) }, [N, N, N]],
])("the effect of an event for %s", (_title, fields, expected) => {
  const event = { ...revoked(rev(5)), cutoff: undefined, checkpoint: "", ...fields };
  function effect(validAt?: Revision): string {
    const validated = session();
    if (validAt !== undefined) recordValid(validated, validAt);
    return effectOnSession(event, validated).kind;
  }

  expect([effect(rev(4)), effect(rev(5)), effect()]).toEqual(expected);
});

it("a gap makes the sessions of its partitions unknown", () => {
  const gap = { kind: "gap", reason: "too-old", checkpoint: "" } as const;

  expect(effectOnSession({ ...gap, revisions: [rev(9, 1, 3)] }, session()).kind).toBe(N);
  expect(effectOnSession({ ...gap, revisions: [rev(9, 1, 3), rev(7)] }, session())).toEqual({
    kind: U,
    minRevision: rev(7),
  });
});
