import { AdminServiceService, RevocationServiceService } from "@coatcheck/proto";
import { Server } from "@grpc/grpc-js";
import { service as healthService } from "grpc-health-check";

import { KeyedMutex } from "../base/keyed-mutex.ts";
import { HEADER_LIST_BYTES_MAX } from "../overload/limits/metadata-limit.ts";
import type { ListenerContext } from "../overload/listener-guards.ts";
import { callKinds } from "../overload/shedding/call-kinds.ts";
import { createAdminService } from "../rpc/admin/admin-service.ts";
import { addReflection } from "../rpc/health/reflection.ts";
import { createMigrationHandlers } from "../rpc/migration/migration-handlers.ts";
import { refuseLargeMetadata, shedQueued } from "../rpc/pipeline/refuse-early.ts";
import { refuseUnauthenticated } from "../rpc/pipeline/refuse-unauthenticated.ts";
import type { RevocationContext } from "../rpc/revocation/revocation-context.ts";
import {
  createRevocationService,
  revocationServiceDefinition,
} from "../rpc/revocation/revocation-service.ts";
import { DelegationSigner } from "../rpc/session/delegation-signer.ts";
import { LoginMarkers } from "../rpc/session/login-markers.ts";
import type { SessionContext } from "../rpc/session/session-context.ts";
import { createSessionService, sessionServiceDefinition } from "../rpc/session/session-service.ts";
import { SessionSigner } from "../rpc/session/session-signer.ts";
import { SignedSessionKeyring } from "../rpc/session/signed-session-keyring.ts";
import { createStreamMethods } from "../rpc/session/stream-methods.ts";
import { catchDecodeErrors } from "../rpc/validation/decode-errors.ts";
import { encryptingStore } from "../store/codec/encrypting-store.ts";
import type { AuthorityOptions, InternalOptions } from "./authority.ts";
import type { AuthorityContext } from "./context.ts";
import { grpcOptions } from "./grpc-options.ts";
import { readFreshStats } from "./stats.ts";

/** Creates the gRPC server and registers all services. The server does not listen yet. */
export function createGrpcServer(context: AuthorityContext, options: InternalOptions): Server {
  const { connections = {}, tls, callersEndReflection = false } = options;
  // The interceptor is not needed with mutual TLS, where the handshake rejects unauthenticated
  // peers, or without configured callers, where no call needs authentication.
  const acceptsUnauthenticatedPeers =
    context.settings.current.callers !== undefined && tls?.clientCaPath === undefined;
  const server = new Server({
    ...grpcOptions(connections, context.limits),
    interceptors: acceptsUnauthenticatedPeers ? [refuseUnauthenticated(context.pipeline)] : [],
  });
  addServices(server, context, options);
  context.health.addToServer(server);
  if (options.reflection === true) {
    addReflection(server, () => !callersEndReflection || !context.settings.current.callers);
  }
  return server;
}

/** Registers SessionService, RevocationService and AdminService. */
function addServices(server: Server, context: AuthorityContext, options: AuthorityOptions): void {
  const { pipeline, store, counters, propagation } = context;
  const sessions = sessionContext(context);
  const { delegationSigner } = sessions;
  const signedSessionKeyring = sessions.sessionSigner.keyring;
  const revocations = {
    ...revocationContext(context, options),
    delegationSigner,
    signedSessionKeyring,
  };
  const streams = {
    pipeline,
    streams: context.itemStreams,
    backpressure: context.overloadControl.backpressure,
    shedder: context.overloadControl.shedder,
  };
  const { streamValidations, ...writeStreams } = createStreamMethods(sessions, streams);
  server.addService(catchDecodeErrors(sessionServiceDefinition), {
    ...createSessionService(sessions, pipeline),
    ...createMigrationHandlers(sessions, pipeline),
    streamValidations,
    // grpc-js answers a method without a handler with UNIMPLEMENTED, and clients fall back to unary calls.
    ...(options.noWriteStreams === true ? {} : writeStreams),
  });
  server.addService(
    catchDecodeErrors(revocationServiceDefinition),
    createRevocationService(revocations, streams),
  );
  server.addService(
    catchDecodeErrors(AdminServiceService),
    createAdminService(
      {
        ...revocations,
        store,
        counters,
        propagation,
        keyring: () => context.settings.current.keyring,
        rates: context.overloadControl.rates,
        retentionMs: () => longestRetentionMs(context),
        stats: () => readFreshStats(context),
      },
      pipeline,
    ),
  );
}

function longestRetentionMs({ limits, settings }: AuthorityContext): number {
  const recordRetentionsMs = [...settings.current.policies.values()].map(
    ({ retentionMs }) => retentionMs,
  );
  return Math.max(limits.auditRetentionMs, limits.logRetentionMs, ...recordRetentionsMs);
}

/** Collects the dependencies of the handlers of SessionService. */
export function sessionContext(context: AuthorityContext): SessionContext {
  const { settings, pipeline } = context;
  const delegationSigner = new DelegationSigner(() => settings.current, context);
  const signedSessionKeyring = new SignedSessionKeyring({
    isConfigured: () => settings.current.delegation.signsSessions,
    delegationSigner,
    store: context.store,
    log: context.log,
  });
  return {
    store: encryptingStore(context.store.sessions, () => settings.current.keyring),
    get keyring() {
      return settings.current.keyring;
    },
    clock: context.clock,
    log: context.log,
    get policies() {
      return settings.current.policies;
    },
    get deniedAttributes() {
      return settings.current.deniedAttributes;
    },
    tenantRules: (tenantId: string) => settings.current.tenants.get(tenantId),
    rateLimits: context.overloadControl.rates,
    delegationSigner,
    sessionSigner: new SessionSigner(() => settings.current, signedSessionKeyring, context),
    loginMarkers: new LoginMarkers(context.store, context.hub),
    propagation: context.propagation,
    incidents: context.incidents,
    counters: context.counters,
    onMismatch: pipeline.deniedCalls.recordMismatch.bind(pipeline.deniedCalls),
    onReportedMismatch: pipeline.reportedMismatches.recordMismatch.bind(
      pipeline.reportedMismatches,
    ),
    sessionLocks: new KeyedMutex(),
  };
}

function revocationContext(
  context: AuthorityContext,
  options: AuthorityOptions,
): Omit<RevocationContext, "delegationSigner" | "signedSessionKeyring"> {
  return {
    hub: context.hub,
    watchers: context.watchers,
    clock: context.clock,
    maxStalenessMs: context.maxStalenessMs,
    incidents: context.incidents,
    syncClients: context.syncClients,
    streams: context.overloadControl.streams,
    expiryTrail: options.noAudit === true ? undefined : context.store.audit,
    headerLifetimeMs: () => context.settings.current.delegation.headerLifetimeMs,
    deploymentId: () => context.deployment.read(),
    counters: context.revocationCounters,
  };
}

const WATCH = RevocationServiceService.watchRevocations.path;

/** Returns the checks that limit connections and calls before grpc-js processes them. */
export function listenerContext({
  overloadControl,
  limits,
  pipeline,
  clock,
}: AuthorityContext): ListenerContext {
  const { connections, heldBytes, metadata, backpressure, shedder } = overloadControl;
  return {
    connections,
    handshakes: overloadControl.handshakes,
    heldBytes,
    backpressure,
    clock,
    connectionsMax: limits.connectionsMax,
    headerBytesMax: HEADER_LIST_BYTES_MAX,
    isWatch: (path) => path === WATCH,
    refuse: refuseLargeMetadata(metadata, pipeline.meter),
    shed: shedQueued(shedder, pipeline.meter),
    kindOf: callKinds([
      sessionServiceDefinition,
      RevocationServiceService,
      AdminServiceService,
      healthService,
    ]),
  };
}
