import {
  type BatchValidateSessionsRequest,
  BatchValidateSessionsResponse,
  type CreateSessionRequest,
  type CreateSessionResponse,
  type RotateSessionRequest,
  type RotateSessionResponse,
  type SessionServiceServer,
  SessionServiceService,
  type TouchSessionsRequest,
  type ValidateSessionRequest,
  ValidateSessionResponse,
} from "@coatcheck/proto";
import type { ITEM_FIELDS } from "@coatcheck/proto/internal/item-frames";
import type { handleUnaryCall } from "@grpc/grpc-js";

import { toLoggedRpcError } from "../../calls/status.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { withTracedStore } from "../pipeline/call-tracer.ts";
import type { PipelineContext } from "../pipeline/pipeline-context.ts";
import { withoutCodec } from "../pipeline/stream-items.ts";
import { unary, type UnaryHandler } from "../pipeline/unary.ts";
import { tenantOfRotation, withProviderLogin } from "../provider/provider-login.ts";
import { revokeProviderSessions } from "../provider/revoke-provider-sessions.ts";
import { enforceRules, type RuleTable } from "../validation/field-rules.ts";
import { revokeTenantRules } from "../validation/revoke-rules.ts";
import { BEGIN_LOGIN_RULES, clockDependentRules } from "../validation/session-rules.ts";
import { batchValidateSessions } from "./batch-validate-sessions.ts";
import { createSession } from "./create-session.ts";
import { delegateSession } from "./delegate-session.ts";
import { getSession } from "./get-session.ts";
import { listSessions } from "./list-sessions.ts";
import { lookupSessions } from "./lookup-sessions.ts";
import { recoverSession } from "./recover-session.ts";
import { reportRefusals } from "./report-refusals.ts";
import { revokeSession } from "./revoke-session.ts";
import { revokeSubjectSessions } from "./revoke-subject-sessions.ts";
import { revokeTenantSessions } from "./revoke-tenant-sessions.ts";
import { rotateSession } from "./rotate-session.ts";
import type { SessionContext } from "./session-context.ts";
import { touchSessions } from "./touch-sessions.ts";
import { updateSession } from "./update-session.ts";
import { updateSubjectSessions } from "./update-subject-sessions.ts";
import { validateSession } from "./validate-session.ts";

type HotMethod = "validateSession" | "batchValidateSessions";

/** The methods whose handlers are in `rpc/migration`. */
export type MigrationMethod =
  | "importSessions"
  | "exchangeSession"
  | "revokeImportedSession"
  | "registerMigration";

/** The service's handlers. The two validation methods return already encoded responses. */
type SessionHandlers = Pick<
  SessionServiceServer,
  Exclude<keyof SessionServiceService, HotMethod | MigrationMethod | `stream${string}`>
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

/** The generated service definition, changed to pass encoded messages through. */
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
  streamValidations: withoutCodec(SessionServiceService.streamValidations),
  streamIssuerWrites: withoutCodec(SessionServiceService.streamIssuerWrites),
  streamRevokerWrites: withoutCodec(SessionServiceService.streamRevokerWrites),
  streamValidatorWrites: withoutCodec(SessionServiceService.streamValidatorWrites),
  streamDelegations: withoutCodec(SessionServiceService.streamDelegations),
};

type RequestOf<Name extends keyof SessionServiceService> = ReturnType<
  SessionServiceService[Name]["requestDeserialize"]
>;
type ResponseOf<Name extends keyof SessionServiceService> = ReturnType<
  SessionServiceService[Name]["responseDeserialize"]
>;

/** The handlers of the methods that a stream can carry. A validation's response is already encoded. */
export type SharedHandlers = {
  readonly [Name in keyof typeof ITEM_FIELDS & keyof SessionServiceService]: UnaryHandler<
    RequestOf<Name>,
    Name extends "validateSession" ? Buffer : ResponseOf<Name>
  >;
};

/** Creates the handlers that serve both unary calls and stream items. */
export function sharedHandlers(context: SessionContext): SharedHandlers {
  const rules = clockDependentRules(() => context.clock.wallMs());
  function handler<Request, Response>(
    run: (context: SessionContext, request: Request, call: AdmittedCall) => Promise<Response>,
  ): UnaryHandler<Request, Response> {
    return (request, call) => run(withTracedStore(context), request, call);
  }
  return {
    validateSession: handler(validateSession),
    createSession: handler((traced, request: CreateSessionRequest, call) => {
      enforceRules(rules.create, request);
      return create(traced, request, call);
    }),
    updateSession: handler(updateSession),
    rotateSession: handler((traced, request: RotateSessionRequest, call) =>
      rotate(traced, rules.rotate, { request, call }),
    ),
    delegateSession: handler(delegateSession),
    revokeSession: handler(revokeSession),
    revokeSubjectSessions: handler(revokeSubjectSessions),
    touchSessions: handler((traced, request: TouchSessionsRequest, { caller }) =>
      touchSessions(traced, request, caller),
    ),
  };
}

/** Creates the unary handlers of `SessionService`. Each delegates to the file named after its method. */
export function createSessionService(
  context: SessionContext,
  calls: PipelineContext,
): SessionHandlers {
  const shared = sharedHandlers(context);
  const tenantRules = revokeTenantRules(() => context.clock.wallMs());
  const batchPath = SessionServiceService.batchValidateSessions.path;
  return {
    beginLogin: unary(calls, async (request) => {
      enforceRules(BEGIN_LOGIN_RULES, request);
      return { loginMarker: await context.loginMarkers.issue() };
    }),
    createSession: unary(calls, shared.createSession),
    validateSession: unary(calls, shared.validateSession),
    batchValidateSessions: unary(calls, (request, { caller, callerKey, origin }) =>
      batchValidateSessions(withTracedStore(context), request, {
        caller,
        callerKey,
        origin,
        explain: (error) => toLoggedRpcError(error, batchPath, calls.log),
        onRefused: (item, rpcError) => {
          calls.deniedCalls.recordItem(origin, item, rpcError);
        },
      }),
    ),
    touchSessions: unary(calls, shared.touchSessions),
    reportRefusals: unary(calls, (request, { origin }) =>
      Promise.resolve(reportRefusals(context, request, origin)),
    ),
    getSession: unary(calls, (request, { caller }) =>
      getSession(withTracedStore(context), request, caller),
    ),
    listSessions: unary(calls, (request) => listSessions(withTracedStore(context), request)),
    lookupSessions: unary(calls, (request, call) =>
      lookupSessions(withTracedStore(context), request, call),
    ),
    updateSession: unary(calls, shared.updateSession),
    updateSubjectSessions: unary(calls, (request, call) =>
      updateSubjectSessions(withTracedStore(context), request, call),
    ),
    rotateSession: unary(calls, shared.rotateSession),
    delegateSession: unary(calls, shared.delegateSession),
    revokeSession: unary(calls, shared.revokeSession),
    revokeSubjectSessions: unary(calls, shared.revokeSubjectSessions),
    revokeTenantSessions: unary(calls, async (request, call) => {
      enforceRules(tenantRules, request);
      return await revokeTenantSessions(withTracedStore(context), request, call);
    }),
    revokeProviderSessions: unary(calls, (request, call) =>
      revokeProviderSessions(withTracedStore(context), request, call),
    ),
    recoverSession: unary(calls, (request, call) =>
      recoverSession(withTracedStore(context), request, call),
    ),
  };
}

/** Creates a session, and indexes it if the request has a provider login. */
function create(
  context: SessionContext,
  request: CreateSessionRequest,
  call: AdmittedCall,
): Promise<CreateSessionResponse> {
  const { tenantId, provider } = request;
  if (provider === undefined) return createSession(context, request, call);
  return withProviderLogin(context, { tenantId, provider, call }, () =>
    createSession(context, request, call),
  );
}

/** Rotates a token, and indexes the resulting session if the request has a provider login. */
async function rotate(
  context: SessionContext,
  rules: RuleTable<RotateSessionRequest>,
  call: { readonly request: RotateSessionRequest; readonly call: AdmittedCall },
): Promise<RotateSessionResponse> {
  const { request, call: admitted } = call;
  const { provider } = request;
  if (provider === undefined) return await rotateSession(context, rules, call);
  enforceRules(rules, request);
  return await withProviderLogin(
    context,
    { tenantId: await tenantOfRotation(context, request, admitted), provider, call: admitted },
    () => rotateSession(context, rules, call),
  );
}
