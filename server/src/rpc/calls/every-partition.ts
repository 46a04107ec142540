import { randomBase62 } from "../../base/random.js";
import { PARTITION_COUNT } from "../../session/partition.js";
import type { Revision } from "../../session/revision.js";
import type { RevocationScope, RevokeScopeCommand } from "../../store/commands/revoke-scope.js";
import type { SessionStore } from "../../store/session-store.js";
import { StoreUnavailableError } from "../../store/store-error.js";
import { internalError, RpcError } from "../wire/status.js";
import { refuseReusedId, type IdempotentCall, requestRecord } from "./idempotent-call.js";

const PARTITIONS: readonly number[] = Array.from({ length: PARTITION_COUNT }, (_, index) => index);

/**
 * Does something in every partition, or in those that are named, and resolves only if each of them
 * confirmed. If some did and some did not, the effect is unknown, whatever each failure said of
 * itself: a repeat settles it.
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

/** True if a failure is an answer of its partition, and no fault of this process. */
function isRefusal(failure: unknown): boolean {
  return failure instanceof StoreUnavailableError || failure instanceof RpcError;
}

/** A cutoff for every partition. */
interface WideCutoff extends Pick<RevokeScopeCommand, "cause" | "audit"> {
  /** The scope in each partition. */
  readonly scopeIn: (partition: number) => Exclude<RevocationScope, { readonly kind: "subject" }>;
  readonly call: IdempotentCall;
}

/** A cutoff that every partition has. */
interface CutEverywhere {
  readonly revisions: readonly Revision[];
  readonly countEstimate: number;
  /** The largest staleness bound ever granted, in ms. */
  readonly leaseMaxMs: number;
}

/**
 * Ends many sessions by one cutoff in each partition. A repeat with the same request id does the
 * partitions that the first attempt did not reach. It leaves the others, so that logins since
 * then live on.
 */
export async function cutEverywhere(
  store: Pick<SessionStore, "revokeScope">,
  { scopeIn, call, cause, audit }: WideCutoff,
): Promise<CutEverywhere> {
  const eventId = randomBase62(22);
  const cut = await inEveryPartition("revoke sessions", async (partition) => {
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
    revisions: cut.map(({ revision }) => revision),
    countEstimate: cut.reduce((sum, one) => sum + one.countEstimate, 0),
    leaseMaxMs: Math.max(...cut.map((one) => one.leaseMaxMs)),
  };
}

/** Makes the refusal of one more cutoff by client. */
export function tooManyCutoffs(limit: number): RpcError {
  return new RpcError(
    "TOO_MANY_CUTOFFS",
    `The tenant is at its limit of ${limit} concurrent revocations by client_id; revoke the ` +
      "sessions by id, or retry after older revocations expire",
  );
}
