import { randomUUID } from "node:crypto";

import { RevocationServiceService, SessionServiceService } from "@coatcheck/proto";
import {
  type handleServerStreamingCall,
  type handleUnaryCall,
  Metadata,
  type Server,
  type ServerWritableStream,
  status as GrpcCode,
} from "@grpc/grpc-js";
import { service as definition } from "grpc-health-check";

import type { Clock, Timer } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { type ReportedState, StateReporter } from "../../base/state-reporter.ts";
import { RpcError, toRpcError, toServiceError } from "../../calls/status.ts";
import { STREAM_RETRY_MS } from "../../overload/limits/peer-stream-limit.ts";

/*
 * Serves the three kinds of health check.
 *
 * Readiness (`""` and the service names) tells a load balancer whether to send traffic here. It is
 * SERVING only if every partition was pulled recently and can serve calls. A read-only Redis
 * replica rejects pulls, so a successful pull implies a writable primary.
 *
 * Liveness (`liveness`) tells a supervisor whether a restart would help. It is always SERVING.
 * Otherwise a Redis outage would restart every authority instance just when the caches need them
 * most.
 *
 * The store check (`store`) tells a client whether to leave this instance (P-118). It is
 * NOT_SERVING only if no partition at all is usable, since a single failed partition affects every
 * instance alike. Its response carries a random id, by which a client can distinguish the instances
 * behind one address.
 *
 * Health checks are unauthenticated. The implementation in grpc-health-check retains every service
 * name that was ever watched, so any peer could fill the memory. This one retains no unknown name
 * after its call ends, and limits the number of streams.
 */

/** The dependencies of `HealthService` and its readiness threshold. */
interface HealthContext {
  readonly clock: Clock;
  /** Returns, for each partition, the ms since it was last read and able to serve calls. */
  readonly storeUnavailableMs: () => readonly number[];
  /** True while a voter is about to start voting. It is not ready until then (P-146). */
  readonly isJoining?: () => boolean;
  /** The instance is ready only while every value of `storeUnavailableMs` is below this. */
  readonly readyWithinMs: number;
  readonly intervalMs: number;
  /** Receives a line for each change of readiness. */
  readonly log: Log;
}

const READINESS = ["", serviceName(SessionServiceService), serviceName(RevocationServiceService)];
const LIVENESS = "liveness";
const STORE = "store";
const INSTANCE_HEADER = "coatcheck-instance";

/**
 * The store counts as lost if no partition was usable since this many evaluations ago. Counting
 * evaluations instead of time means that a pause or an overloaded event loop cannot cause it.
 */
const LOST_EVALUATIONS = 3;

/** The maximum number of health streams. It matches the default limit on watch streams. */
const HEALTH_WATCHES_MAX = 10_000;
/** The maximum length of a watched service name. Real names are much shorter. */
const NAME_CHARS_MAX = 128;

interface HealthRequest {
  readonly service: string;
}

interface HealthResponse {
  readonly status: "SERVING" | "NOT_SERVING" | "SERVICE_UNKNOWN";
}

type HealthStream = ServerWritableStream<HealthRequest, HealthResponse>;

/** Answers `grpc.health.v1.Health`. */
export class HealthService {
  readonly #context: HealthContext;
  readonly #watches = new Set<HealthStream>();
  #isReady: boolean | undefined;
  #isDraining = false;
  #latePartitions = 0;
  readonly #report: StateReporter;
  #timer: Timer | undefined;
  readonly #instanceId = randomUUID();
  /** The times of the latest evaluations, oldest first. */
  #evaluatedAtMs: readonly number[] = [];
  #wasStoreLost = false;

  constructor(context: HealthContext) {
    this.#context = context;
    this.#report = new StateReporter(context.clock, (state) => {
      this.#logState(state);
    });
    this.#update();
  }

  /** True if this authority instance should receive traffic. */
  get isReady(): boolean {
    return this.#isReady === true;
  }

  get hasLatePartitions(): boolean {
    return this.#latePartitions > 0;
  }

  addToServer(server: Server): void {
    server.addService(definition, { check: this.#check, watch: this.#watch, list: this.#list });
  }

  /**
   * Evaluates readiness now and then at every interval. Each evaluation that finds the store lost
   * calls `onStoreLost`.
   */
  start(onStoreLost?: () => void): void {
    const { clock, intervalMs } = this.#context;
    this.#evaluatedAtMs = [...this.#evaluatedAtMs, clock.monotonicMs()].slice(-LOST_EVALUATIONS);
    this.#update();
    if (this.#wasStoreLost) onStoreLost?.();
    // A joining voter logs its own state.
    if (this.isReady) this.#report.record(undefined);
    else if (this.hasLatePartitions) this.#report.record("late");
    this.#timer = clock.setTimer(intervalMs, () => {
      this.start(onStoreLost);
    });
  }

  /** Switches readiness to NOT_SERVING permanently. */
  drain(): void {
    this.#isDraining = true;
    this.#timer?.cancel();
    this.#report.stop();
    this.#update();
  }

  readonly #check: handleUnaryCall<HealthRequest, HealthResponse> = (call, callback) => {
    try {
      const respond = this.#respond(call.request.service);
      if (respond.status === "SERVICE_UNKNOWN") {
        callback({
          code: GrpcCode.NOT_FOUND,
          details: 'Unknown service name; use "" for readiness or "liveness" for liveness',
        });
      } else {
        if (call.request.service === STORE) {
          const headers = new Metadata();
          headers.set(INSTANCE_HEADER, this.#instanceId);
          call.sendMetadata(headers);
        }
        callback(null, respond);
      }
    } catch (error) {
      callback(toServiceError(toRpcError(error)));
    }
  };

  readonly #watch: handleServerStreamingCall<HealthRequest, HealthResponse> = (call) => {
    try {
      this.#addWatch(call);
      call.write(this.#respond(call.request.service));
    } catch (error) {
      call.emit("error", toServiceError(toRpcError(error)));
    }
  };

  readonly #list: handleUnaryCall<unknown, unknown> = (_call, callback) => {
    const statuses = [...READINESS, LIVENESS, STORE].map(
      (name) => [name, this.#respond(name)] as const,
    );
    callback(null, { statuses: Object.fromEntries(statuses) });
  };

  #respond(service: string): HealthResponse {
    if (service === LIVENESS) return { status: "SERVING" };
    if (service === STORE) return { status: this.#isStoreLost() ? "NOT_SERVING" : "SERVING" };
    if (!READINESS.includes(service)) return { status: "SERVICE_UNKNOWN" };
    return { status: this.isReady ? "SERVING" : "NOT_SERVING" };
  }

  #isStoreLost(): boolean {
    const { clock, storeUnavailableMs } = this.#context;
    const sinceMs = this.#evaluatedAtMs.at(-LOST_EVALUATIONS) ?? -Infinity;
    return Math.min(...storeUnavailableMs()) >= clock.monotonicMs() - sinceMs;
  }

  #addWatch(call: HealthStream): void {
    const { length } = call.request.service;
    // Limit the name, because the call retains its request for as long as the stream is open.
    if (length > NAME_CHARS_MAX) {
      throw new RpcError(
        "INVALID_FIELD",
        `Invalid field "service": it must be at most ${NAME_CHARS_MAX} characters, but it has ` +
          `${length}; send a shorter name`,
      );
    }
    if (this.#watches.size >= HEALTH_WATCHES_MAX) {
      throw new RpcError(
        "TOO_MANY_WATCHERS",
        `This authority instance is at its limit of ${HEALTH_WATCHES_MAX} health streams; ` +
          "retry later or call Check instead",
        { retryAfterMs: STREAM_RETRY_MS },
      );
    }
    this.#watches.add(call);
    call.once("cancelled", () => {
      this.#watches.delete(call);
    });
  }

  #update(): void {
    const { storeUnavailableMs, readyWithinMs, isJoining } = this.#context;
    this.#latePartitions = storeUnavailableMs().filter((ageMs) => ageMs >= readyWithinMs).length;
    const isReady = !this.#isDraining && this.#latePartitions === 0 && isJoining?.() !== true;
    const isStoreLost = this.#isStoreLost();
    const changed = [
      ...(isReady === this.#isReady ? [] : READINESS),
      ...(isStoreLost === this.#wasStoreLost ? [] : [STORE]),
    ];
    this.#isReady = isReady;
    this.#wasStoreLost = isStoreLost;
    if (changed.length === 0) return;
    for (const call of this.#watches) {
      if (changed.includes(call.request.service)) call.write(this.#respond(call.request.service));
    }
  }

  #logState({ problem, problemMs, isRepeat, changesUntold }: ReportedState): void {
    const { log, readyWithinMs } = this.#context;
    const unlogged = changesUntold === 0 ? {} : { changesUntold };
    const forMs = Math.round(problemMs);
    if (problem === undefined) {
      log.info({ afterMs: forMs, ...unlogged }, "ready: health checks now return SERVING");
      return;
    }
    log.warn(
      { partitions: this.#latePartitions, forMs, ...unlogged },
      `${isRepeat ? "still not" : "not"} ready: some partitions of the store were unusable for ` +
        `the last ${readyWithinMs} ms, so health checks return NOT_SERVING; check Redis, ` +
        "unless this process was paused",
    );
  }
}

/** Returns the full name of a service, from the path of any of its methods. */
function serviceName(definition: Readonly<Record<string, { readonly path: string }>>): string {
  return Object.values(definition)[0]?.path.split("/")[1] ?? "";
}
