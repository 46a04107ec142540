import {
  type ExchangeSessionRequest,
  type ExchangeSessionResponse,
  type ForeignSession,
  ImportOutcome,
  type ImportResult,
} from "@coatcheck/proto";

import { sessionOf } from "../../store/codec/session-codec.ts";
import { afterFirstWrite } from "../../store/steps.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { admitLogin, indexSession } from "../provider/provider-login.ts";
import { refuse } from "../session/requested-rotation.ts";
import type { SessionContext } from "../session/session-context.ts";
import { exchangeSession } from "./exchange-session.ts";
import { importSession } from "./import-sessions.ts";

/**
 * Imports a session, and indexes it if it has a provider login. If a logout covers that login, the
 * session is imported and then revoked, so that no later import can revive it.
 */
export async function importAndIndex(
  call: Parameters<typeof importSession>[0],
  item: ForeignSession,
): Promise<ImportResult> {
  const { context, request, call: admitted } = call;
  const provider = item.session?.provider;
  if (provider === undefined || request.dryRun) return await importSession(call, item);
  await admitLogin(context, { tenantId: request.tenantId, provider });
  const result = await importSession(call, item);
  if (result.outcome !== ImportOutcome.IMPORTED && result.outcome !== ImportOutcome.PRESENT) {
    return result;
  }
  const record = await afterFirstWrite(
    context.store.read(result.sessionId, undefined, { decrypt: false }),
  );
  const isLive = await indexSession(context, record && sessionOf(record), admitted);
  return isLive ? result : { ...result, outcome: ImportOutcome.ENDED, shortened: false };
}

/**
 * Exchanges an old session id for a token. It indexes the session again, because the import may
 * have stopped before that step.
 */
export async function exchangeAndIndex(
  context: SessionContext,
  request: ExchangeSessionRequest,
  call: AdmittedCall,
): Promise<ExchangeSessionResponse> {
  const response = await exchangeSession(context, request, call);
  const isLive = await indexSession(context, response.rotation?.session, call);
  return isLive ? response : { ...response, rotation: refuse("revoked", undefined) };
}
