import { ImportResult, type SessionServiceServer, SessionServiceService } from "@coatcheck/proto";

import { toLoggedRpcError, toRpcStatus } from "../../calls/status.js";
import { withTracedStore } from "../pipeline/call-tracer.js";
import type { PipelineContext } from "../pipeline/pipeline-context.js";
import { unary } from "../pipeline/unary.js";
import type { SessionContext } from "../session/session-context.js";
import type { MigrationMethod } from "../session/session-service.js";
import { enforceRules } from "../validation/field-rules.js";
import { IMPORT_RULES } from "../validation/migration-rules.js";
import { clockDependentRules } from "../validation/session-rules.js";
import { exchangeAndIndex, importAndIndex } from "./index-imported.js";
import { revokeImportedSession } from "./revoke-imported-session.js";

/** Creates the `SessionService` handlers for migrating sessions from another store. */
export function createMigrationHandlers(
  context: SessionContext,
  calls: PipelineContext,
): Pick<SessionServiceServer, MigrationMethod> {
  const rules = clockDependentRules(() => context.clock.wallMs()).create;
  function failed(error: unknown): ImportResult {
    const rpcError = toLoggedRpcError(error, SessionServiceService.importSessions.path, calls.log);
    return ImportResult.create({ error: toRpcStatus(rpcError) });
  }
  return {
    importSessions: unary(calls, async (request, call) => {
      enforceRules(IMPORT_RULES, request);
      const batch = { context: withTracedStore(context), rules, request, call };
      const results = request.items.map((item) => importAndIndex(batch, item).catch(failed));
      return { results: await Promise.all(results) };
    }),
    exchangeSession: unary(calls, (request, call) =>
      exchangeAndIndex(withTracedStore(context), request, call),
    ),
    revokeImportedSession: unary(calls, (request, call) =>
      revokeImportedSession(withTracedStore(context), request, call),
    ),
  };
}
