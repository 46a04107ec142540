import type { Span } from "@opentelemetry/api";

import type { Clock } from "../base/clock.js";
import { isShed, SessionAuthorityError, toSessionAuthorityError } from "../base/errors.js";
import type { ValidationReply } from "../base/session.js";
import { activeSpans } from "../tracing/spans.js";
import type { OutgoingValidation, Transport } from "./transport.js";

/** The largest batch that a custom transport receives. */
const BATCH_ITEMS_MAX = 32;

/** Sends one cache miss to the authority. Rejects with a `SessionAuthorityError`. */
export type SendValidation = (outgoing: OutgoingValidation) => Promise<ValidationReply>;

/** Chooses how cache misses are sent: over a stream, in a custom transport's batches, or singly. */
export function validationSender(
  transport: Transport,
  { clock, batching }: { readonly clock: Clock; readonly batching: boolean },
): SendValidation {
  // A mock that is a `Proxy` returns a function for any name, but does not own it.
  const isStreaming = batching && Object.hasOwn(transport, "streamValidation");
  if (isStreaming && transport.streamValidation !== undefined) return transport.streamValidation;
  if (batching && transport.validateBatch !== undefined) return batchSender(transport, clock);
  return (outgoing) => sendUnary(transport, outgoing, outgoing.deadlineMs);
}

async function sendUnary(
  transport: Transport,
  { call, onSend }: OutgoingValidation,
  deadlineMs: number,
): Promise<ValidationReply> {
  onSend();
  return await transport.validate(call, { deadlineMs });
}

/** Passes the misses of one partition that start in the same tick to `validateBatch`. */
function batchSender(transport: Transport, clock: Clock): SendValidation {
  const openBatches = new Map<number, ReturnType<typeof startBatch>>();

  function startBatch(partition: number) {
    const items: OutgoingValidation[] = [];
    const parents: Span[] = [];
    const replies = Promise.resolve().then(async () => {
      openBatches.delete(partition);
      if (items.length === 1) return undefined;
      for (const { onSend } of items) onSend();
      const deadlineMs = Math.min(...items.map((item) => item.deadlineMs));
      const calls = items.map(({ call }) => call);
      return await transport.validateBatch?.(calls, { deadlineMs, parents });
    });
    return { items, parents, replies: replies.catch(toSessionAuthorityError) };
  }

  return async (outgoing) => {
    const { call, partition, deadlineMs } = outgoing;
    // A batch does not accept `anyTenant`, and with `minRevision` one item would delay the others.
    if (call.anyTenant !== undefined || call.minRevision !== undefined) {
      return await sendUnary(transport, outgoing, deadlineMs);
    }
    const endsAtMs = clock.monotonicMs() + deadlineMs;
    let batch = openBatches.get(partition);
    if (batch === undefined || batch.items.length === BATCH_ITEMS_MAX) {
      openBatches.set(partition, (batch = startBatch(partition)));
    }
    batch.parents.push(...activeSpans());
    const index = batch.items.push(outgoing) - 1;
    const replies = await batch.replies;
    const reply = replies instanceof SessionAuthorityError ? replies : replies?.[index];
    const leftMs = endsAtMs - clock.monotonicMs();
    if (reply instanceof SessionAuthorityError) {
      // A failed batch says nothing about its items, unless the authority is shedding load.
      const mayRetry =
        reply === replies ? !isShed(reply) : reply.retryable || reply.reason === "internal";
      if (!mayRetry || leftMs <= deadlineMs / 10) throw reply;
    } else if (reply !== undefined) return reply;
    return await sendUnary(transport, outgoing, Math.max(1, leftMs));
  };
}
