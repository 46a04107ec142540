import {
  type ExchangeSessionResponse,
  GetSessionRequest,
  type GetSessionResponse,
  ListSessionsRequest,
  type RevokeImportedSessionResponse,
  selectAttributes,
  type SessionServiceClient,
  type TouchSessionsResponse,
  type ValidateSessionResponse,
} from "@coatcheck/proto";

import type { Session, ValidationReply } from "../base/session.js";
import {
  changeIfOwner,
  type SessionIdField,
  NOTHING_FOUND,
  sessionNotFound,
} from "./owned-session.js";
import { type OpenWatch, openWatch, sendSync } from "./revocation-calls.js";
import { openRoutes, type RouteOptions, type Routes } from "./routes.js";
import {
  fromCreateResponse,
  fromImportResponse,
  fromListResponse,
  fromLookupResponse,
  fromRecoverResponse,
  fromRevokeProviderResponse,
  fromRevokeResponse,
  fromRevokeSubjectResponse,
  fromRevokeTenantResponse,
  fromRotateResponse,
  fromUpdateResponse,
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
  toValidateRequest,
} from "./session-messages.js";
import type { CallOptions, GetCall, RevokeReply, Transport, ValidateCall } from "./transport.js";
import { type CallContext, callOnce, callWithRetries } from "./unary-call.js";
import { ValidationQueue } from "./validation-queue.js";
import { fromOutcome } from "./wire-enums.js";
import { fromHistory, fromPrivate, fromSession } from "./wire-session.js";

/** Builds the transport. It connects when the first call is made. */
export function createGrpcTransport(options: RouteOptions): Transport {
  const streams = new Set<OpenWatch>();
  let syncInFlight = new AbortController();
  const routes = openRoutes(options, {
    onSyncsLost: () => {
      syncInFlight.abort();
    },
    onWatchMoved: () => {
      for (const stream of [...streams]) stream.retire();
    },
  });
  const { calls, watch } = routes;

  return {
    ...validateCalls(calls),
    ...sessionCalls(calls),
    ...mutations(calls),
    ...revocations(routes),
    sync: async (call, { deadlineMs }) => {
      const reply = await sendSync(routes.syncs, call, {
        deadlineMs,
        nextSignal: () => (syncInFlight = new AbortController()).signal,
      });
      routes.recordSyncSuccess();
      return reply;
    },
    watch: (call, listener) => {
      const { ejector } = watch.retries;
      return openWatch({ client: watch.client(), ejector, streams }, call, listener);
    },
    connect: () => {
      calls.channel.connect();
    },
    close: routes.close,
  };
}

function sessionCalls(
  context: CallContext<SessionServiceClient>,
): Pick<
  Transport,
  "touch" | "reportRefusals" | "get" | "getPrivate" | "history" | "list" | "lookup"
> {
  return {
    touch: async (uses, options) =>
      await callWithRetries(context, options, {
        method: "TouchSessions",
        send: (client, ...rest) => client.touchSessions(toTouchRequest(uses), ...rest),
        read: (response: TouchSessionsResponse) => response.outcomes.map(fromOutcome),
      }),
    reportRefusals: async (call, options) => {
      await callWithRetries(context, options, {
        method: "ReportRefusals",
        send: (client, ...rest) => client.reportRefusals(toReportRefusalsRequest(call), ...rest),
        read: () => undefined,
      });
    },
    get: async (call, options) => await getSession(context, call, options),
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

async function getSession(
  context: CallContext<SessionServiceClient>,
  call: GetCall,
  options: CallOptions,
): Promise<Session> {
  const request = toGetRequest(call);
  return await callWithRetries(context, options, {
    method: "GetSession",
    send: (client, ...rest) => client.getSession(request, ...rest),
    // An older authority ignores the attribute filter, so apply it here too.
    read: ({ session }: GetSessionResponse) =>
      fromSession(
        session && { ...session, attributes: selectAttributes(session.attributes, request) },
      ),
  });
}

function toGetRequest({ sessionId, tenantId, subject, keys, prefix }: GetCall): GetSessionRequest {
  const filter = { attributeKeys: [...(keys ?? [])], attributePrefix: prefix ?? "" };
  return GetSessionRequest.create({ sessionId, tenantId, subject, ...filter });
}

function mutations(
  context: CallContext<SessionServiceClient>,
): Pick<Transport, "create" | "rotate" | "recover" | "update" | "importSession" | "exchange"> {
  return {
    create: async (call, options) =>
      await callWithRetries(context, options, {
        method: "CreateSession",
        send: (client, ...rest) => client.createSession(toCreateRequest(call), ...rest),
        read: fromCreateResponse,
      }),
    rotate: async (call, options) =>
      await callWithRetries(context, options, {
        method: "RotateSession",
        send: (client, ...rest) => client.rotateSession(toRotateRequest(call), ...rest),
        read: fromRotateResponse,
      }),
    recover: async (call, options) =>
      await callWithRetries(context, options, {
        method: "RecoverSession",
        send: (client, ...rest) => client.recoverSession(toRecoverRequest(call), ...rest),
        read: fromRecoverResponse,
      }),
    update: async (call, options) =>
      await changeIfOwner(context.retries.clock, options, {
        session: call,
        read: async (remaining) => await getSession(context, call, remaining),
        notFound: () => {
          throw sessionNotFound(call.sessionId);
        },
        change: async (idField, remaining) =>
          await callWithRetries(context, remaining, {
            method: "UpdateSession",
            send: (client, ...rest) =>
              client.updateSession(toUpdateRequest(call, idField), ...rest),
            read: fromUpdateResponse,
          }),
      }),
    importSession: async (call, options) =>
      await callWithRetries(context, options, {
        method: "ImportSessions",
        send: (client, ...rest) =>
          client.importSessions(toImportRequest(call, call.foreignId), ...rest),
        read: fromImportResponse,
      }),
    exchange: async (call, options) =>
      await callWithRetries(context, options, {
        method: "ExchangeSession",
        send: (client, ...rest) => client.exchangeSession(call, ...rest),
        read: ({ sessionId, rotation }: ExchangeSessionResponse) =>
          sessionId === "" ? undefined : rotation && { ...fromRotateResponse(rotation), sessionId },
      }),
  };
}

function revocations({
  calls,
  revocations: context,
}: Routes): Pick<Transport, Extract<keyof Transport, `revoke${string}`>> {
  return {
    revoke: async (call, options) => {
      async function change(idField: SessionIdField, remaining: CallOptions): Promise<RevokeReply> {
        return await callWithRetries(context, remaining, {
          method: "RevokeSession",
          send: (client, ...rest) => client.revokeSession(toRevokeRequest(call, idField), ...rest),
          read: fromRevokeResponse,
        });
      }
      if (call.target.kind === "token") return await change("plain", options);
      const session = { ...call, sessionId: call.target.sessionId };
      return await changeIfOwner(context.retries.clock, options, {
        session,
        change,
        read: async (remaining) => await getSession(calls, session, remaining),
        notFound: () => NOTHING_FOUND,
      });
    },
    revokeSubject: async (call, options) =>
      await callWithRetries(context, options, {
        method: "RevokeSubjectSessions",
        send: (client, ...rest) =>
          client.revokeSubjectSessions(toRevokeSubjectRequest(call), ...rest),
        read: fromRevokeSubjectResponse,
      }),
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
): Pick<Transport, "validate" | "streamValidation"> {
  function unary(invoke: typeof callOnce) {
    return async (call: ValidateCall, options: CallOptions): Promise<ValidationReply> =>
      await invoke(context, options, {
        method: "ValidateSession",
        send: (client, ...rest) => client.validateSession(toValidateRequest(call), ...rest),
        read: (response: ValidateSessionResponse) => fromValidateResponse(response, call),
      });
  }
  const queue = new ValidationQueue(context, unary(callOnce));
  return { validate: unary(callWithRetries), streamValidation: (outgoing) => queue.send(outgoing) };
}
