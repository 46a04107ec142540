import { AdminServiceService, RevocationServiceService } from "@coatcheck/proto";
import { Server } from "@grpc/grpc-js";
import { service as healthService } from "grpc-health-check";

import { Turns } from "../base/turns.js";
import { HEADER_LIST_BYTES_MAX } from "../overload/limits/metadata-limit.js";
import type { ListenerGuards } from "../overload/listener-guards.js";
import { callKinds } from "../overload/shedding/call-kinds.js";
import { createAdminService } from "../rpc/admin/admin-service.js";
import { addReflection } from "../rpc/health/reflection.js";
import { createMigrationHandlers } from "../rpc/migration/migration-handlers.js";
import { refuseLargeMetadata, shedQueued } from "../rpc/pipeline/refuse-early.js";
import { refuseUnauthenticated } from "../rpc/pipeline/refuse-unauthenticated.js";
import type { RevocationEnvironment } from "../rpc/revocation/revocation-environment.js";
import {
  createRevocationService,
  RevocationServiceDefinition,
} from "../rpc/revocation/revocation-service.js";
import type { SessionEnvironment } from "../rpc/session/session-environment.js";
import { createSessionService, sessionServiceDefinition } from "../rpc/session/session-service.js";
import { streamValidations } from "../rpc/session/stream-validations.js";
import { readable } from "../rpc/validation/decode-errors.js";
import { encryptingStore } from "../session/codec/encrypting-store.js";
import type { AuthorityOptions } from "./authority.js";
import { grpcOptions } from "./grpc-options.js";
import type { AuthorityParts } from "./parts.js";
import { readStatsNow } from "./stats.js";

/** Creates the gRPC server and registers all services. The server does not listen yet. */
export function createGrpcServer(parts: AuthorityParts, options: AuthorityOptions): Server {
  const { connections = {}, tls } = options;
  // The interceptor is not needed with mutual TLS, where the handshake rejects unauthenticated
  // peers, or without configured callers, where no call needs authentication.
  const acceptsUnauthenticatedPeers =
    parts.settings.current.callers !== undefined && tls?.clientCaPath === undefined;
  const server = new Server({
    ...grpcOptions(connections, parts.limits),
    interceptors: acceptsUnauthenticatedPeers ? [refuseUnauthenticated(parts.calls)] : [],
  });
  addContract(server, parts);
  parts.health.addToServer(server);
  if (options.reflection === true) {
    addReflection(server);
  }
  return server;
}

/** Registers SessionService, RevocationService and AdminService. */
function addContract(server: Server, parts: AuthorityParts): void {
  const { calls, store, counters, waits } = parts;
  const revocations = revocationEnvironment(parts);
  const sessions = sessionEnvironment(parts);
  server.addService(readable(sessionServiceDefinition), {
    ...createSessionService(sessions, calls),
    ...createMigrationHandlers(sessions, calls),
    streamValidations: streamValidations({
      sessions,
      calls,
      streams: parts.validationStreams,
      queue: parts.guards.backpressure.queue,
      overload: parts.guards.overload,
    }),
  });
  server.addService(
    readable(RevocationServiceDefinition),
    createRevocationService(revocations, calls),
  );
  server.addService(
    readable(AdminServiceService),
    createAdminService(
      {
        ...revocations,
        store,
        counters,
        waits,
        keyring: () => parts.settings.current.keyring,
        rates: parts.guards.rates,
        retentionMs: () => longestRetentionMs(parts),
        stats: () => readStatsNow(parts),
      },
      calls,
    ),
  );
}

function longestRetentionMs({ limits, settings }: AuthorityParts): number {
  const ofRecords = [...settings.current.policies.values()].map(({ retentionMs }) => retentionMs);
  return Math.max(limits.auditRetentionMs, limits.logRetentionMs, ...ofRecords);
}

function sessionEnvironment(parts: AuthorityParts): SessionEnvironment {
  const { settings, calls } = parts;
  return {
    store: encryptingStore(parts.store.sessions, () => settings.current.keyring),
    get keyring() {
      return settings.current.keyring;
    },
    clock: parts.clock,
    log: parts.log,
    get policies() {
      return settings.current.policies;
    },
    get deniedAttributes() {
      return settings.current.deniedAttributes;
    },
    tenantRules: (tenantId: string) => settings.current.tenants.get(tenantId),
    rates: parts.guards.rates,
    waits: parts.waits,
    incidents: parts.incidents,
    counters: parts.counters,
    onMismatch: calls.denied.noteMismatch.bind(calls.denied),
    onReported: calls.reported.noteMismatch.bind(calls.reported),
    turns: new Turns(),
  };
}

function revocationEnvironment(parts: AuthorityParts): RevocationEnvironment {
  return {
    hub: parts.hub,
    watchers: parts.watchers,
    clock: parts.clock,
    maxStalenessMs: parts.maxStalenessMs,
    incidents: parts.incidents,
    instances: parts.instances,
    streams: parts.guards.streams,
    deploymentId: () => parts.deployment.read(),
    counters: parts.revocationCounters,
  };
}

const WATCH = RevocationServiceService.watchRevocations.path;

/** Returns the checks that limit connections and calls before grpc-js processes them. */
export function listenerGuards({ guards, limits, calls, clock }: AuthorityParts): ListenerGuards {
  const { connections, held, metadata, backpressure, overload } = guards;
  return {
    connections,
    held,
    backpressure,
    clock,
    connectionsMax: limits.connectionsMax,
    headBytesMax: HEADER_LIST_BYTES_MAX,
    isWatch: (path) => path === WATCH,
    refuse: refuseLargeMetadata(metadata, calls.meter),
    shed: shedQueued(overload, calls.meter),
    kindOf: callKinds([
      sessionServiceDefinition,
      RevocationServiceService,
      AdminServiceService,
      healthService,
    ]),
  };
}
