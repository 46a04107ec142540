import {
  type BatchValidateSessionsRequest,
  BatchValidateSessionsResponse,
  type CreateSessionRequest,
  type CreateSessionResponse,
  type RotateSessionRequest,
  type RotateSessionResponse,
  type SessionServiceServer,
  SessionServiceService,
  type ValidateSessionRequest,
  ValidateSessionResponse,
} from "@coatcheck/proto";
import type { handleUnaryCall } from "@grpc/grpc-js";

import type { AdmittedCall } from "../pipeline/admitted-call.js";
import { withTracedStore } from "../pipeline/call-tracer.js";
import type { PipelineContext } from "../pipeline/pipeline-context.js";
import { unary } from "../pipeline/unary.js";
import { tenantOfRotation, withProviderLogin } from "../provider/provider-login.js";
import { revokeProviderSessions } from "../provider/revoke-provider-sessions.js";
import { enforceRules, type RuleTable } from "../validation/field-rules.js";
import { revokeTenantRules } from "../validation/revoke-rules.js";
import { timedRules } from "../validation/session-rules.js";
import { toLoggedRpcError } from "../wire/status.js";
import { batchValidateSessions } from "./batch-validate-sessions.js";
import { createSession } from "./create-session.js";
import { getSession } from "./get-session.js";
import { listSessions } from "./list-sessions.js";
import { lookupSessions } from "./lookup-sessions.js";
import { recoverSession } from "./recover-session.js";
import { reportRefusals } from "./report-refusals.js";
import { revokeSession } from "./revoke-session.js";
import { revokeSubjectSessions } from "./revoke-subject-sessions.js";
import { revokeTenantSessions } from "./revoke-tenant-sessions.js";
import { rotateSession } from "./rotate-session.js";
import type { SessionContext } from "./session-context.js";
import { touchSessions } from "./touch-sessions.js";
import { updateSession } from "./update-session.js";
import { validateSession } from "./validate-session.js";

type HotMethod = "validateSession" | "batchValidateSessions";

/** The methods whose handlers are in `rpc/migration`. */
export type MigrationMethod = "importSessions" | "exchangeSession" | "revokeImportedSession";

/** The service's handlers. The two validation methods return already encoded responses. */
type SessionHandlers = Pick<
  Required<SessionServiceServer>,
  Exclude<keyof SessionServiceService, HotMethod | MigrationMethod | "streamValidations">
> & {
  readonly validateSession: handleUnaryCall<
    ValidateSessionRequest,
    ValidateSessionResponse | Buffer
  >;
  readonly batchValidateSessions: handleUnaryCall<
    BatchValidateSessionsRequest,
    BatchValidateSessionsResponse | Buffer
  >;
};

/** The generated service definition, changed to pass encoded responses through. */
export const sessionServiceDefinition = {
  ...SessionServiceService,
  validateSession: {
    ...SessionServiceService.validateSession,
    responseSerialize: (value: ValidateSessionResponse | Buffer): Buffer =>
      Buffer.isBuffer(value) ? value : Buffer.from(ValidateSessionResponse.encode(value).finish()),
  },
  batchValidateSessions: {
    ...SessionServiceService.batchValidateSessions,
    responseSerialize: (value: BatchValidateSessionsResponse | Buffer): Buffer =>
      Buffer.isBuffer(value)
        ? value
        : Buffer.from(BatchValidateSessionsResponse.encode(value).finish()),
  },
  streamValidations: {
    ...SessionServiceService.streamValidations,
    responseSerialize: (value: Buffer): Buffer => value,
  },
};

/** Creates the handlers of `SessionService`. Each delegates to the file named after its method. */
export function createSessionService(
  environment: SessionContext,
  calls: PipelineContext,
): SessionHandlers {
  const rules = timedRules(() => environment.clock.wallMs());
  const tenantRules = revokeTenantRules(() => environment.clock.wallMs());
  const batchPath = SessionServiceService.batchValidateSessions.path;
  return {
    createSession: unary(calls, async (request, context) => {
      enforceRules(rules.create, request);
      return await create(withTracedStore(environment), request, context);
    }),
    validateSession: unary(calls, (request, context) =>
      validateSession(withTracedStore(environment), request, context),
    ),
    batchValidateSessions: unary(calls, (request, { caller, callerKey, origin }) =>
      batchValidateSessions(withTracedStore(environment), request, {
        caller,
        callerKey,
        origin,
        explain: (error) => toLoggedRpcError(error, batchPath, calls.log),
        onRefused: (item, rpcError) => {
          calls.deniedCalls.recordItem(origin, item, rpcError);
        },
      }),
    ),
    touchSessions: unary(calls, (request, { caller }) =>
      touchSessions(withTracedStore(environment), request, caller),
    ),
    reportRefusals: unary(calls, (request, { origin }) =>
      Promise.resolve(reportRefusals(environment, request, origin)),
    ),
    getSession: unary(calls, (request, { caller }) =>
      getSession(withTracedStore(environment), request, caller),
    ),
    listSessions: unary(calls, (request) => listSessions(withTracedStore(environment), request)),
    lookupSessions: unary(calls, (request, context) =>
      lookupSessions(withTracedStore(environment), request, context),
    ),
    updateSession: unary(calls, (request, context) =>
      updateSession(withTracedStore(environment), request, context),
    ),
    rotateSession: unary(calls, (request, context) =>
      rotate(withTracedStore(environment), rules.rotate, { request, context }),
    ),
    revokeSession: unary(calls, (request, context) =>
      revokeSession(withTracedStore(environment), request, context),
    ),
    revokeSubjectSessions: unary(calls, (request, context) =>
      revokeSubjectSessions(withTracedStore(environment), request, context),
    ),
    revokeTenantSessions: unary(calls, async (request, context) => {
      enforceRules(tenantRules, request);
      return await revokeTenantSessions(withTracedStore(environment), request, context);
    }),
    revokeProviderSessions: unary(calls, (request, context) =>
      revokeProviderSessions(withTracedStore(environment), request, context),
    ),
    recoverSession: unary(calls, (request, context) =>
      recoverSession(withTracedStore(environment), request, context),
    ),
  };
}

/** Creates a session, and indexes it if the request has a provider login. */
function create(
  environment: SessionContext,
  request: CreateSessionRequest,
  context: AdmittedCall,
): Promise<CreateSessionResponse> {
  const { tenantId, provider } = request;
  if (provider === undefined) return createSession(environment, request, context);
  return withProviderLogin(environment, { tenantId, provider, context }, () =>
    createSession(environment, request, context),
  );
}

/** Rotates a token, and indexes the resulting session if the request has a provider login. */
async function rotate(
  environment: SessionContext,
  rules: RuleTable<RotateSessionRequest>,
  call: { readonly request: RotateSessionRequest; readonly context: AdmittedCall },
): Promise<RotateSessionResponse> {
  const { request, context } = call;
  const { provider } = request;
  if (provider === undefined) return await rotateSession(environment, rules, call);
  enforceRules(rules, request);
  return await withProviderLogin(
    environment,
    { tenantId: await tenantOfRotation(environment, request, context), provider, context },
    () => rotateSession(environment, rules, call),
  );
}
