import {
  encodeRejection,
  encodeValidateReply,
  validForMs,
} from "#server/rpc/wire/validate-reply.ts";
import { millisToDuration, toWireRevision } from "#server/session/codec/convert.ts";
import { encodeSessionData, sessionOf } from "#server/store/codec/session-codec.ts";
import type { SessionRecord } from "#server/store/commands/session-record.ts";
import type { ValidateReply } from "#server/store/commands/validate-session.ts";
import {
  Session,
  SessionState,
  ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { repetitions } from "../../../../kit/random/scale.ts";

const NOW_MS = 1_800_000_000_123;
const instant = fc.integer({ min: 0, max: 4_000_000_000_000 });
const revision = fc.record({
  partition: fc.integer({ min: 0, max: 15 }),
  generation: fc.maxSafeNat(),
  sequence: fc.maxSafeNat(),
});
const sessionData = fc
  .record({
    sessionId: fc.string(),
    subject: fc.string(),
    amr: fc.array(fc.string(), { maxLength: 3 }),
    aal: fc.integer({ min: 0, max: 3 }),
    origin: fc.string({ maxLength: 20_000 }),
  })
  .map((fields) => Session.create(fields));

const record = fc
  .record({
    data: sessionData.map(encodeSessionData),
    createdAtMs: instant,
    lastSeenAtMs: instant,
    idleTimeoutMs: fc.integer({ min: 0, max: 1_000_000_000 }),
    absoluteDeadlineMs: instant,
    updatedAtMs: instant,
    version: fc.maxSafeNat().map((version) => Math.max(1, version)),
    issued: revision,
    nowMs: instant,
    recordedUses: fc.nat(),
  })
  .map((fields): SessionRecord => ({ ...fields, sessionId: "", state: "active", end: undefined }));

const reply = fc
  .record({
    asOf: revision,
    record,
    authenticatedAtMs: fc.option(instant, { nil: undefined }),
    graceLeftMs: fc.option(fc.integer({ min: 0, max: 600_000 }), { nil: undefined }),
    bindingWarnings: fc.subarray(["ip_address", "user_agent", "device_id"] as const),
    tokenFamily: fc.option(revision, { nil: undefined }),
    touchDueInMs: fc.nat(600_000),
  })
  .map((fields): ValidateReply => ({ ...fields, outcome: "valid", end: undefined }));

const [generated] = await fc.sample(record, { numRuns: 1 });

describe("a spliced reply", () => {
  it("decodes to the same message as the generated encoder's output, for any record", async () => {
    await fc.assert(
      fc.property(reply, fc.boolean(), (input, cacheable) => {
        if (input.record === undefined) throw new Error("no record");
        const bytes = encodeValidateReply(input, { maxStalenessMs: 3000, cacheable });

        expect(ValidateSessionResponse.decode(bytes)).toEqual({
          outcome: ValidationOutcome.VALID,
          session: sessionOf(input.record),
          asOf: toWireRevision(input.asOf),
          issued: toWireRevision(input.record.issued),
          validFor: millisToDuration(validForMs(input.record, input.graceLeftMs)),
          superseded: input.graceLeftMs !== undefined,
          authenticationAge:
            input.authenticatedAtMs === undefined
              ? undefined
              : millisToDuration(Math.max(0, input.record.nowMs - input.authenticatedAtMs)),
          cacheable,
          maxStaleness: { seconds: 3n, nanos: 0 },
          ended: undefined,
          bindingWarnings: input.bindingWarnings,
          tokenFamily: input.tokenFamily && toWireRevision(input.tokenFamily),
          touchDueIn: millisToDuration(input.touchDueInMs),
          delegations: [],
        });
      }),
      { numRuns: repetitions(2_000) },
    );
  });

  it("is not changed by later replies that share its buffer", async () => {
    await fc.assert(
      fc.property(reply, reply, (first, second) => {
        const caching = { maxStalenessMs: 3000, cacheable: true };
        const bytes = encodeValidateReply(first, caching);
        const before = Buffer.from(bytes);

        encodeValidateReply(second, caching);

        expect(bytes.equals(before)).toBe(true);
      }),
      { numRuns: repetitions(200) },
    );
  });
});

describe("a refusal", () => {
  it("carries no session, even if the store returned one", () => {
    const end = {
      reason: "admin",
      atMs: NOW_MS,
      initiatingEntity: "admin",
      reasonUser: "x",
    } as const;
    const revision = { partition: 1, generation: 2, sequence: 3 };
    const bytes = encodeValidateReply(
      {
        asOf: revision,
        record: sample(),
        authenticatedAtMs: NOW_MS,
        graceLeftMs: 1,
        touchDueInMs: 1,
        bindingWarnings: [],
        tokenFamily: revision,
        outcome: "revoked",
        end,
      },
      { maxStalenessMs: 3000, cacheable: true },
    );

    const decoded = ValidateSessionResponse.decode(bytes);

    expect(decoded.session).toBeUndefined();
    expect(decoded).toMatchObject({
      outcome: ValidationOutcome.REVOKED,
      cacheable: false,
      ended: { reasonUser: "x" },
    });
  });

  it("of a malformed token carries only the outcome and the staleness bound", () => {
    expect(ValidateSessionResponse.decode(encodeRejection("malformed", 1500))).toEqual(
      ValidateSessionResponse.create({
        outcome: ValidationOutcome.MALFORMED,
        maxStaleness: { seconds: 1n, nanos: 500_000_000 },
      }),
    );
  });
});

describe("valid_for", () => {
  function at(fields: Partial<SessionRecord>, graceLeftMs?: number): number {
    return validForMs(
      {
        ...sample(),
        nowMs: 1000,
        lastSeenAtMs: 1000,
        idleTimeoutMs: 500,
        absoluteDeadlineMs: 9000,
        ...fields,
      },
      graceLeftMs,
    );
  }

  it("is the least of idle, absolute and grace, and never negative", () => {
    expect(at({})).toBe(500);
    expect(at({ idleTimeoutMs: 0 })).toBe(8000);
    expect(at({ absoluteDeadlineMs: 1200 })).toBe(200);
    expect(at({}, 30)).toBe(30);
    expect(at({ absoluteDeadlineMs: 900 })).toBe(0);
  });
});

describe("session data", () => {
  it("encodes to the same bytes regardless of attribute order", () => {
    const one = Session.create({});
    one.attributes.set("a", "1").set("b", "2");
    const two = Session.create({});
    two.attributes.set("b", "2").set("a", "1");

    expect(encodeSessionData(one).equals(encodeSessionData(two))).toBe(true);
  });

  it("decodes as an active session with the record's own fields", () => {
    expect(sessionOf(sample()).state).toBe(SessionState.ACTIVE);
    expect(sessionOf({ ...sample(), idleTimeoutMs: 0 }).idleExpiresAt).toBeUndefined();
  });
});

function sample(): SessionRecord {
  if (generated === undefined) throw new Error("no sample");
  return generated;
}
