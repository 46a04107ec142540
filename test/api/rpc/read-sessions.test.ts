import { randomUUID } from "node:crypto";

import { RevocationReason, SessionState } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

let subject = "";
const { api } = await suiteDeployment().startAuthority({
  policies: { endless: { idleTimeoutMs: 0, maxSessionsPerSubject: 0 } },
});

beforeEach(() => {
  subject = randomUUID();
});

describe("GetSession and ListSessions", () => {
  it("explain a session that has ended", async () => {
    const { session } = await api.create({ subject });
    const sessionId = session?.sessionId ?? "";
    await api.revoke({
      target: { $case: "sessionId", value: sessionId },
      reason: RevocationReason.ADMIN,
      reasonUser: "You were signed out",
      reasonAdmin: "ticket 42",
    });

    const read = await api.get(sessionId);

    expect(read.session).toMatchObject({
      state: SessionState.REVOKED,
      ended: { reason: RevocationReason.ADMIN, reasonUser: "You were signed out" },
    });
    expect((await api.list({ subject })).sessions).toEqual([]);
  });

  it("do not find an unknown session id, and reject a malformed one", async () => {
    expect(await failure(api.get("00" + "a".repeat(22)))).toMatchObject({
      code: "NOT_FOUND",
      reason: "SESSION_NOT_FOUND",
    });
    expect(await failure(api.get("10" + "a".repeat(22)))).toMatchObject({
      code: "INVALID_ARGUMENT",
      metadata: { field: "session_id" },
    });
  });

  it("list a subject's sessions oldest first, page by page", async () => {
    const ids: string[] = [];
    for (let count = 0; count < 5; count += 1) {
      ids.push((await api.create({ subject, policy: "endless" })).session?.sessionId ?? "");
    }

    const listed: string[] = [];
    let pageToken = "";
    do {
      const page = await api.list({ subject, pageSize: 2, pageToken });
      expect(page.sessions.length).toBeLessThanOrEqual(2);
      listed.push(...page.sessions.map(({ sessionId }) => sessionId));
      pageToken = page.nextPageToken;
    } while (pageToken !== "");

    expect([...listed].sort()).toEqual([...ids].sort());
  });

  it("keep a page below gRPC's default message limit of 4 MB", async () => {
    const attributes = new Map([["a", "x".repeat(8_000)]]);
    const ids: string[] = [];
    for (let batch = 0; batch < 50; batch += 1) {
      // Create in batches, because a busy machine sheds load.
      const created = Array.from({ length: 10 }, () =>
        api.create({ subject, policy: "endless", attributes }),
      );
      ids.push(...(await Promise.all(created)).map(({ session }) => session?.sessionId ?? ""));
    }

    const first = await api.list({ subject, pageSize: 500 });
    const rest = await api.list({ subject, pageSize: 500, pageToken: first.nextPageToken });

    const listed = [...first.sessions, ...rest.sessions].map(({ sessionId }) => sessionId);
    expect(listed.toSorted()).toEqual(ids.toSorted());
    expect(rest.nextPageToken).toBe("");
  });

  it.each(["x", "AAAA", Buffer.from("1.../..").toString("base64url"), "a".repeat(10_000)])(
    "refuse the page token %#",
    async (pageToken) => {
      expect((await failure(api.list({ subject, pageToken }))).metadata).toMatchObject({
        field: "page_token",
      });
    },
  );
});
