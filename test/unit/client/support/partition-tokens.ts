import type { ValidationReply } from "#client/base/session.ts";
import { sessionIdOf } from "#client/base/token.ts";
import type { ValidateCall } from "#client/transport/transport.ts";

import { fakeToken } from "./fake-token.ts";
import { reply, rev, session } from "./fixtures.ts";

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
