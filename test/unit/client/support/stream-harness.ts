import type { ValidationReply } from "#client/base/session.ts";
import { sessionIdOf } from "#client/base/token.ts";
import type { SessionClientOptions } from "#client/options/client-options.ts";
import { validationStream } from "#client/transport/streamed-calls.ts";
import type { OutgoingValidation } from "#client/transport/transport.ts";
import { toDuration, toRevision } from "#client/transport/wire-values.ts";
import {
  SessionState,
  type StreamValidationsResponse,
  ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";

import { createHarness } from "./client-harness.ts";
import { FakeTransport } from "./fake-transport.ts";
import { FakeValidationChannel, type WrittenItem } from "./fake-validation-streams.ts";
import { L_MS, rev } from "./fixtures.ts";

export type ItemResult = StreamValidationsResponse["items"][number];

/** Creates a client whose cache misses use the real queue and streams, on a fake channel. */
export async function createStreamHarness(
  options: Partial<SessionClientOptions> = {},
  fake = new FakeTransport(),
) {
  const transport = Object.assign(fake, {
    streamValidation: (outgoing: OutgoingValidation): Promise<ValidationReply> => send(outgoing),
    close: () => {
      context.open.cancelAll();
    },
  });
  const harness = await createHarness(options, transport);
  const channel = new FakeValidationChannel();
  const context = { ...channel.context(harness.clock), logger: options.logger };
  const send = validationStream(context, (call, callOptions) =>
    transport.validate(call, callOptions),
  );
  return { ...harness, channel, budget: context.retries.budget };
}

/** The result for an item, as of a log sequence. */
export function resultOf(
  { id, request }: WrittenItem,
  sequence = 0,
  outcome: ValidationOutcome = ValidationOutcome.VALID,
): ItemResult {
  const sessionId = sessionIdOf(request?.token ?? "") ?? "";
  const partition = Number.parseInt(sessionId.slice(0, 2), 16);
  const value = ValidateSessionResponse.create({
    outcome,
    session: { sessionId, tenantId: "acme", subject: "ada", state: SessionState.ACTIVE },
    asOf: toRevision(rev(sequence, 1, partition)),
    issued: toRevision(rev(0, 1, partition)),
    validFor: toDuration(3_600_000),
    maxStaleness: toDuration(L_MS),
    cacheable: true,
  });
  return { id, result: { $case: "response", value } };
}

export function failureOf({ id }: WrittenItem, code: number): ItemResult {
  return { id, result: { $case: "status", value: { code, message: "failed", details: [] } } };
}
