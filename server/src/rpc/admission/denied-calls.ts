import { status as GrpcCode } from "@grpc/grpc-js";

import type { Clock } from "../../base/clock.js";
import type { Log } from "../../base/log.js";
import { randomBase62 } from "../../base/random.js";
import { redact } from "../../base/redact.js";
import { hashParts, PARTITION_COUNT } from "../../session/partition.js";
import { type AuditTrail, DENIED_BATCH_MAX, type DeniedCall } from "../../store/audit-trail.js";
import type { AuditOrigin } from "../../store/commands/audit-origin.js";
import type { RpcError } from "../wire/status.js";
import type { Authentication, IncomingCall } from "./authentication.js";

/** The refused calls that may wait to be recorded. More are counted and dropped. */
interface Capacity {
  readonly all: number;
  /** The share of one caller, or of all unauthenticated peers: one that floods hides no other refusals. */
  readonly ofCaller: number;
}

/** The room for calls that are refused here, one entry each. */
const CALLS: Capacity = { all: 256, ofCaller: 64 };

/**
 * The room for what caches refused. One report has up to 65 entries, and the instances of a service
 * report when they like: sixteen of them at once find room.
 */
export const REPORTED: Capacity = { all: 4_160, ofCaller: 1_040 };

/** The time between two batches, in ms. With their size it bounds what a flood can write. */
const FLUSH_MS = 100;

const DENIALS: ReadonlySet<string> = new Set(["CALLER_NOT_ALLOWED", "CALLER_UNKNOWN"]);

/** The tenant and the session that a call named. */
interface CallTarget {
  readonly tenantId: string;
  readonly sessionId: string;
}

/** The reason of a refusal, and the status that was answered. */
interface Refusal {
  readonly reason: string;
  readonly code: GrpcCode;
}

/** The parts that recording refused calls takes. */
interface DeniedCallsEnvironment {
  readonly trail: Pick<AuditTrail, "appendDenied">;
  readonly clock: Clock;
  readonly log: Log;
  readonly authentication: Pick<Authentication, "identify">;
  /** @default the room for calls that are refused here */
  readonly capacity?: Capacity;
}

/**
 * Records the calls that were refused because of who called (S-45).
 *
 * Anybody can be refused as often as they like. So no call waits for its record, the
 * waiting records are bounded, and a flood writes 64 entries every 100 ms at most. Records
 * that are dropped, or could not be written because the store is away, are counted.
 */
export class DeniedCalls {
  readonly #environment: DeniedCallsEnvironment;
  #waiting: DeniedCall[] = [];
  readonly #waitingOf = new Map<string, number>();
  #dropped = 0;
  #isFlushing = false;

  constructor(environment: DeniedCallsEnvironment) {
    this.#environment = environment;
  }

  /** Refused calls that left no entry in the audit trail. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Records a failed call where it was refused because of who called. */
  note(call: IncomingCall, request: unknown, error: RpcError): void {
    if (DENIALS.has(error.reason)) {
      const origin = { method: call.getPath().slice(1), caller: this.#nameOf(call) };
      this.#record(origin, targetIn(request), error);
    }
  }

  /** Records a failed item of a call that was answered, where it was refused for such a reason. */
  noteItem(origin: AuditOrigin, item: unknown, error: RpcError): void {
    if (DENIALS.has(error.reason)) this.#record(origin, targetIn(item), error);
  }

  /**
   * Records that a token was presented from elsewhere than its session is bound to, which is
   * how a stolen one looks (S-31). The call is answered, so its status is OK.
   */
  noteMismatch(origin: AuditOrigin, asked: CallTarget, reason = "BINDING_MISMATCH"): void {
    this.#record(origin, asked, { reason, code: GrpcCode.OK });
  }

  #record(
    origin: AuditOrigin,
    { tenantId, sessionId }: CallTarget,
    { reason, code }: Refusal,
  ): void {
    const waitingOf = this.#waitingOf.get(origin.caller) ?? 0;
    const { capacity = CALLS } = this.#environment;
    if (this.#waiting.length >= capacity.all || waitingOf >= capacity.ofCaller) {
      this.#dropped += 1;
      return;
    }
    this.#waitingOf.set(origin.caller, waitingOf + 1);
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

  /** Returns the caller's name; empty where the call was refused because it has none. */
  #nameOf(call: IncomingCall): string {
    try {
      return this.#environment.authentication.identify(call).name;
    } catch {
      return "";
    }
  }

  #leave(caller: string): void {
    const left = (this.#waitingOf.get(caller) ?? 0) - 1;
    if (left > 0) this.#waitingOf.set(caller, left);
    else this.#waitingOf.delete(caller);
  }

  #schedule(): void {
    if (this.#isFlushing || this.#waiting.length === 0) {
      return;
    }
    this.#isFlushing = true;
    const next = this.#goOn.bind(this);
    this.#environment.clock.setTimer(FLUSH_MS, () => {
      this.#flush().then(next, next);
    });
  }

  #goOn(): void {
    this.#isFlushing = false;
    this.#schedule();
  }

  async #flush(): Promise<void> {
    const batch = this.#waiting.splice(0, DENIED_BATCH_MAX);
    const groups = new Map<number, DeniedCall[]>();
    for (const call of batch) {
      this.#leave(call.caller);
      const partition = partitionOfCaller(call);
      groups.set(partition, [...(groups.get(partition) ?? []), call]);
    }
    await Promise.all(
      [...groups].map(async ([partition, calls]) => {
        try {
          await this.#environment.trail.appendDenied(partition, calls);
        } catch {
          this.#dropped += calls.length;
          this.#environment.log.warn(
            { calls: calls.length, dropped: this.#dropped },
            "could not write denied calls to the audit trail; these entries may be lost",
          );
        }
      }),
    );
  }
}

// One caller's refusals are in one place and can push out only their like.
function partitionOfCaller({ caller }: AuditOrigin): number {
  return (hashParts(caller)[0] ?? 0) & (PARTITION_COUNT - 1);
}

// A refused caller's text has not been checked: it is cut to what an identifier may be, and a token
// in the place of one is left out (S-04).
const TEXT_CHARS_MAX = 128;
// Control characters and halves of a pair that the cut has left.
const UNPRINTABLE = /[\p{Cc}\p{Cs}]/gu;

function targetIn(request: unknown): CallTarget {
  return { tenantId: tenantIn(request), sessionId: sessionIn(request) };
}

/** Returns the tenant that a call asked for; empty if it asked for several. */
function tenantIn(request: unknown): string {
  const several = fieldOf(request, "tenantIds");
  return Array.isArray(several) && several.length === 1
    ? toText(several[0])
    : toText(fieldOf(request, "tenantId"));
}

/** Returns the session that a call named. Never a token, which may stand in the same place. */
function sessionIn(request: unknown): string {
  const target = fieldOf(request, "target");
  const kind = fieldOf(target, "$case");
  if (kind === "sessionId" || kind === "ownedSessionId") return toText(fieldOf(target, "value"));
  const sessionId = toText(fieldOf(request, "sessionId"));
  return sessionId === "" ? toText(fieldOf(request, "ownedSessionId")) : sessionId;
}

function fieldOf(request: unknown, field: string): unknown {
  return typeof request === "object" && request !== null ? Reflect.get(request, field) : undefined;
}

function toText(value: unknown): string {
  return typeof value === "string"
    ? redact(value.slice(0, TEXT_CHARS_MAX)).replace(UNPRINTABLE, "?")
    : "";
}
