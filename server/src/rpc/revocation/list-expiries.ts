import { hash } from "node:crypto";

import {
  ExpiryGap,
  type ExpiryPage,
  type ListExpiriesRequest,
  type ListExpiriesResponse,
} from "@coatcheck/proto";

import { RpcError } from "../../calls/status.ts";
import { millisToTimestamp } from "../../session/codec/convert.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import {
  encodeOffset,
  EVICTED_OWNERS_MAX,
  type ExpiryRead,
  ownerOf,
} from "../../store/audit-trail.ts";
import { StoreUnavailableError } from "../../store/store-error.ts";
import { tenantsToWatch } from "../auth/authorization.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { EXPIRY_RULES } from "../validation/watch-rules.ts";
import type { RevocationContext } from "./revocation-context.ts";

/** The number of entries that one call reads in each partition, of whichever tenants. */
const PAGE_ENTRIES = 50;

/**
 * A position in one partition's `expired` audit stream. Applications store cursors, so every later
 * release must read this format: the five fields in order, joined by "-", with numbers in base 36.
 */
interface Cursor extends Pick<ExpiryRead, "after" | "passed" | "untraced"> {
  /** A digest of the deployment and the log generation. */
  readonly history: string;
  /** A digest of the tenants. */
  readonly coverage: string;
}

/** The data that a request reads, and the tenants that it covers (undefined for all). */
interface Scope {
  readonly deploymentId: string;
  readonly tenantIds: readonly string[] | undefined;
}

/** Returns the expiries after the request's cursors, and reports any that may be missing (P-130). */
export async function listExpiries(
  { expiryTrail, deploymentId }: Pick<RevocationContext, "expiryTrail" | "deploymentId">,
  request: ListExpiriesRequest,
  { caller }: Pick<AdmittedCall, "caller">,
): Promise<ListExpiriesResponse> {
  enforceRules(EXPIRY_RULES, request);
  if (expiryTrail === undefined) {
    throw new RpcError(
      "NOT_IMPLEMENTED",
      "Expiries come from the audit trail, which COATCHECK_NO_AUDIT has switched off; unset it",
    );
  }
  const tenantIds = tenantsToWatch(caller, request.tenantIds);
  const scope = { deploymentId: await deploymentId(), tenantIds };
  const results = await Promise.allSettled(
    Array.from({ length: PARTITION_COUNT }, async (_, partition) => {
      const from = parseCursor(request.cursors[partition]);
      const query = { partition, after: from?.after, limit: PAGE_ENTRIES };
      return { partition, ...toPage(await expiryTrail.readExpiries(query), from, scope) };
    }),
  );
  const pages = results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
  for (const result of results) {
    if (result.status === "fulfilled") continue;
    // An unreachable shard of a cluster must not hold up the expiries of the other shards.
    if (pages.length === 0 || !(result.reason instanceof StoreUnavailableError))
      throw result.reason;
  }
  return { pages };
}

function toPage(
  read: ExpiryRead,
  from: Cursor | undefined,
  { deploymentId, tenantIds }: Scope,
): Omit<ExpiryPage, "partition"> {
  const start = {
    ...read,
    history: digest([deploymentId, read.generation]),
    coverage: digest(tenantIds === undefined ? "*" : [...new Set(tenantIds)].sort()),
  };
  const expiries = read.entries.map(({ sessionId, tenantId, reasonAdmin, offset }, index) => ({
    sessionId,
    tenantId,
    idle: reasonAdmin === "EXPIRED_IDLE",
    recordedAt: millisToTimestamp(offset.atMs),
    cursor: formatCursor({
      ...start,
      after: encodeOffset(offset),
      passed: read.passed + index + 1,
    }),
  }));
  const startCursor = formatCursor(start);
  return {
    gap: from === undefined ? ExpiryGap.UNSPECIFIED : findGap(from, start, tenantIds),
    startCursor,
    expiries: expiries.filter(({ tenantId }) => tenantIds?.includes(tenantId) ?? true),
    endCursor: expiries.at(-1)?.cursor ?? startCursor,
    more: expiries.length === PAGE_ENTRIES,
  };
}

function findGap(from: Cursor, now: Cursor & ExpiryRead, tenantIds: Scope["tenantIds"]): ExpiryGap {
  // A restore that loses no revocation starts no generation, but it takes the trail back.
  const isRolledBack = now.after < from.after || now.passed < from.passed;
  if (now.history !== from.history || isRolledBack) return ExpiryGap.NEW_GENERATION;
  if (now.coverage !== from.coverage) return ExpiryGap.TENANTS_CHANGED;
  if (now.passed === from.passed) return ExpiryGap.UNSPECIFIED;
  // An expiry is missing. That is a gap, unless it is known to be another tenant's.
  const { evictedOwners } = now;
  const isForeign =
    tenantIds !== undefined &&
    now.untraced === from.untraced &&
    evictedOwners.length < EVICTED_OWNERS_MAX &&
    !tenantIds.some((tenantId) => evictedOwners.includes(ownerOf({ caller: "", tenantId })));
  return isForeign ? ExpiryGap.UNSPECIFIED : ExpiryGap.MISSING;
}

function formatCursor({ history, coverage, after, passed, untraced }: Cursor): string {
  return [history, coverage, ...[after, passed, untraced].map((n) => n.toString(36))].join("-");
}

/** Decodes a cursor that has passed `EXPIRY_RULES`. */
function parseCursor(text = ""): Cursor | undefined {
  const [history = "", coverage = "", ...numbers] = text.split("-");
  const [after = 0, passed = 0, untraced = 0] = numbers.map((part) => parseInt(part, 36));
  return text === "" ? undefined : { history, coverage, after, passed, untraced };
}

function digest(value: unknown): string {
  return hash("sha256", JSON.stringify(value)).slice(0, 8);
}
