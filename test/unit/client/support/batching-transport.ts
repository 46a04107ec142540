import type { ValidationReply } from "#client/base/session.js";
import { sessionIdOf } from "#client/base/token.js";
import type { BatchReply, CallOptions, ValidateCall } from "#client/transport/transport.js";

import { fakeToken } from "./fake-token.js";
import { deferred, FakeTransport } from "./fake-transport.js";
import { reply, rev, session } from "./fixtures.js";

/** A `FakeTransport` that also supports batch validation. */
export class BatchingTransport extends FakeTransport {
  readonly batches: {
    calls: readonly ValidateCall[];
    options: CallOptions;
    reply: ReturnType<typeof deferred<BatchReply>>;
  }[] = [];

  async validateBatch(calls: readonly ValidateCall[], options: CallOptions): Promise<BatchReply> {
    const pending = deferred<BatchReply>();
    this.batches.push({ calls, options, reply: pending });
    return await pending.promise;
  }

  get sizes(): number[] {
    return this.batches.map(({ calls }) => calls.length);
  }
}

/** Returns a different token in the partition for each index. */
export function tokenInPartition(partition: number, index: number): string {
  return fakeToken(16 * index + partition).token;
}

/** A VALID response for a token in partition 0, as of a log sequence. */
export function validReplyTo(
  { token }: Pick<ValidateCall, "token">,
  sequence = 0,
): ValidationReply {
  return reply({ session: session({ sessionId: sessionIdOf(token) ?? "" }), asOf: rev(sequence) });
}
