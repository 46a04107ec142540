import type { RevocationEvent, WatchMessage } from "#client/base/event.ts";
import type { ValidationReply } from "#client/base/session.ts";
import type { SessionClientOptions } from "#client/options/client-options.ts";
import type { SessionClient } from "#client/session-client.ts";
import type { ValidateOptions } from "#client/validation/validate-options.ts";
import type { Validation } from "#client/validation/validation.ts";
import { onTestFinished } from "vitest";

import { createClientOn } from "../../../kit/clients/on-transport.ts";
import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { TOKEN_VECTORS } from "../../token-vectors.ts";
import { FakeTransport } from "./fake-transport.ts";
import { reply, rev, revoked, session } from "./fixtures.ts";

const [, VECTOR] = TOKEN_VECTORS.tokens;
/** A published test vector, which the client tests use as their token. */
export const TOKEN = VECTOR?.token ?? "";
export const SESSION_ID = VECTOR?.session_id ?? "";
/** A well-formed recovery token for that session. */
export const RECOVERY_TOKEN = `ccr1_${SESSION_ID}${"0".repeat(49)}`;
export const PARTITION = 7;

interface ClientHarness extends AsyncDisposable {
  readonly client: SessionClient;
  readonly transport: FakeTransport;
  readonly clock: ManualClock;
  /** Starts a validation. Its request has been sent when this returns. */
  validate(options?: ValidateOptions): Promise<Validation>;
  /** Caches the token by validating it with a VALID response. */
  warm(): Promise<void>;
  /** Resolves the latest validation, and lets the client process the response. */
  respond(response: ValidationReply): Promise<void>;
}

/** Creates a ready client on a fake transport and clock, with its stream open at sequence 0. */
export async function createHarness(
  options: Partial<SessionClientOptions> = {},
  transport = new FakeTransport(),
): Promise<ClientHarness> {
  const clock = new ManualClock();
  const client = createClientOn(transport, {
    ...(options.tenantIds === undefined ? { tenantId: "acme" } : {}),
    clientName: "test",
    clock,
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
    validate: (validateOptions) => client.validate(TOKEN, validateOptions),
    warm: async () => {
      const result = client.validate(TOKEN);
      transport.lastValidation.reply.resolve(validReply());
      await result;
    },
    respond: async (response) => {
      transport.lastValidation.reply.resolve(response);
      await clock.advanceAsync(0);
    },
    [Symbol.asyncDispose]: () => client.close(),
  };
}

/** Creates a client that has not been used yet, whose Syncs stay pending. */
export function createColdClient(): Pick<ClientHarness, "client" | "transport" | "clock"> {
  const transport = new FakeTransport();
  transport.syncAt = undefined;
  const clock = new ManualClock();
  const client = createClientOn(transport, { tenantId: "acme", clientName: "test", clock });
  onTestFinished(() => client.close());
  return { client, transport, clock };
}

/** A VALID response for `TOKEN`. */
export function validReply(overrides: Partial<ValidationReply> = {}): ValidationReply {
  return reply({
    session: session({ sessionId: SESSION_ID }),
    asOf: rev(0, 1, PARTITION),
    issued: rev(0, 1, PARTITION),
    ...overrides,
  });
}

/** A ROTATED response for `TOKEN`, as of a log sequence. */
export function rotated(sequence: number): ValidationReply {
  return validReply({ outcome: "rotated", session: undefined, asOf: rev(sequence, 1, PARTITION) });
}

/** The event that revokes the session at a log sequence. */
export function ended(sequence: number): RevocationEvent {
  const target = { kind: "session", sessionId: SESSION_ID } as const;
  return revoked(rev(sequence, 1, PARTITION), { target });
}

/** A stream message that covers a range of the session's partition. */
export function batch(
  from: number,
  through: number,
  ...events: RevocationEvent[]
): WatchMessage & { kind: "batch" } {
  const ranges = [{ fromExclusive: rev(from, 1, PARTITION), through: rev(through, 1, PARTITION) }];
  return { kind: "batch", ranges, events };
}
