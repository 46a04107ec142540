import { randomBase62 } from "../../base/random.ts";
import { internalError, RpcError } from "../../calls/status.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import type { RevocationScope, RevokeScopeCommand } from "../../store/commands/revoke-sessions.ts";
import type { SessionStore } from "../../store/session-store.ts";
import { StoreUnavailableError } from "../../store/store-error.ts";
import { refuseReusedId, type IdempotentCall, requestRecord } from "./idempotency.ts";

const PARTITIONS: readonly number[] = Array.from({ length: PARTITION_COUNT }, (_, index) => index);

/**
 * Runs `work` in every partition, or in the given ones, and resolves only if all of them succeed.
 * If only some succeed, the overall outcome is reported as unknown, even if each failure says that
 * nothing was applied. An idempotent retry completes the operation.
 */
export async function inEveryPartition<Result>(
  attempt: string,
  work: (partition: number) => Promise<Result>,
  partitions = PARTITIONS,
): Promise<readonly Result[]> {
  const settled = await Promise.allSettled(
    partitions.map(async (partition) => await work(partition)),
  );
  const done = settled.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
  const failures = settled.flatMap((one): unknown[] =>
    one.status === "rejected" ? [one.reason] : [],
  );
  const [first] = failures;
  if (failures.length === 0) {
    return done;
  }
  if (done.length > 0 && failures.every(isRefusal)) {
    throw new StoreUnavailableError(
      `Cannot ${attempt}: only ${done.length} of ${partitions.length} partitions confirmed the ` +
        "change",
      "unknown",
    );
  }
  throw first;
}

/** True for an expected failure of a partition, as opposed to a bug in this process. */
function isRefusal(failure: unknown): boolean {
  return failure instanceof StoreUnavailableError || failure instanceof RpcError;
}

interface CrossPartitionCutoff extends Pick<RevokeScopeCommand, "cause" | "audit"> {
  /** Returns the sessions to revoke in one partition. */
  readonly scopeIn: (partition: number) => Exclude<RevocationScope, { readonly kind: "subject" }>;
  readonly call: IdempotentCall;
}

/** The result of a cutoff that was written to every partition. */
interface CutoffResult {
  readonly revisions: readonly Revision[];
  readonly countEstimate: number;
  /** The largest staleness bound ever granted, in ms. */
  readonly leaseMaxMs: number;
}

/**
 * Revokes many sessions by writing one cutoff to each partition. A retry with the same request id
 * writes only to the partitions that the first attempt missed, so sessions created in the other
 * partitions since then stay valid.
 */
export async function revokeInEveryPartition(
  store: Pick<SessionStore, "revokeScope">,
  { scopeIn, call, cause, audit }: CrossPartitionCutoff,
): Promise<CutoffResult> {
  const eventId = randomBase62(22);
  const results = await inEveryPartition("revoke sessions", async (partition) => {
    const step = store.revokeScope({
      partition,
      scope: scopeIn(partition),
      cause,
      request: requestRecord({ ...call, scope: [...call.scope, String(partition)] }),
      eventId: `${eventId}.${partition}`,
      audit,
    });
    const result = refuseReusedId(await step);
    switch (result.kind) {
      case "revoked":
        return result;
      case "too-many-cutoffs":
        throw tooManyCutoffs(result.limit);
      case "no-sessions":
      case "except-not-live":
        throw internalError();
    }
  });
  return {
    revisions: results.map(({ revision }) => revision),
    countEstimate: results.reduce((sum, one) => sum + one.countEstimate, 0),
    leaseMaxMs: Math.max(...results.map((one) => one.leaseMaxMs)),
  };
}

/** Creates the error for a tenant that has reached its limit of per-client cutoffs. */
export function tooManyCutoffs(limit: number): RpcError {
  return new RpcError(
    "TOO_MANY_CUTOFFS",
    `The tenant is at its limit of ${limit} concurrent revocations by client_id; revoke the ` +
      "sessions by id, or retry after older revocations expire",
  );
}
