import type { ValidationReply } from "#client/base/session.js";
import { sessionIdOf } from "#client/base/token.js";
import type { BatchReply, ValidateCall, CallOptions } from "#client/transport/transport.js";

import { FakeTransport, pending } from "./fake-transport.js";
import { reply, rev, session } from "./fixtures.js";
import { madeUpToken } from "./made-up-token.js";

/** An authority that a test plays, and that takes batches. */
export class BatchingTransport extends FakeTransport {
  readonly batches: {
    calls: readonly ValidateCall[];
    options: CallOptions;
    reply: ReturnType<typeof pending<BatchReply>>;
  }[] = [];

  async validateBatch(calls: readonly ValidateCall[], options: CallOptions): Promise<BatchReply> {
    const answer = pending<BatchReply>();
    this.batches.push({ calls, options, reply: answer });
    return await answer.promise;
  }

  get sizes(): number[] {
    return this.batches.map(({ calls }) => calls.length);
  }
}

/** A token of a partition; one for each index. */
export function tokenIn(partition: number, index: number): string {
  return madeUpToken(16 * index + partition).token;
}

/** The answer that a token of partition 0 is valid, computed at a sequence. */
export function yesTo({ token }: Pick<ValidateCall, "token">, sequence = 0): ValidationReply {
  return reply({ session: session({ sessionId: sessionIdOf(token) ?? "" }), asOf: rev(sequence) });
}
