import {
  CreateSessionRequest,
  type ForeignSession,
  ImportResult,
  RotateSessionResponse,
} from "@coatcheck/proto";

import { invoke, type SessionApi } from "./session-api.js";

/** A session by its id in another store. */
interface Old {
  readonly tenantId: string;
  readonly foreignId: string;
}

type Item = Partial<Omit<ForeignSession, "session">> & { session?: Partial<CreateSessionRequest> };

/** Imports a session, of alice unless the item says otherwise. */
export async function importOne(
  { client }: SessionApi,
  { tenantId, foreignId }: Old,
  item: Item = {},
): Promise<ImportResult> {
  const session = { ...CreateSessionRequest.create({ subject: "alice" }), ...item.session };
  const items: ForeignSession[] = [{ foreignId, idleExpiresAt: undefined, ...item, session }];
  const { results } = await invoke(client.importSessions.bind(client), {
    tenantId,
    items,
    dryRun: false,
  });
  return results[0] ?? ImportResult.create();
}

/** Exchanges an old id. */
export async function exchange(
  { client }: SessionApi,
  old: Old,
  requestId = "",
): Promise<RotateSessionResponse> {
  const { rotation } = await invoke(client.exchangeSession.bind(client), { ...old, requestId });
  return rotation ?? RotateSessionResponse.create();
}

/** Passes on a logout in the other store. */
export async function logOut({ client }: SessionApi, old: Old): Promise<void> {
  await invoke(client.revokeImportedSession.bind(client), old);
}
