import type { AdminServiceClient, SessionServiceClient } from "@coatcheck/proto";
import type { CallOptions, Metadata, ServiceError } from "@grpc/grpc-js";

import { systemClock } from "../base/clock.js";
import { ConsoleError, toConsoleError } from "./failure.js";

const DEADLINE_MS = 10_000;

/** The gRPC clients of one authority instance. */
export interface Instance {
  readonly target: string;
  readonly sessions: SessionServiceClient;
  readonly admin: AdminServiceClient;
  readonly metadata: Metadata;
}

/** Starts a unary call. `rest` holds the arguments that follow the request. */
type Start<Response> = (
  instance: Instance,
  ...rest: [Metadata, CallOptions, (error: ServiceError | null, response: Response) => void]
) => unknown;

/** The authority instances of one deployment. Failed calls reject with a `ConsoleError`. */
export class Instances {
  readonly #all: readonly Instance[];
  #current: number;

  /** Starts with the last instance, as other commands do. */
  constructor(all: readonly Instance[]) {
    this.#all = all;
    this.#current = all.length - 1;
  }

  /** The addresses, without any credentials that were pasted into them. */
  get targets(): string[] {
    return this.#all.map(shownTarget);
  }

  /**
   * Calls the current instance, and moves on to the next if it is unreachable. A call that may have
   * taken effect is not sent again.
   */
  async call<Response>(start: Start<Response>): Promise<Response & { target: string }> {
    const first = this.#current;
    for (let tried = 1; ; tried += 1) {
      const index = (first + tried - 1) % this.#all.length;
      try {
        return await send(this.#all[index], start);
      } catch (error) {
        if (!(error instanceof ConsoleError) || error.failure.kind !== "disconnected") throw error;
        this.#current = (index + 1) % this.#all.length;
        if (error.failure.uncertain || tried === this.#all.length) throw error;
      }
    }
  }

  /** Calls the instance with one of `targets`. */
  async callAt<Response>(target: string, start: Start<Response>): Promise<Response> {
    return await send(this.#all[this.targets.indexOf(target)], start);
  }
}

async function send<Response>(
  instance: Instance | undefined,
  start: Start<Response>,
): Promise<Response & { target: string }> {
  if (instance === undefined) throw new ConsoleError("invalid", "The console has no such --target");
  const target = shownTarget(instance);
  const deadline = systemClock.wallMs() + DEADLINE_MS;
  return await new Promise((resolve, reject) => {
    start(instance, instance.metadata, { deadline }, (error, response) => {
      if (error === null) resolve({ ...response, target });
      else reject(toConsoleError(error, target));
    });
  });
}

function shownTarget({ target }: Instance): string {
  return target.slice(target.lastIndexOf("@") + 1);
}
