// Tests the idle timeout end to end (S-17). The default policy has a timeout of 30 minutes, and
// stores a touch once a minute.

import { systemClock } from "#client/base/clock.ts";
import type { Authority } from "#server/authority/create-authority.ts";
import { floorMillis } from "#server/session/codec/convert.ts";
import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import { TouchMode, ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import type { SessionApi } from "../../kit/clients/session-api.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

const MINUTE_MS = 60_000;
const TEN_O_CLOCK = Date.UTC(2020, 0, 1, 10);
const { VALID, EXPIRED_IDLE } = ValidationOutcome;

let clock: ManualClock;
let authority: Authority;
let api: SessionApi;

beforeEach(async () => {
  clock = new ManualClock(TEN_O_CLOCK);
  authority = await deployment.startAuthority({
    // After each jump of the clock, the SDK needs a Sync to renew its lease.
    ...PRODUCTION_TIMING.authority,
    createStore: (options) => createMemoryStore({ ...options, clock, reapIntervalMs: 0 }),
  });
  api = deployment.api(authority);
});

async function peekAfter(minutes: number, token: string): Promise<ValidationOutcome> {
  clock.advance(minutes * MINUTE_MS);
  return (await api.validate(token, { touch: TouchMode.PEEK })).outcome;
}

it("slides the idle timeout: a session created at 10:00 and used at 10:29 is valid at 10:30", async () => {
  const { token } = await api.create();
  clock.advance(29 * MINUTE_MS);
  await api.validate(token);

  expect([await peekAfter(1, token), await peekAfter(29, token)]).toEqual([VALID, EXPIRED_IDLE]);
});

it("keeps a session alive for four idle timeouts by cache hits, and expires it once they stop", async () => {
  // The service's clock runs normally, and also jumps whenever the store's clock does.
  const service = deployment.sdk(authority, {
    touchFlushMs: 100,
    clock: {
      ...systemClock,
      monotonicMs: () => systemClock.monotonicMs() + clock.wallMs() - TEN_O_CLOCK,
    },
  });
  const { token, session } = await api.create();

  for (let round = 0; round < 3; round += 1) {
    // A validation reaches the authority only every 40 minutes, which exceeds the idle timeout.
    await warmCache(service, token);
    clock.advance(20 * MINUTE_MS);
    await eventually(() => service.peek(token)?.kind === "valid");
    await eventually(async () => {
      const seenAt = (await api.get(session?.sessionId ?? "")).session?.lastSeenAt;
      return seenAt !== undefined && floorMillis(seenAt) > clock.wallMs() - MINUTE_MS;
    });
    expect(await peekAfter(20, token)).toBe(VALID);
  }

  expect([await peekAfter(9, token), await peekAfter(1, token)]).toEqual([VALID, EXPIRED_IDLE]);
});
