import { status as GrpcCode } from "@grpc/grpc-js";

import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { randomBase62 } from "../../base/random.ts";
import { redact } from "../../base/sanitize.ts";
import type { RpcError } from "../../calls/status.ts";
import { hashParts, PARTITION_COUNT } from "../../session/partition.ts";
import { type AuditTrail, DENIED_BATCH_MAX, type DeniedCall } from "../../store/audit-trail.ts";
import type { AuditOrigin } from "../../store/commands/common.ts";
import type { Authentication, IncomingCall } from "./authentication.ts";
import { fieldOf } from "./authorization.ts";

/** The size of the queue of pending audit entries. Entries beyond it are counted and dropped. */
interface Capacity {
  readonly all: number;
  /**
   * The limit per caller, so that one caller's flood cannot hide the denials of others. All
   * unauthenticated peers count as one caller.
   */
  readonly perCaller: number;
}

/** The queue size for calls that this authority instance denies, at one entry per call. */
const DEFAULT_CAPACITY: Capacity = { all: 256, perCaller: 64 };

/**
 * The queue size for binding mismatches that SDKs report. A report has up to 65 entries, and a
 * service's processes may report at the same time, so 16 full reports per caller fit.
 */
export const REPORTED_MISMATCH_CAPACITY: Capacity = { all: 4_160, perCaller: 1_040 };

/** The interval between batches, in ms. With the batch size, it limits what a flood can write. */
const FLUSH_MS = 100;

const DENIALS: ReadonlySet<string> = new Set(["CALLER_NOT_ALLOWED", "CALLER_UNKNOWN"]);

/** The tenant and the session that a call named. */
interface CallTarget {
  readonly tenantId: string;
  readonly sessionId: string;
}

/** The reason for a denial, and the status code that the caller received. */
interface Refusal {
  readonly reason: string;
  readonly code: GrpcCode;
}

interface AuditorContext {
  readonly trail: Pick<AuditTrail, "appendDenied">;
  readonly clock: Clock;
  readonly log: Log;
  readonly authentication: Pick<Authentication, "identify">;
  /** @default `DEFAULT_CAPACITY` */
  readonly capacity?: Capacity;
}

/**
 * Writes calls that failed authentication or authorization to the audit trail (S-45).
 *
 * Anyone can cause unlimited denials. Therefore no call waits for its entry, the queue is bounded,
 * and at most 64 entries are written every 100 ms. Entries that overflow the queue, or that cannot
 * be written because the store is unreachable, are counted as dropped.
 */
export class DeniedCallAuditor {
  readonly #context: AuditorContext;
  #waiting: DeniedCall[] = [];
  readonly #waitingByCaller = new Map<string, number>();
  #dropped = 0;
  #isFlushing = false;

  constructor(context: AuditorContext) {
    this.#context = context;
  }

  /** The number of denials that could not be written to the audit trail. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Records a failed call if it failed authentication or authorization. */
  recordCall(call: IncomingCall, request: unknown, error: RpcError): void {
    if (DENIALS.has(error.reason)) {
      const origin = { method: call.getPath().slice(1), caller: this.#nameOf(call) };
      this.#record(origin, targetIn(request), error);
    }
  }

  /** Records a failed batch item if it failed authentication or authorization. */
  recordItem(origin: AuditOrigin, item: unknown, error: RpcError): void {
    if (DENIALS.has(error.reason)) this.#record(origin, targetIn(item), error);
  }

  /**
   * Records that a token failed its session's binding check, which suggests theft (S-31). The call
   * itself succeeds, so the entry has the status OK.
   */
  recordMismatch(origin: AuditOrigin, target: CallTarget, reason = "BINDING_MISMATCH"): void {
    this.#record(origin, target, { reason, code: GrpcCode.OK });
  }

  #record(
    origin: AuditOrigin,
    { tenantId, sessionId }: CallTarget,
    { reason, code }: Refusal,
  ): void {
    const callerWaiting = this.#waitingByCaller.get(origin.caller) ?? 0;
    const { capacity = DEFAULT_CAPACITY } = this.#context;
    if (this.#waiting.length >= capacity.all || callerWaiting >= capacity.perCaller) {
      this.#dropped += 1;
      return;
    }
    this.#waitingByCaller.set(origin.caller, callerWaiting + 1);
    this.#waiting.push({
      ...origin,
      eventId: randomBase62(22),
      tenantId,
      sessionId,
      reasonAdmin: reason,
      statusCode: code,
    });
    this.#schedule();
  }

  /** Returns the caller's name, or an empty string if the caller is not authenticated. */
  #nameOf(call: IncomingCall): string {
    try {
      return this.#context.authentication.identify(call).name;
    } catch {
      return "";
    }
  }

  #releaseSlot(caller: string): void {
    const left = (this.#waitingByCaller.get(caller) ?? 0) - 1;
    if (left > 0) this.#waitingByCaller.set(caller, left);
    else this.#waitingByCaller.delete(caller);
  }

  #schedule(): void {
    if (this.#isFlushing || this.#waiting.length === 0) {
      return;
    }
    this.#isFlushing = true;
    const next = this.#afterFlush.bind(this);
    this.#context.clock.setTimer(FLUSH_MS, () => {
      this.#flush().then(next, next);
    });
  }

  #afterFlush(): void {
    this.#isFlushing = false;
    this.#schedule();
  }

  async #flush(): Promise<void> {
    const batch = this.#waiting.splice(0, DENIED_BATCH_MAX);
    const groups = new Map<number, DeniedCall[]>();
    for (const call of batch) {
      this.#releaseSlot(call.caller);
      const partition = partitionOfCaller(call);
      groups.set(partition, [...(groups.get(partition) ?? []), call]);
    }
    await Promise.all(
      [...groups].map(async ([partition, calls]) => {
        try {
          await this.#context.trail.appendDenied(partition, calls);
        } catch {
          this.#dropped += calls.length;
          this.#context.log.warn(
            { calls: calls.length, dropped: this.#dropped },
            "could not write denied calls to the audit trail; these entries may be lost",
          );
        }
      }),
    );
  }
}

// All denials of a caller go to one partition, where they can evict only other denials.
function partitionOfCaller({ caller }: AuditOrigin): number {
  return (hashParts(caller)[0] ?? 0) & (PARTITION_COUNT - 1);
}

// The fields of a denied request have not been validated. They are truncated to the length of an
// identifier, and any token in them is redacted (S-04).
const TEXT_CHARS_MAX = 128;
// Matches control characters, and lone surrogates left by the truncation.
const UNPRINTABLE = /[\p{Cc}\p{Cs}]/gu;

function targetIn(request: unknown): CallTarget {
  return { tenantId: tenantIn(request), sessionId: sessionIn(request) };
}

/** Returns the tenant that a request names, or an empty string if it names several. */
function tenantIn(request: unknown): string {
  const tenantIds = fieldOf(request, "tenantIds");
  return Array.isArray(tenantIds) && tenantIds.length === 1
    ? toText(tenantIds[0])
    : toText(fieldOf(request, "tenantId"));
}

/** Returns the session id that a request names. It never returns a token from the same oneof. */
function sessionIn(request: unknown): string {
  const target = fieldOf(request, "target");
  const kind = fieldOf(target, "$case");
  if (kind === "sessionId" || kind === "ownedSessionId") return toText(fieldOf(target, "value"));
  const sessionId = toText(fieldOf(request, "sessionId"));
  return sessionId === "" ? toText(fieldOf(request, "ownedSessionId")) : sessionId;
}

function toText(value: unknown): string {
  return typeof value === "string"
    ? redact(value.slice(0, TEXT_CHARS_MAX)).replace(UNPRINTABLE, "?")
    : "";
}
