import { randomBytes } from "node:crypto";

import {
  CreateSessionRequest,
  type ForeignSession,
  ImportOutcome,
  type ImportResult,
  type ImportSessionsRequest,
  InitiatingEntity,
  type Move,
  RevocationReason,
  RevokeSessionRequest,
  type Timestamp,
} from "@coatcheck/proto";

import { RpcError } from "../../calls/status.ts";
import { floorMillis } from "../../session/codec/convert.ts";
import {
  creationMappingKey,
  exchangeMapping,
  foreignDigest,
  type ForeignId,
  VOID_MAPPING,
} from "../../session/foreign-id.ts";
import type { SessionPolicy } from "../../session/policy.ts";
import type { Revision } from "../../session/revision.ts";
import { mintSessionId } from "../../session/token.ts";
import { afterFirstWrite } from "../../store/steps.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { CREATION_ALLOWANCE_MS, effectivePolicy } from "../session/effective-policy.ts";
import {
  checkAttributes,
  countCreation,
  type Created,
  sessionDataOf,
  partitionFor,
  refuseUnlessCreated,
  storeNewSession,
} from "../session/new-session.ts";
import { revokeSession } from "../session/revoke-session.ts";
import {
  policyNameOf,
  refuseWhileStopped,
  type SessionContext,
} from "../session/session-context.ts";
import { enforceRules, type RuleTable } from "../validation/field-rules.ts";
import { IMPORT_ITEM_RULES } from "../validation/migration-rules.ts";
import { checkMove } from "./moves.ts";

/*
 * Implements ImportSessions, which imports each old session at most once.
 *
 * A session is stored in its subject's partition, but a request with only the old cookie does not
 * identify the subject. A Redis script can access only one partition, so an import writes two
 * mappings. The creation mapping is written atomically with the session and outlives it, so a
 * repeated import cannot create a second session. The exchange mapping is stored in a partition
 * derived from the old id, and is written afterwards by the first attempt that reaches that step.
 * Until then, the session cannot be used, but revocations already apply to it.
 */

const DAY_MS = 86_400_000;

/**
 * How long the mappings outlive the old session's expiry. The margin is needed because the user may
 * extend the old session between two imports.
 */
const MAPPING_MARGIN_MS = 30 * DAY_MS;

/** The longest remaining lifetime assumed for an old session. Browsers cap cookies at 400 days. */
const FOREIGN_LIFE_MAX_MS = 400 * DAY_MS;

/** The most checks of one move, each of which an event in its partition can outdate. */
const MOVE_ATTEMPTS_MAX = 8;

/** One ImportSessions call, with the validation rules of CreateSession. */
interface ImportCall {
  readonly context: SessionContext;
  readonly rules: RuleTable<CreateSessionRequest>;
  readonly request: ImportSessionsRequest;
  readonly call: AdmittedCall;
}

/** The data needed to import one session. */
interface ImportJob extends ImportCall {
  readonly id: ForeignId;
  readonly session: CreateSessionRequest;
  readonly idleExpiresAt: Timestamp | undefined;
  readonly move: Move | undefined;
  /** The partition and key of the creation mapping. */
  readonly mapping: { readonly partition: number; readonly mappingKey: string };
  readonly keepMs: number;
}

/** A result, with the session's record if it still has one. */
interface JobResult {
  readonly result: ImportResult;
  readonly record?: Created["record"] | undefined;
}

/**
 * Imports one session, or reports its status if it has expired or was imported before. Rejects with
 * the same errors as CreateSession.
 */
export async function importSession(call: ImportCall, item: ForeignSession): Promise<ImportResult> {
  enforceRules(IMPORT_ITEM_RULES, item);
  const { context, request } = call;
  const { session: input = CreateSessionRequest.create(), foreignId, idleExpiresAt, move } = item;
  const { tenantId } = request;
  const leftMs = Math.min(msUntil(call, idleExpiresAt), msUntil(call, input.lifetime?.notAfter));
  if (leftMs <= 0) return toResult(ImportOutcome.EXPIRED);

  const id = { tenantId, foreignId };
  const mappingKey = creationMappingKey(id, input.subject);
  const session = { ...input, tenantId, policy: policyNameOf(input.policy), requestId: mappingKey };
  enforceRules(call.rules, session);
  const mapping = { partition: partitionFor(session), mappingKey };
  const keepMs = Math.min(leftMs, FOREIGN_LIFE_MAX_MS) + MAPPING_MARGIN_MS;
  const job = { ...call, id, session, idleExpiresAt, move, mapping, keepMs };
  if (request.dryRun) return await preview(job);

  const known = await context.store.upsertImportMapping({ ...mapping, keepMs });
  const found = known === undefined ? await createUnlessMarked(job) : await lookUp(job, known);
  return found.result.refusal ? found.result : await afterFirstWrite(publish(job, found));
}

/** The store repeats the check for the events since its read, atomically with the creation. */
async function createUnlessMarked(job: ImportJob): Promise<JobResult> {
  for (let attempt = 0; attempt < MOVE_ATTEMPTS_MAX; attempt += 1) {
    const { refusal, head } = (await checkMarks(job)) ?? {};
    if (refusal) return { result: { ...toResult(ImportOutcome.ENDED), refusal } };
    const created = await create(job, head);
    if (created !== "outdated") return created;
  }
  throw new RpcError("BEHIND", "Revocations kept arriving while the session was checked; retry");
}

async function checkMarks({ context, session, move, mapping }: ImportJob) {
  return move && (await checkMove(context, session, { ...move, partition: mapping.partition }));
}

async function preview(job: ImportJob): Promise<ImportResult> {
  const { store } = job.context;
  const known = await store.upsertImportMapping(job.mapping);
  const published = await store.upsertImportMapping(exchangeMapping(job.id));
  if (known === VOID_MAPPING) return toResult(ImportOutcome.ENDED);
  if (published !== undefined) {
    return published === known ? (await lookUp(job, known)).result : toResult(ImportOutcome.ENDED);
  }
  const { refusal } = (await checkMarks(job)) ?? {};
  if (refusal) return { ...toResult(ImportOutcome.ENDED), refusal };
  return { ...toResult(ImportOutcome.MISSING), shortened: isShortened(job, importPolicy(job)) };
}

function isShortened(job: ImportJob, { idleTimeoutMs, absoluteTimeoutMs }: SessionPolicy): boolean {
  const policyMs = Math.min(idleTimeoutMs === 0 ? Infinity : idleTimeoutMs, absoluteTimeoutMs);
  return (
    policyMs <
    Math.min(msUntil(job, job.idleExpiresAt), msUntil(job, job.session.lifetime?.notAfter))
  );
}

/**
 * Returns the policy for an imported session, or throws if the session is not allowed. An import
 * never evicts existing sessions, because they are newer and in use.
 */
function importPolicy({ context, session }: ImportJob): SessionPolicy {
  const policy = effectivePolicy(context, session);
  checkAttributes(context, session);
  return { ...policy, limitAction: "deny", deviceLimitAction: "deny" };
}

async function create(job: ImportJob, checkedThrough?: Revision): Promise<JobResult | "outdated"> {
  const { context, call, session, mapping, keepMs } = job;
  const { tenantId, subject } = session;
  refuseWhileStopped(context);
  const policy = importPolicy(job);
  await context.rateLimits.admitCreate({ caller: call.callerKey, tenantId, subject });
  const unusedMs = Math.max(0, policy.idleTimeoutMs - msUntil(job, job.idleExpiresAt));
  const result = await storeNewSession(
    context,
    {
      data: sessionDataOf(mintSessionId(mapping.partition), session),
      privateAttributes: session.privateAttributes,
      policy,
      nonce: randomBytes(32),
      tokenDigest: foreignDigest(job.id),
      recoveryToken: undefined,
      request: undefined,
      imported: { mappingKey: mapping.mappingKey, keepMs, unusedMs },
      checkedThrough,
      audit: { ...call.origin, origin: session.origin },
    },
    call,
  );
  if (result.kind === "outdated") return "outdated";
  if (result.kind === "claimed") return await lookUp(job, result.sessionId);
  if (result.kind === "limit-reached" || result.kind === "device-full") {
    // Void the mapping so that later imports also skip this session. Otherwise it could be imported
    // after "log out everywhere" frees capacity.
    const mappedId = await context.store.upsertImportMapping({
      ...mapping,
      keepMs,
      sessionId: VOID_MAPPING,
    });
    return mappedId === VOID_MAPPING
      ? { result: toResult(ImportOutcome.OVER_LIMIT) }
      : await lookUp(job, mappedId);
  }
  const created = refuseUnlessCreated(result);
  countCreation(context, created);
  const imported = toResult(ImportOutcome.IMPORTED, created.sessionId);
  return { result: { ...imported, shortened: isShortened(job, policy) }, record: created.record };
}

async function recordOf({ store }: SessionContext, sessionId: string) {
  if (sessionId === VOID_MAPPING) return undefined;
  return await store.read(sessionId, undefined, { decrypt: false });
}

async function lookUp({ context }: ImportJob, sessionId = VOID_MAPPING): Promise<JobResult> {
  const record = await recordOf(context, sessionId);
  const outcome = record?.state === "active" ? ImportOutcome.PRESENT : ImportOutcome.ENDED;
  return { result: toResult(outcome, sessionId), record };
}

/**
 * Writes the exchange mapping. If the mapping already has a different value, either the user has
 * logged out in the meantime or the old id now belongs to another subject, who must not get the
 * first subject's session. Both the mapped session and this one are then revoked.
 */
async function publish(job: ImportJob, { result, record }: JobResult): Promise<ImportResult> {
  const { context, session, mapping, keepMs } = job;
  const { sessionId } = result;
  const command = { ...exchangeMapping(job.id), keepMs };
  const imported = record && {
    ...{ mappingKey: mapping.mappingKey, keepMs, sessionId },
    ...{ tenantId: session.tenantId, clientId: session.clientId, subject: session.subject },
    ...{ issued: record.issued, createdAtMs: record.createdAtMs },
  };
  // A repeated import only extends the mapping, so that the store does not journal it again.
  const isNew = result.outcome === ImportOutcome.IMPORTED;
  const published =
    (isNew ? undefined : await context.store.upsertImportMapping(command)) ??
    (await context.store.upsertImportMapping({ ...command, sessionId, imported }));
  if (published === sessionId) return result;
  await end(job, published);
  await end(job, sessionId);
  return toResult(ImportOutcome.ENDED);
}

async function end({ context, call }: ImportJob, sessionId = VOID_MAPPING): Promise<void> {
  // Skip a session whose record is gone. Revoking it would append a log event on every import.
  if ((await recordOf(context, sessionId)) === undefined) return;
  const request = RevokeSessionRequest.create({
    target: { $case: "sessionId", value: sessionId },
    reason: RevocationReason.USER_LOGOUT,
    initiatingEntity: InitiatingEntity.SYSTEM,
  });
  await revokeSession(context, request, call);
}

/**
 * Returns the ms until `at`, minus the time allowed for creating the session. Returns Infinity if
 * `at` is undefined.
 */
function msUntil({ context }: ImportCall, at: Timestamp | undefined): number {
  if (at === undefined) return Infinity;
  return Math.floor(floorMillis(at) - context.clock.wallMs() - CREATION_ALLOWANCE_MS);
}

function toResult(outcome: ImportOutcome, sessionId = VOID_MAPPING): ImportResult {
  return { outcome, sessionId, error: undefined, shortened: false, refusal: undefined };
}
