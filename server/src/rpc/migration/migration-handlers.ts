import { ImportResult, type SessionServiceServer, SessionServiceService } from "@coatcheck/proto";

import { toLoggedRpcError, toRpcStatus } from "../../calls/status.ts";
import { withTracedStore } from "../pipeline/call-tracer.ts";
import type { PipelineContext } from "../pipeline/pipeline-context.ts";
import { unary } from "../pipeline/unary.ts";
import type { SessionContext } from "../session/session-context.ts";
import type { MigrationMethod } from "../session/session-service.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { IMPORT_RULES } from "../validation/migration-rules.ts";
import { clockDependentRules } from "../validation/session-rules.ts";
import { exchangeAndIndex, importAndIndex } from "./index-imported.ts";
import { registerMigration } from "./moves.ts";
import { revokeImportedSession } from "./revoke-imported-session.ts";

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
    registerMigration: unary(calls, (request, call) =>
      registerMigration(withTracedStore(context), request, call),
    ),
    revokeImportedSession: unary(calls, (request, call) =>
      revokeImportedSession(withTracedStore(context), request, call),
    ),
  };
}
