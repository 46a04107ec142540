import { InitiatingEntity, RevocationReason } from "@coatcheck/proto";
import { z } from "zod";

import { millisToDuration } from "../session/codec/convert.ts";
import type { SessionCounts } from "./counts.ts";
import { ConsoleError } from "./failure.ts";
import type { RevocationFeed } from "./feed.ts";
import type { Instances } from "./instances.ts";
import type { Api, Info } from "./page/api.ts";
import { readAudit, readSession } from "./reads.ts";
import { millis, sessionRow, watcherRow } from "./rows.ts";
import { findByAddress, findEnded, findRecent } from "./searches.ts";

/* The operations of the page. The authority validates the values and authorizes every call. */

const SESSIONS_PER_PAGE = 20;
const WATCHERS_PER_PAGE = 100;
const AUDIT_PER_PAGE = 50;
/** Each call scans a limited part of the trail, so it can take several to fill a page. */
const AUDIT_CALLS_MAX = 4;

interface OperationContext {
  readonly info: Info;
  readonly instances: Instances;
  readonly feed: RevocationFeed;
  readonly counts: SessionCounts;
}

type Request<Name extends keyof Api> = Api[Name]["request"];
type Response<Name extends keyof Api> = Api[Name]["response"];

const text = z.string();
const duration = z.int().min(0);
const user = { tenant: text, subject: text };

const OPERATIONS: {
  readonly [Name in keyof Api]: readonly [
    z.ZodType<Request<Name>>,
    (context: OperationContext, request: Request<Name>) => Response<Name> | Promise<Response<Name>>,
  ];
} = {
  info: [z.object({}), ({ info }) => info],
  health: [z.object({}), ({ instances }) => instances.findReady()],
  status: [z.object({}), readStatus],
  caller: [z.object({ tenant: text }), readCaller],
  recent: [
    z.object({ tenant: text }),
    ({ instances }, { tenant }) => findRecent(instances, tenant),
  ],
  address: [
    z.object({ tenant: text, address: text.min(1), cursor: text }),
    ({ instances }, request) => findByAddress(instances, request),
  ],
  ended: [
    z.object({ tenant: text.min(1), subject: text.min(1) }),
    ({ instances }, request) => findEnded(instances, request),
  ],
  sessions: [z.object({ ...user, cursor: text }), listSessions],
  session: [
    z.object({ sessionId: text }),
    ({ instances }, { sessionId }) => readSession(instances, sessionId),
  ],
  revoke: [
    // Strict, because a misspelt `sessionId` would otherwise revoke all sessions of the user.
    z.strictObject({
      ...user,
      sessionId: text.optional(),
      reason: z.enum([
        "ADMIN",
        "CREDENTIAL_CHANGE",
        "ACCOUNT_DISABLED",
        "SECURITY_POLICY",
        "USER_LOGOUT",
      ]),
      note: text,
      requestId: text.min(1),
    }),
    revoke,
  ],
  revocations: [z.object({}), ({ feed }) => feed.read()],
  watchers: [z.object({ target: text, cursor: text }), listWatchers],
  counts: [
    z.object({ tenant: text, days: z.int().min(1).max(31) }),
    ({ counts }, { tenant, days }) => counts.read(tenant, days),
  ],
  audit: [
    z.object({
      ...user,
      sessionId: text,
      maxAgeMs: duration,
      routine: z.boolean().optional(),
      cursor: text,
    }),
    listAudit,
  ],
  incident: [
    z.object({
      lastsMs: duration,
      maxStalenessMs: duration.optional(),
      stopCaching: z.boolean(),
      stopCreating: z.boolean(),
    }),
    setIncident,
  ],
};

/** Runs the named operation. Rejects with a `ConsoleError`. */
export async function runOperation(
  context: OperationContext,
  name: string,
  body: unknown,
): Promise<unknown> {
  if (!Object.hasOwn(OPERATIONS, name)) throw new ConsoleError("not-found", "No such operation");
  return await run(context, name as keyof Api, body);
}

async function run<Name extends keyof Api>(
  context: OperationContext,
  name: Name,
  body: unknown,
): Promise<Response<Name>> {
  const [schema, handle] = OPERATIONS[name];
  const parsed = schema.safeParse(body);
  if (parsed.success) return await handle(context, parsed.data);
  const field = parsed.error.issues[0]?.path.join(".") ?? "";
  throw new ConsoleError("invalid", `The request has an invalid ${field === "" ? "form" : field}`);
}

async function readStatus({ instances }: OperationContext): Promise<Response<"status">> {
  const { incident, ...stats } = await instances.call("getStats", {});
  return {
    caller: stats.caller,
    version: stats.serverVersion,
    store: stats.store,
    maxStalenessMs: millis(stats.maxStaleness) ?? 0,
    incident: incident && {
      lastsMs: millis(incident.remaining) ?? 0,
      maxStalenessMs: millis(incident.maxStaleness),
      stopCaching: incident.stopCaching,
      stopCreating: incident.stopCreating,
    },
  };
}

/** A caller that is limited to some tenants may read only the statistics of one of them. */
async function readCaller(
  { instances }: OperationContext,
  { tenant: tenantId }: Request<"caller">,
): Promise<Response<"caller">> {
  const stats = await instances.call("getStats", { tenantId, days: 1 });
  return { caller: stats.caller };
}

async function listSessions(
  { instances }: OperationContext,
  { tenant: tenantId, subject, cursor: pageToken }: Request<"sessions">,
): Promise<Response<"sessions">> {
  const pageSize = SESSIONS_PER_PAGE;
  const reply = await instances.call("listSessions", { tenantId, subject, pageToken, pageSize });
  return { rows: reply.sessions.map(sessionRow), next: reply.nextPageToken };
}

async function revoke(
  { instances }: OperationContext,
  { tenant: tenantId, subject, sessionId, reason, note, requestId }: Request<"revoke">,
): Promise<Response<"revoke">> {
  const common = {
    tenantId,
    reason: RevocationReason[reason],
    initiatingEntity: InitiatingEntity.ADMIN,
    reasonAdmin: note,
    requestId,
  };
  if (sessionId === undefined) {
    const reply = await instances.call("revokeSubjectSessions", { ...common, subject });
    const count = Number(reply.revokedCountEstimate);
    return { outcome: "revoked", count, effectiveWithinMs: millis(reply.effectiveWithin) };
  }
  const target = { $case: "sessionId", value: sessionId } as const;
  const reply = await instances.call("revokeSession", { ...common, target });
  const ifFound = reply.alreadyRevoked ? "already-revoked" : "revoked";
  return {
    outcome: reply.found ? ifFound : "not-found",
    effectiveWithinMs: millis(reply.effectiveWithin),
  };
}

async function listWatchers(
  { instances }: OperationContext,
  { target, cursor }: Request<"watchers">,
): Promise<Response<"watchers">> {
  const reply = await instances.callAt(target, "listWatchers", {
    pageToken: cursor,
    pageSize: WATCHERS_PER_PAGE,
  });
  return {
    rows: reply.watchers.map(watcherRow),
    next: reply.nextPageToken,
    total: reply.totalSize,
  };
}

async function listAudit(
  { instances }: OperationContext,
  { tenant: tenantId, subject, sessionId, maxAgeMs, routine, cursor }: Request<"audit">,
): Promise<Response<"audit">> {
  const maxAge = maxAgeMs === 0 ? undefined : millisToDuration(maxAgeMs);
  const filter = { tenantId, subject, sessionId, maxAge, excludeRoutine: routine !== true };
  return await readAudit(instances, filter, {
    cursor,
    rows: AUDIT_PER_PAGE,
    calls: AUDIT_CALLS_MAX,
  });
}

async function setIncident(
  { instances }: OperationContext,
  { lastsMs, maxStalenessMs, ...switches }: Request<"incident">,
): Promise<Response<"incident">> {
  const request = {
    ...switches,
    lasts: millisToDuration(lastsMs),
    maxStaleness: maxStalenessMs === undefined ? undefined : millisToDuration(maxStalenessMs),
  };
  const reply = await instances.call("setIncidentMode", request);
  return { effectiveWithinMs: millis(reply.effectiveWithin) };
}
