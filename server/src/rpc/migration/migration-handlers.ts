import { ImportResult, type SessionServiceServer, SessionServiceService } from "@coatcheck/proto";

import type { CallEnvironment } from "../calls/call-environment.js";
import { explain } from "../calls/explain.js";
import { traced } from "../calls/traced.js";
import { unary } from "../calls/unary.js";
import { enforceRules } from "../rules/field-rules.js";
import { IMPORT_RULES } from "../rules/migration-rules.js";
import { timedRules } from "../rules/session-rules.js";
import type { SessionEnvironment } from "../session/session-environment.js";
import type { MigrationMethod } from "../session/session-service.js";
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
