import { fromSyncResponse, fromWatchResponse } from "#client/transport/revocation-messages.ts";
import {
  Reset,
  ResetReason,
  RevocationEvent,
  RevocationEventKind,
  Session,
  SessionState,
  SyncRevocationsResponse,
  WatchRevocationsResponse,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

const ACTIVE = Session.create({
  sessionId: "00aaaaaaaaaaaaaaaaaaaaaa",
  state: SessionState.ACTIVE,
});

describe("an event", () => {
  const revision = { partition: 0, generation: 1n, sequence: 1n };

  it("of an unknown target or kind is decoded as a change, which invalidates the cache", () => {
    const unknownTarget = RevocationEvent.create({ revision, kind: RevocationEventKind.REVOKED });
    const unknownKind = RevocationEvent.create({
      revision,
      target: { $case: "session", value: { sessionId: ACTIVE.sessionId } },
    });
    const { events } = fromSyncResponse(
      SyncRevocationsResponse.create({ events: [unknownTarget, unknownKind] }),
    );

    expect(events).toMatchObject([
      { kind: "changed", target: { kind: "all" } },
      { kind: "changed", target: { kind: "session" } },
    ]);
  });

  it("in an unknown kind of message is skipped without ending the stream (F-28)", () => {
    expect(fromWatchResponse(WatchRevocationsResponse.create({}))).toBeUndefined();
  });
});

describe("a reset", () => {
  it("keeps its reason on the stream and in a Sync, and an unknown reason becomes unspecified", () => {
    const resets = [
      ResetReason.UNSPECIFIED,
      ResetReason.TOO_OLD,
      ResetReason.HISTORY_FORKED,
      77 as ResetReason,
    ].map((reason) => Reset.create({ reason }));

    const reasons = ["unspecified", "too-old", "history-forked", "unspecified"];
    const synced = fromSyncResponse(SyncRevocationsResponse.create({ resets }));
    expect(synced.resets.map(({ reason }) => reason)).toEqual(reasons);
    const streamed = resets.map((value) =>
      fromWatchResponse(WatchRevocationsResponse.create({ body: { $case: "reset", value } })),
    );
    expect(streamed).toMatchObject(reasons.map((reason) => ({ kind: "reset", reset: { reason } })));
  });
});
