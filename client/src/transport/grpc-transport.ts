import {
  type BeginLoginResponse,
  type ExchangeSessionResponse,
  GetSessionRequest,
  type GetSessionResponse,
  ListSessionsRequest,
  type RevokeImportedSessionResponse,
  type SessionServiceClient,
  type ValidateSessionResponse,
} from "@coatcheck/proto";

import type { ValidationReply } from "../base/session.ts";
import { sliceSessionId } from "../base/token.ts";
import { type OpenWatch, openWatch, sendSync } from "./revocation-calls.ts";
import { fromExpiriesResponse } from "./revocation-messages.ts";
import { openRoutes, type RouteOptions, type Routes } from "./routes.ts";
import {
  fromImportResponse,
  fromListResponse,
  fromLookupResponse,
  fromRecoverResponse,
  fromRevokeProviderResponse,
  fromRevokeResponse,
  fromRevokeTenantResponse,
  fromRotateResponse,
  fromUpdateSubjectResponse,
  fromValidateResponse,
  toCreateRequest,
  toImportRequest,
  toRecoverRequest,
  toReportRefusalsRequest,
  toRevokeProviderRequest,
  toRevokeRequest,
  toRevokeSubjectRequest,
  toRevokeTenantRequest,
  toRotateRequest,
  toTouchRequest,
  toUpdateRequest,
  toUpdateSubjectRequest,
  toValidateRequest,
} from "./session-messages.ts";
import { delegationStream, METHODS, validationStream, writeStream } from "./streamed-calls.ts";
import { SyncStreams } from "./sync-stream.ts";
import type { CallOptions, GetCall, Transport, ValidateCall } from "./transport.ts";
import { type CallContext, callOnce, callWithRetries } from "./unary-call.ts";
import { fromHistory, fromPrivate, fromSession } from "./wire-session.ts";

/** Builds the transport. It connects when the first call is made. */
export function createGrpcTransport(
  options: RouteOptions & { readonly batching: boolean },
): Transport {
  const streams = new Set<OpenWatch>();
  let syncInFlight = new AbortController();
  const routes = openRoutes(options, (role, cause) => {
    if (role === "watch") for (const stream of [...streams]) stream.retire();
    else if (role === "syncs" && cause === "dead") syncInFlight.abort();
    else if (role === "syncs") syncStreams?.move();
  });
  const { calls, watch, pauses } = routes;
  const syncStreams: SyncStreams | undefined = options.batching
    ? new SyncStreams(routes.syncs)
    : undefined;

  const methods: Omit<Transport, "close"> = {
    ...validateCalls(calls, options.batching),
    ...sessionCalls(calls),
    ...streamedWrites(routes, options.batching),
    delegate: delegationStream(calls, options.batching),
    ...otherMutations(calls),
    ...otherRevocations(routes.revocations),
    sync: async (call, { deadlineMs }) => {
      const reply = await pauses.repeatIfLate(deadlineMs, () =>
        sendSync(routes.syncs, call, {
          deadlineMs,
          streams: syncStreams,
          nextSignal: () => (syncInFlight = new AbortController()).signal,
        }),
      );
      routes.recordSyncSuccess();
      syncStreams?.maintain();
      return reply;
    },
    watch: (call, listener) => {
      const context = { ...watch.retries, client: watch.client(), streams, pauses };
      const { cancel } = openWatch(context, call, listener);
      return { cancel, redial: watch.redial };
    },
    listExpiries: async ({ cursors, tenantIds }, callOptions) =>
      await callOnce(watch, callOptions, {
        method: "ListExpiries",
        send: (_client, ...rest) =>
          watch
            .client()
            .listExpiries({ cursors: [...cursors], tenantIds: [...tenantIds] }, ...rest),
        read: fromExpiriesResponse,
      }),
    connect: () => {
      calls.channel.connect();
    },
  };
  return { ...pauses.guard(methods), close: routes.close };
}

function sessionCalls(
  context: CallContext<SessionServiceClient>,
): Pick<Transport, "reportRefusals" | "get" | "getPrivate" | "history" | "list" | "lookup"> {
  return {
    reportRefusals: async (call, options) => {
      await callWithRetries(context, options, {
        method: "ReportRefusals",
        send: (client, ...rest) => client.reportRefusals(toReportRefusalsRequest(call), ...rest),
        read: () => undefined,
      });
    },
    get: async (call, options) =>
      await callWithRetries(context, options, {
        method: "GetSession",
        send: (client, ...rest) => client.getSession(toGetRequest(call), ...rest),
        read: ({ session }: GetSessionResponse) => fromSession(session),
      }),
    getPrivate: async (call, options) =>
      await callWithRetries(context, options, {
        method: "GetSession",
        send: (client, ...rest) =>
          client.getSession({ ...toGetRequest(call), includePrivate: true }, ...rest),
        read: fromPrivate,
      }),
    history: async (call, options) =>
      await callWithRetries(context, options, {
        method: "GetSession",
        send: (client, ...rest) =>
          client.getSession({ ...toGetRequest(call), includeHistory: true }, ...rest),
        read: fromHistory,
      }),
    list: async (call, options) =>
      await callWithRetries(context, options, {
        method: "ListSessions",
        send: (client, ...rest) => client.listSessions(ListSessionsRequest.create(call), ...rest),
        read: fromListResponse,
      }),
    lookup: async (call, options) =>
      await callWithRetries(context, options, {
        method: "LookupSessions",
        send: (client, ...rest) => client.lookupSessions(call, ...rest),
        read: fromLookupResponse,
      }),
  };
}

function toGetRequest({ sessionId, tenantId, subject, keys, prefix }: GetCall): GetSessionRequest {
  const filter = { attributeKeys: [...(keys ?? [])], attributePrefix: prefix ?? "" };
  return GetSessionRequest.create({ sessionId, tenantId, subject, ...filter });
}

/** The writes that travel on streams, one stream per role (P-111). */
function streamedWrites(
  { calls, revocations }: Routes,
  batching: boolean,
): Pick<Transport, "create" | "update" | "rotate" | "revoke" | "revokeSubject" | "touch"> {
  const asIssuer = writeStream(calls, "StreamIssuerWrites", batching);
  const asRevoker = writeStream(revocations, "StreamRevokerWrites", batching);
  const asValidator = writeStream(calls, "StreamValidatorWrites", batching);
  return {
    create: (call, options) =>
      asIssuer(METHODS.create, { request: toCreateRequest(call) }, options),
    rotate: (call, options) =>
      asIssuer(
        METHODS.rotate,
        { request: toRotateRequest(call), sessionId: sliceSessionId(call.token) },
        options,
      ),
    update: (call, options) =>
      asIssuer(
        METHODS.update,
        { request: toUpdateRequest(call), sessionId: call.sessionId },
        options,
      ),
    revoke: (call, options) => {
      const { target } = call;
      const sessionId = target.kind === "token" ? sliceSessionId(target.token) : target.sessionId;
      const isLongRunning = call.propagation !== "committed";
      const request = toRevokeRequest(call);
      return asRevoker(METHODS.revoke, { request, sessionId, isLongRunning }, options);
    },
    revokeSubject: (call, options) =>
      asRevoker(
        METHODS.revokeSubject,
        { request: toRevokeSubjectRequest(call), isLongRunning: call.propagation !== "committed" },
        options,
      ),
    touch: (uses, options) =>
      asValidator(METHODS.touch, { request: toTouchRequest(uses) }, options),
  };
}

function otherMutations(
  context: CallContext<SessionServiceClient>,
): Pick<
  Transport,
  "beginLogin" | "updateSubject" | "recover" | "importSession" | "registerMigration" | "exchange"
> {
  return {
    beginLogin: async (call, options) =>
      await callWithRetries(context, options, {
        method: "BeginLogin",
        send: (client, ...rest) => client.beginLogin(call, ...rest),
        read: ({ loginMarker }: BeginLoginResponse) => loginMarker,
      }),
    updateSubject: async (call, options) =>
      await callWithRetries(context, options, {
        method: "UpdateSubjectSessions",
        send: (client, ...rest) =>
          client.updateSubjectSessions(toUpdateSubjectRequest(call), ...rest),
        read: fromUpdateSubjectResponse,
      }),
    recover: async (call, options) =>
      await callWithRetries(context, options, {
        method: "RecoverSession",
        send: (client, ...rest) => client.recoverSession(toRecoverRequest(call), ...rest),
        read: fromRecoverResponse,
      }),
    importSession: async (call, options) =>
      await callWithRetries(context, options, {
        method: "ImportSessions",
        send: (client, ...rest) => client.importSessions(toImportRequest(call), ...rest),
        read: fromImportResponse,
      }),
    registerMigration: async ({ tenantIds }, options) => {
      await callWithRetries(context, options, {
        method: "RegisterMigration",
        send: (client, ...rest) => client.registerMigration({ tenantIds: [...tenantIds] }, ...rest),
        read: () => undefined,
      });
    },
    exchange: async (call, options) =>
      await callWithRetries(context, options, {
        method: "ExchangeSession",
        send: (client, ...rest) => client.exchangeSession(call, ...rest),
        read: ({ sessionId, rotation }: ExchangeSessionResponse) =>
          sessionId === "" ? undefined : rotation && { ...fromRotateResponse(rotation), sessionId },
      }),
  };
}

function otherRevocations(
  context: CallContext<SessionServiceClient>,
): Pick<Transport, "revokeProvider" | "revokeTenant" | "revokeImported"> {
  return {
    revokeProvider: async (call, options) =>
      await callWithRetries(context, options, {
        method: "RevokeProviderSessions",
        send: (client, ...rest) =>
          client.revokeProviderSessions(toRevokeProviderRequest(call), ...rest),
        read: fromRevokeProviderResponse,
      }),
    revokeTenant: async (call, options) =>
      await callWithRetries(context, options, {
        method: "RevokeTenantSessions",
        send: (client, ...rest) =>
          client.revokeTenantSessions(toRevokeTenantRequest(call), ...rest),
        read: fromRevokeTenantResponse,
      }),
    revokeImported: async (call, options) =>
      await callWithRetries(context, options, {
        method: "RevokeImportedSession",
        send: (client, ...rest) => client.revokeImportedSession(call, ...rest),
        read: ({ sessionId, revocation }: RevokeImportedSessionResponse) =>
          revocation && { ...fromRevokeResponse(revocation), sessionId },
      }),
  };
}

function validateCalls(
  context: CallContext<SessionServiceClient>,
  batching: boolean,
): Pick<Transport, "validate" | "streamValidation"> {
  function unary(invoke: typeof callOnce) {
    return async (call: ValidateCall, options: CallOptions): Promise<ValidationReply> =>
      await invoke(context, options, {
        method: "ValidateSession",
        send: (client, ...rest) => client.validateSession(toValidateRequest(call), ...rest),
        read: (response: ValidateSessionResponse) => fromValidateResponse(response, call),
      });
  }
  return {
    validate: unary(callWithRetries),
    ...(batching && { streamValidation: validationStream(context, unary(callOnce)) }),
  };
}
