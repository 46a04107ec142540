import { ImportResult, type SessionServiceServer, SessionServiceService } from "@coatcheck/proto";

import type { CallEnvironment } from "../pipeline/call-environment.js";
import { explain } from "../pipeline/explain.js";
import { traced } from "../pipeline/traced.js";
import { unary } from "../pipeline/unary.js";
import type { SessionEnvironment } from "../session/session-environment.js";
import type { MigrationMethod } from "../session/session-service.js";
import { enforceRules } from "../validation/field-rules.js";
import { IMPORT_RULES } from "../validation/migration-rules.js";
import { timedRules } from "../validation/session-rules.js";
import { toRpcStatus } from "../wire/status.js";
import { exchangeAndIndex, importAndIndex } from "./index-imported.js";
import { revokeImportedSession } from "./revoke-imported-session.js";

/** Creates the `SessionService` handlers for migrating sessions from another store. */
export function createMigrationHandlers(
  environment: SessionEnvironment,
  calls: CallEnvironment,
): Pick<Required<SessionServiceServer>, MigrationMethod> {
  const rules = timedRules(() => environment.clock.wallMs()).create;
  function failed(error: unknown): ImportResult {
    const rpcError = explain(error, SessionServiceService.importSessions.path, calls.log);
    return ImportResult.create({ error: toRpcStatus(rpcError) });
  }
  return {
    importSessions: unary(calls, async (request, context) => {
      enforceRules(IMPORT_RULES, request);
      const call = { environment: traced(environment), rules, request, context };
      const results = request.items.map((item) => importAndIndex(call, item).catch(failed));
      return { results: await Promise.all(results) };
    }),
    exchangeSession: unary(calls, (request, context) =>
      exchangeAndIndex(traced(environment), request, context),
    ),
    revokeImportedSession: unary(calls, (request, context) =>
      revokeImportedSession(traced(environment), request, context),
    ),
  };
}
