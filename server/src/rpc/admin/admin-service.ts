import {
  type AdminServiceServer,
  GetStatsResponse,
  type IncidentMode as WireIncidentMode,
  type ListAuditEventsRequest,
} from "@coatcheck/proto";

import type { Keyring } from "../../session/cipher.ts";
import {
  ceilMillis,
  millisToDuration,
  millisToTimestamp,
  toWireOutcome,
  toWireRevision,
} from "../../session/codec/convert.ts";
import type { ValidationOutcome } from "../../session/outcome.ts";
import type { Revision } from "../../session/revision.ts";
import type { IncidentMode } from "../../store/incident.ts";
import type { Store } from "../../store/store.ts";
import type { PipelineContext } from "../pipeline/pipeline-context.ts";
import { unary } from "../pipeline/unary.ts";
import { GET_STATS_RULES, LIST_AUDIT_RULES } from "../validation/admin-rules.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { batchRevokeSessions } from "./batch-revoke-sessions.ts";
import { eraseSubject, type ErasureContext } from "./erase-subject.ts";
import { exportSubject } from "./export-subject.ts";
import { findSessions } from "./find-sessions.ts";
import { listAuditEvents } from "./list-audit-events.ts";
import { listWatchers, type WatchersContext } from "./list-watchers.ts";
import { readPeriod } from "./period-stats.ts";
import { reapSessions } from "./reap-sessions.ts";
import { reencryptSessions } from "./reencrypt-sessions.ts";
import { revokeAllSessions, type RevokeContext } from "./revoke-all-sessions.ts";
import { type IncidentContext, setIncidentMode } from "./set-incident-mode.ts";

/** An authority instance's counters since it started, and its current state. */
export interface AuthorityStats {
  readonly serverVersion: string;
  readonly store: "memory" | "redis";
  readonly uptimeMs: number;
  /** The number of validations by outcome, counting each item of a batch. */
  readonly outcomes: ReadonlyMap<ValidationOutcome, number>;
  readonly sessionsCreated: number;
  readonly eventsAppended: number;
  /** The number of open watch streams. */
  readonly watchers: number;
  readonly syncs: number;
  /** The last head read from each partition. Partitions that were never read are omitted. */
  readonly heads: readonly Revision[];
  readonly maxStalenessMs: number;
  readonly deploymentId: string;
  /** The active incident mode, or undefined if there is none. */
  readonly incident: IncidentMode | undefined;
}

interface AdminContext extends IncidentContext, WatchersContext {
  readonly store: Store;
  readonly keyring: () => Keyring;
  readonly counters: RevokeContext["counters"];
  readonly propagation: RevokeContext["propagation"];
  readonly rates: ErasureContext["rates"];
  readonly retentionMs: ErasureContext["retentionMs"];
  readonly stats: () => Promise<AuthorityStats>;
}

/** Creates the handlers of `AdminService`. Each delegates to a file in this folder. */
export function createAdminService(
  context: AdminContext,
  calls: PipelineContext,
): AdminServiceServer {
  const { store, counters, propagation, rates, retentionMs } = context;
  const revokeContext = { store: store.sessions, counters, propagation };
  const erasureContext = { ...revokeContext, rates, retentionMs, nowMs: () => store.now() };
  return {
    getStats: unary(calls, async (request, call) => {
      enforceRules(GET_STATS_RULES, request);
      return {
        ...GetStatsResponse.create({ caller: call.caller.name }),
        ...(request.tenantId === "" && toWireStats(await context.stats())),
        ...(request.days > 0 && (await readPeriod(store, request, call))),
      };
    }),
    reapSessions: unary(calls, (request, call) => reapSessions(store, request, call)),
    listAuditEvents: unary(calls, (request, call) =>
      listAuditEvents(store.audit, resolveMaxAge(store, request), call),
    ),
    listWatchers: unary(calls, (request) => Promise.resolve(listWatchers(context, request))),
    findSessions: unary(calls, (request, call) =>
      findSessions({ store: store.sessions, keyring: context.keyring() }, request, call),
    ),
    reencryptSessions: unary(calls, (request, call) =>
      reencryptSessions({ store: store.sessions, keyring: context.keyring() }, request, call),
    ),
    batchRevokeSessions: unary(calls, (request, call) =>
      batchRevokeSessions(revokeContext, request, call),
    ),
    revokeAllSessions: unary(calls, (request, call) =>
      revokeAllSessions(revokeContext, request, call),
    ),
    setIncidentMode: unary(calls, (request, call) => setIncidentMode(context, request, call)),
    exportSubject: unary(calls, (request, call) =>
      exportSubject({ store, keyring: context.keyring() }, request, call),
    ),
    eraseSubject: unary(calls, (request, call) => eraseSubject(erasureContext, request, call)),
  };
}

/** Converts `max_age` to `since` by the store's clock, which also timestamps the entries. */
function resolveMaxAge(store: Store, request: ListAuditEventsRequest): ListAuditEventsRequest {
  enforceRules(LIST_AUDIT_RULES, request);
  const { maxAge } = request;
  if (maxAge === undefined) return request;
  const sinceMs = Math.max(0, store.now() - ceilMillis(maxAge));
  return { ...request, maxAge: undefined, since: millisToTimestamp(sinceMs) };
}

function toWireStats(
  stats: AuthorityStats,
): Omit<GetStatsResponse, "activeSessions" | "period" | "days" | "caller"> {
  return {
    serverVersion: stats.serverVersion,
    store: stats.store,
    uptime: millisToDuration(Math.floor(stats.uptimeMs)),
    outcomes: [...stats.outcomes].map(([outcome, count]) => ({
      outcome: toWireOutcome(outcome),
      count: BigInt(count),
    })),
    sessionsCreated: BigInt(stats.sessionsCreated),
    eventsAppended: BigInt(stats.eventsAppended),
    watchers: stats.watchers,
    syncs: BigInt(stats.syncs),
    heads: stats.heads.map(toWireRevision),
    maxStaleness: millisToDuration(stats.maxStalenessMs),
    deploymentId: stats.deploymentId,
    incident: stats.incident && toWireIncident(stats.incident),
  };
}

function toWireIncident(mode: IncidentMode): WireIncidentMode {
  return {
    maxStaleness: millisToDuration(mode.maxStalenessMs ?? 0),
    stopCaching: mode.stopCaching,
    stopCreating: mode.stopCreating,
    remaining: millisToDuration(Math.ceil(mode.leftMs)),
  };
}
