import { readFileSync } from "node:fs";

import type { RevocationEvent, WatchMessage } from "#client/base/event.js";
import type { ValidationReply } from "#client/base/session.js";
import type { SessionClientOptions } from "#client/options/client-options.js";
import { createSessionClient, type SessionClient } from "#client/session-client.js";
import type { ValidateOptions } from "#client/validation/validate-options.js";
import type { Validation } from "#client/validation/validation.js";

import { ManualClock } from "../../../kit/time/manual-clock.js";
import { FakeTransport } from "./fake-transport.js";
import { reply, rev, revoked, session } from "./fixtures.js";

const PUBLISHED = new URL("../../../../proto/vectors/tokens.json", import.meta.url);
const [, VECTOR] = (
  JSON.parse(readFileSync(PUBLISHED, "utf8")) as { tokens: { session_id: string; token: string }[] }
).tokens;
/** A published token, which every test of a client is about. */
export const TOKEN = VECTOR?.token ?? "";
/** The session that it names. */
export const SESSION_ID = VECTOR?.session_id ?? "";
/** A text of the shape of that session's recovery token. */
export const RECOVERY_TOKEN = `ccr1_${SESSION_ID}${"0".repeat(49)}`;
/** The partition of that session. */
export const PARTITION = 7;

/** A client, and the clock and authority that a test plays. */
interface Bench extends AsyncDisposable {
  readonly client: SessionClient;
  readonly transport: FakeTransport;
  readonly clock: ManualClock;
  /** Starts a validation whose question has been sent when this returns. */
  ask(options?: ValidateOptions): Promise<Validation>;
  /** Validates, with the authority saying yes. */
  warm(): Promise<void>;
}

/** Creates a client that is ready, with its stream open at the beginning of the log. */
export async function createBench(
  options: Partial<SessionClientOptions> = {},
  transport = new FakeTransport(),
): Promise<Bench> {
  const clock = new ManualClock();
  const client = createSessionClient({
    target: "",
    ...(options.tenantIds === undefined ? { tenantId: "acme" } : {}),
    clientName: "test",
    clock,
    transport,
    randomness: {
      fraction: () => 0.5,
      requestId: () => "request",
      secret: () => Buffer.alloc(32),
    },
    ...options,
  });
  const waiting = client.ready();
  await clock.advanceAsync(0);
  await waiting;
  transport.emitOpened();
  return {
    client,
    transport,
    clock,
    ask: (given) => client.validate(TOKEN, given),
    warm: async () => {
      const answer = client.validate(TOKEN);
      transport.lastValidation.reply.resolve(yes());
      await answer;
    },
    [Symbol.asyncDispose]: () => client.close(),
  };
}

/** The authority's answer that the token is valid. */
export function yes(overrides: Partial<ValidationReply> = {}): ValidationReply {
  return reply({
    session: session({ sessionId: SESSION_ID }),
    asOf: rev(0, 1, PARTITION),
    issued: rev(0, 1, PARTITION),
    ...overrides,
  });
}

/** The authority's answer, at a sequence, that the token was rotated. */
export function rotated(sequence: number): ValidationReply {
  return yes({ outcome: "rotated", session: undefined, asOf: rev(sequence, 1, PARTITION) });
}

/** The event, at a sequence, that ends the session. */
export function ended(sequence: number): RevocationEvent {
  const target = { kind: "session", sessionId: SESSION_ID } as const;
  return revoked(rev(sequence, 1, PARTITION), { target });
}

/** The message of the stream that brings a stretch of the session's partition. */
export function batch(
  from: number,
  through: number,
  ...events: RevocationEvent[]
): WatchMessage & { kind: "batch" } {
  const ranges = [{ fromExclusive: rev(from, 1, PARTITION), through: rev(through, 1, PARTITION) }];
  return { kind: "batch", ranges, events };
}
