import {
  GetSessionRequest,
  ListSessionsRequest,
  RevocationServiceClient,
  type RevokeImportedSessionResponse,
  selectAttributes,
  SessionServiceClient,
  type ExchangeSessionResponse,
  type GetSessionResponse,
  type TouchSessionsResponse,
} from "@coatcheck/proto";
import type { Tracer } from "@opentelemetry/api";

import type { Clock } from "../base/clock.js";
import type { Randomness } from "../base/random.js";
import type { Session } from "../base/session.js";
import {
  CALL_CHANNEL,
  FRESHNESS_CHANNEL,
  toChannelCredentials,
  type ClientCredentials,
  type ServiceKey,
  withServiceKey,
} from "./channel-options.js";
import { OpenCalls } from "./open-calls.js";
import { changeOwned, type Naming, NOTHING_FOUND, sessionNotFound } from "./owned-session.js";
import { RedialingChannel } from "./redialing-channel.js";
import { RetryBudget } from "./retry.js";
import { connectionLost, DEAD_PATH, openWatch, sendSync } from "./revocation-calls.js";
import {
  fromRevokeResponse,
  fromRevokeSubjectResponse,
  fromRevokeTenantResponse,
  toRevokeRequest,
  toRevokeSubjectRequest,
  toRevokeTenantRequest,
  fromCreateResponse,
  fromListResponse,
  fromRecoverResponse,
  fromRotateResponse,
  fromUpdateResponse,
  toCreateRequest,
  toRecoverRequest,
  toReportRequest,
  toRotateRequest,
  toTouchRequest,
  toUpdateRequest,
} from "./session-messages.js";
import type { CallOptions, GetCall, RevokeReply, Transport } from "./transport.js";
import { callWithRetries, type CallParts } from "./unary-call.js";
import { validateCalls } from "./validate-calls.js";
import { fromOutcome } from "./wire-enums.js";
import { fromHistory, fromSession } from "./wire-session.js";

/** The address of the authority, and the clock and randomness of the transport. */
interface GrpcTransportOptions {
  /** Any gRPC name: `dns:///authority.internal:7443`, `ipv4:10.0.0.1:7443,10.0.0.2:7443`. */
  readonly target: string;
  /** The gRPC name that the stream goes to. */
  readonly watchTarget: string;
  readonly credentials: ClientCredentials;
  readonly serviceKey: ServiceKey | undefined;
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly tracer?: Tracer | undefined;
}

/** Builds the transport. It connects when the first call is made. */
export function createGrpcTransport(options: GrpcTransportOptions): Transport {
  const { clock, randomness, target, watchTarget } = options;
  const channelCredentials = toChannelCredentials(options.credentials);
  const calls = withServiceKey(CALL_CHANNEL, options.serviceKey);
  const freshness = withServiceKey(FRESHNESS_CHANNEL, options.serviceKey);
  const open = new OpenCalls();
  const retries = { clock, randomness, budget: new RetryBudget() };
  let callChannel = calls;
  const sessions = new RedialingChannel({
    clock,
    open: () => {
      const client = new SessionServiceClient(target, channelCredentials, callChannel);
      // The first channel shares connections with other clients in this process. A replacement
      // needs its own, because the shared ones may be dead.
      callChannel = freshness;
      return client;
    },
  });
  const streams = new RedialingChannel({
    clock,
    open: () => new RevocationServiceClient(watchTarget, channelCredentials, freshness),
  });
  let endStream: (() => void) | undefined;
  let syncOnItsWay = new AbortController();
  const syncs = new RedialingChannel({
    clock,
    open: () => new RevocationServiceClient(target, channelCredentials, freshness),
    // Syncs are sent about once per second, so they are the first to notice that a peer is back.
    onAnswered: (peer, sentAtMs) => {
      sessions.answeredElsewhere(peer, sentAtMs);
    },
    onReplaced: (sinceMs) => {
      // Abort the Sync on the dead connection, since its response will never arrive.
      syncOnItsWay.abort();
      sessions.redialUnlessHeardSince(sinceMs);
      // A stream to the same target is probably dead too, and reopening it costs only one call.
      if (watchTarget !== target) return;
      streams.replace();
      endStream?.();
    },
  });
  const parts = { channel: sessions, open, retries, tracer: options.tracer };

  return {
    ...validateCalls(parts),
    ...sessionCalls(parts),
    ...mutations(parts),
    ...migrationCalls(parts),
    ...ownedMutations(parts),
    sync: async (call, callOptions) => {
      const { signal } = (syncOnItsWay = new AbortController());
      try {
        const onSyncs = { channel: syncs, open, retries };
        return await sendSync(onSyncs, call, { ...callOptions, signal });
      } catch (thrown) {
        throw signal.aborted ? connectionLost("SyncRevocations", DEAD_PATH) : thrown;
      }
    },
    watch: (call, listener) => {
      const stream = openWatch(streams.client, call, listener);
      endStream = stream.end;
      return stream;
    },
    connect: () => {
      sessions.connect();
    },
    close: () => {
      for (const channel of [sessions, syncs, streams]) channel.close();
      open.endAll();
    },
  };
}

function sessionCalls(
  parts: CallParts<SessionServiceClient>,
): Pick<Transport, "touch" | "reportRefusals" | "get" | "history" | "list"> {
  return {
    touch: async (uses, options) =>
      await callWithRetries(parts, options, {
        method: "TouchSessions",
        send:
          (client) =>
          (...rest) =>
            client.touchSessions(toTouchRequest(uses), ...rest),
        read: (response: TouchSessionsResponse) => response.outcomes.map(fromOutcome),
      }),
    reportRefusals: async (call, options) => {
      await callWithRetries(parts, options, {
        method: "ReportRefusals",
        send:
          (client) =>
          (...rest) =>
            client.reportRefusals(toReportRequest(call), ...rest),
        read: () => undefined,
      });
    },
    get: async (call, options) => await getSession(parts, call, options),
    history: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "GetSession",
        send:
          (client) =>
          (...rest) =>
            client.getSession({ ...toGetRequest(call), includeHistory: true }, ...rest),
        read: fromHistory,
      }),
    list: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "ListSessions",
        send:
          (client) =>
          (...rest) =>
            client.listSessions(ListSessionsRequest.create(call), ...rest),
        read: fromListResponse,
      }),
  };
}

async function getSession(
  parts: CallParts<SessionServiceClient>,
  call: GetCall,
  options: CallOptions,
): Promise<Session> {
  const request = toGetRequest(call);
  return await callWithRetries(parts, options, {
    method: "GetSession",
    send:
      (client) =>
      (...rest) =>
        client.getSession(request, ...rest),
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
  parts: CallParts<SessionServiceClient>,
): Pick<Transport, "create" | "rotate" | "recover" | "revokeSubject" | "revokeTenant"> {
  return {
    create: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "CreateSession",
        send:
          (client) =>
          (...rest) =>
            client.createSession(toCreateRequest(call), ...rest),
        read: fromCreateResponse,
      }),
    rotate: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "RotateSession",
        send:
          (client) =>
          (...rest) =>
            client.rotateSession(toRotateRequest(call), ...rest),
        read: fromRotateResponse,
      }),
    recover: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "RecoverSession",
        send:
          (client) =>
          (...rest) =>
            client.recoverSession(toRecoverRequest(call), ...rest),
        read: fromRecoverResponse,
      }),
    revokeSubject: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "RevokeSubjectSessions",
        send:
          (client) =>
          (...rest) =>
            client.revokeSubjectSessions(toRevokeSubjectRequest(call), ...rest),
        read: fromRevokeSubjectResponse,
      }),
    revokeTenant: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "RevokeTenantSessions",
        send:
          (client) =>
          (...rest) =>
            client.revokeTenantSessions(toRevokeTenantRequest(call), ...rest),
        read: fromRevokeTenantResponse,
      }),
  };
}

/** Builds the mutations that can name a session by its public id and so need an owner check. */
function ownedMutations(
  parts: CallParts<SessionServiceClient>,
): Pick<Transport, "update" | "revoke"> {
  return {
    update: async (call, options) =>
      await changeOwned(parts.retries.clock, options, {
        session: call,
        read: async (left) => await getSession(parts, call, left),
        notFound: () => {
          throw sessionNotFound(call.sessionId);
        },
        change: async (naming, left) =>
          await callWithRetries(parts, left, {
            method: "UpdateSession",
            send:
              (client) =>
              (...rest) =>
                client.updateSession(toUpdateRequest(call, naming), ...rest),
            read: fromUpdateResponse,
          }),
      }),
    revoke: async (call, options) => {
      async function change(naming: Naming, left: CallOptions): Promise<RevokeReply> {
        return await callWithRetries(parts, left, {
          method: "RevokeSession",
          send:
            (client) =>
            (...rest) =>
              client.revokeSession(toRevokeRequest(call, naming), ...rest),
          read: fromRevokeResponse,
        });
      }
      if (call.target.kind === "token") return await change("plain", options);
      const session = { ...call, sessionId: call.target.sessionId };
      return await changeOwned(parts.retries.clock, options, {
        session,
        change,
        read: async (left) => await getSession(parts, session, left),
        notFound: () => NOTHING_FOUND,
      });
    },
  };
}

/** Builds the transport methods that name a session by its id in the store it was imported from. */
function migrationCalls(
  parts: CallParts<SessionServiceClient>,
): Pick<Transport, "exchange" | "revokeImported"> {
  return {
    exchange: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "ExchangeSession",
        send:
          (client) =>
          (...rest) =>
            client.exchangeSession(call, ...rest),
        read: ({ sessionId, rotation }: ExchangeSessionResponse) =>
          sessionId === "" ? undefined : rotation && { ...fromRotateResponse(rotation), sessionId },
      }),
    revokeImported: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "RevokeImportedSession",
        send:
          (client) =>
          (...rest) =>
            client.revokeImportedSession(call, ...rest),
        read: ({ sessionId, revocation }: RevokeImportedSessionResponse) =>
          revocation && { ...fromRevokeResponse(revocation), sessionId },
      }),
  };
}
