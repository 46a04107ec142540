// The schedules of `test/guarantee/schedules` drive the cache alone. These drive a whole client through
// responses that are late, reordered, lost or overtaken by revocations.

import type { ValidationReply } from "#client/base/session.ts";
import { sessionIdOf } from "#client/base/token.ts";
import type { ValidateCall } from "#client/transport/transport.ts";
import type { Validation } from "#client/validation/validation.ts";
import { ValidationOutcome } from "@coatcheck/proto";
import { status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { SEED } from "../../../kit/random/seed.ts";
import { pick, seededRandom } from "../../../kit/random/seeded-random.ts";
import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { createHarness } from "../support/client-harness.ts";
import { authorityError, FakeTransport } from "../support/fake-transport.ts";
import type { FakeValidationCall, WrittenItem } from "../support/fake-validation-streams.ts";
import { L_MS, range, reply, rev, revoked } from "../support/fixtures.ts";
import { tokenInPartition, validReplyTo } from "../support/partition-tokens.ts";
import {
  createStreamHarness,
  failureOf,
  resultOf,
  type ItemResult,
} from "../support/stream-harness.ts";

const SCHEDULES = 60;
const STEPS = 60;
const TOKENS = Array.from({ length: 24 }, (_, index) => tokenInPartition(0, index));
const DELAYS_MS = [0, 0, 1, 2, 4, 6, 40, 400, 2_000];
const CREDITS = [1, 2, 8, 256];
const STREAM_FAILURES = [status.UNAVAILABLE, status.CANCELLED, status.UNKNOWN];
const FAILURES = [
  authorityError("unreachable"),
  authorityError("internal"),
  authorityError("rate-limited", 20),
];

/** An authority behind a network that can deliver after any deadline. */
class SlowAuthority extends FakeTransport {
  readonly ends = new Map<string, { atMs: number; isDelivered: boolean }>();
  clock = new ManualClock();
  /** The number of validations that arrived on a stream. */
  items = 0;
  unaryCalls = 0;
  readonly violations: string[] = [];
  readonly #random: () => number;

  constructor(random: () => number) {
    super();
    this.#random = random;
  }

  override async validate(call: ValidateCall): Promise<ValidationReply> {
    this.unaryCalls += 1;
    return await this.#exchange(() => this.#replyTo(call));
  }

  /** Serves a stream: each item takes its own time, and any response may change the credit. */
  serve(call: FakeValidationCall): void {
    const stream = { credit: 16, lastId: 0, outstanding: 0 };
    call.on("written", (items: readonly WrittenItem[]) => {
      this.items += items.length;
      stream.outstanding += items.length;
      if (stream.outstanding > stream.credit) this.violations.push("the credit was exceeded");
      for (const item of items) {
        if (item.id <= stream.lastId) this.violations.push("an id was reused");
        stream.lastId = item.id;
        const served = this.#serveItem(item).then((result) => {
          stream.outstanding -= 1;
          stream.credit = pick(this.#random, CREDITS);
          const chance = this.#random();
          if (chance < 0.04) call.fail(pick(this.#random, STREAM_FAILURES));
          // A call that has failed still gets responses, which the client must ignore.
          const results = chance > 0.98 ? [result, result] : [result];
          call.respond({ items: results, credit: stream.credit, retiring: chance > 0.95 });
        });
        served.catch((error: unknown) => this.violations.push(String(error)));
      }
    });
  }

  /** Revokes a token. The stream loses half of the events. */
  end(token: string): void {
    if (this.ends.has(token)) return;
    const isDelivered = this.#random() < 0.5;
    const { size } = this.ends.set(token, { atMs: this.clock.monotonicMs(), isDelivered });
    const target = { kind: "session", sessionId: sessionIdOf(token) ?? "" } as const;
    const events = [revoked(rev(size), { target })];
    if (isDelivered) this.emit({ kind: "batch", ranges: [range(size - 1, size)], events });
  }

  #replyTo(call: ValidateCall): ValidationReply {
    if (!this.ends.has(call.token)) return validReplyTo(call, this.ends.size);
    return reply({ outcome: "revoked", session: undefined, asOf: rev(this.ends.size) });
  }

  async #serveItem(item: WrittenItem): Promise<ItemResult> {
    await this.#travel();
    const isRevoked = this.ends.has(item.request?.token ?? "");
    const outcome = isRevoked ? ValidationOutcome.REVOKED : ValidationOutcome.VALID;
    const result = resultOf(item, this.ends.size, outcome);
    await this.#travel();
    return this.#random() < 0.1 ? failureOf(item, status.UNAVAILABLE) : result;
  }

  #failure() {
    return this.#random() < 0.1 ? pick(this.#random, FAILURES) : undefined;
  }

  async #exchange<T>(serve: () => T): Promise<T> {
    await this.#travel();
    const result = serve();
    await this.#travel();
    const failure = this.#failure();
    if (failure !== undefined) throw failure;
    return result;
  }

  async #travel(): Promise<void> {
    await new Promise<void>((resolve) =>
      this.clock.setTimer(pick(this.#random, DELAYS_MS), resolve),
    );
  }
}

/** Describes how a result that is returned now violates the guarantee, if it does. */
function faultOf({ ends, clock }: SlowAuthority, token: string, result: Validation) {
  const end = ends.get(token);
  if (result.kind === "invalid" && end === undefined) return "a live session was refused";
  if (result.kind !== "valid") return undefined;
  if (result.session.sessionId !== sessionIdOf(token)) return "the result is for another session";
  if (result.ageMs > L_MS) return "the proof is older than the bound";
  if (end === undefined) return undefined;
  if (end.isDelivered) return "the end was known";
  return clock.monotonicMs() - result.ageMs > end.atMs
    ? "the proof is older than it says"
    : undefined;
}

async function onStreams(authority: SlowAuthority) {
  const harness = await createStreamHarness({}, authority);
  harness.channel.onCall = (call) => {
    authority.serve(call);
  };
  return harness;
}

describe.each([
  ["streams", onStreams, "items"],
  ["unary calls", (authority: SlowAuthority) => createHarness({}, authority), "unaryCalls"],
] as const)("the staleness bound with %s", (_, start, counter) => {
  it("holds under every schedule, and every caller is answered (R1, P-112)", async () => {
    const random = seededRandom(SEED);
    const seen = { items: 0, valid: 0, invalid: 0, unavailable: 0, stale: 0 };
    for (let schedule = 0; schedule < SCHEDULES; schedule += 1) {
      const authority = new SlowAuthority(random);
      await using harness = await start(authority);
      const { client, clock } = harness;
      authority.clock = clock;
      authority.syncAt = undefined;
      const faults: Promise<string | undefined>[] = [];
      for (let step = 0; step < STEPS; step += 1) {
        if (random() < 0.3) authority.end(pick(random, TOKENS));
        for (const token of TOKENS.filter(() => random() < 0.15)) {
          const fault = client.validate(token).then((result) => {
            seen[result.kind] += 1;
            return faultOf(authority, token, result);
          });
          faults.push(fault);
        }
        await clock.advanceAsync(pick(random, DELAYS_MS));
      }
      await clock.advanceAsync(10 * L_MS);
      expect(client.status().inFlight, `seed ${SEED}`).toBe(0);
      expect((await Promise.all(faults)).filter(Boolean), `seed ${SEED}`).toEqual([]);
      expect(authority.violations, `seed ${SEED}`).toEqual([]);
      seen.items += authority[counter];
    }
    expect(Math.min(seen.items, seen.valid, seen.invalid, seen.unavailable)).toBeGreaterThan(
      SCHEDULES,
    );
  });
});
