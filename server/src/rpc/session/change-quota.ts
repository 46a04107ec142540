import { Session } from "@coatcheck/proto";

import type { Precondition } from "../../store/commands/common.ts";
import type { SessionContext } from "./session-context.ts";

/** True if the session exists and has no subject, so that its changes use the visitors' quota. */
export async function isAnonymous(
  { store }: SessionContext,
  sessionId: string,
  precondition: Precondition | undefined,
): Promise<boolean> {
  const record = await store.read(sessionId, precondition, { decrypt: false });
  return record !== undefined && Session.decode(record.data).subject === "";
}
