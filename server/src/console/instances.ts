import type { AdminServiceClient, SessionServiceClient } from "@coatcheck/proto";
import { type Metadata, status } from "@grpc/grpc-js";
import { service as health } from "grpc-health-check";

import { systemClock } from "../base/clock.ts";
import {
  type CallArguments,
  type RequestOf,
  type ResponseOf,
  startUnary,
  type UnaryName,
} from "../transport/unary-methods.ts";
import { ConsoleError, toConsoleError } from "./failure.ts";

const DEADLINE_MS = 10_000;
const HEALTH_DEADLINE_MS = 3000;

/** The gRPC clients of one authority instance. */
export interface Instance {
  readonly target: string;
  readonly sessions: SessionServiceClient;
  readonly admin: AdminServiceClient;
  readonly metadata: Metadata;
}

/** Starts a unary call. `rest` holds the arguments that follow the request. */
type StartCall<Response> = (instance: Instance, ...rest: CallArguments<Response>) => void;

/** The authority instances of one deployment. Failed calls reject with a `ConsoleError`. */
export class Instances {
  readonly #all: readonly Instance[];
  #currentIndex: number;

  /** Starts with the last instance, as other commands do. */
  constructor(all: readonly Instance[]) {
    this.#all = all;
    this.#currentIndex = all.length - 1;
  }

  get targets(): string[] {
    return this.#all.map(addressOf);
  }

  /**
   * Calls the current instance, and moves on to the next if it is unavailable. A call that may have
   * taken effect is not sent again.
   */
  async call<Name extends UnaryName>(
    name: Name,
    request: RequestOf<Name>,
  ): Promise<ResponseOf<Name>> {
    return await this.#failOver((instance) => send(instance, unary(name, request)));
  }

  /** Moves on to an instance that is ready, and returns its address. Rejects if none is. */
  async findReady(): Promise<{ target: string }> {
    return await this.#failOver(requireReady);
  }

  /** Calls the instance with one of `targets`. */
  async callAt<Name extends UnaryName>(
    target: string,
    name: Name,
    request: RequestOf<Name>,
  ): Promise<ResponseOf<Name>> {
    return await send(this.#all[this.targets.indexOf(target)], unary(name, request));
  }

  async #failOver<Result>(
    attempt: (instance: Instance | undefined) => Promise<Result>,
  ): Promise<Result> {
    const first = this.#currentIndex;
    for (let attempts = 1; ; attempts += 1) {
      const index = (first + attempts - 1) % this.#all.length;
      try {
        return await attempt(this.#all[index]);
      } catch (error) {
        if (!(error instanceof ConsoleError)) throw error;
        if (!["disconnected", "unavailable"].includes(error.failure.kind)) throw error;
        this.#currentIndex = (index + 1) % this.#all.length;
        if (error.failure.uncertain || attempts === this.#all.length) throw error;
      }
    }
  }
}

/**
 * Rejects unless the instance is ready. Without Redis, an instance still serves its statistics and
 * keeps watch streams open, so only the health service reveals the outage. It needs no role.
 */
export async function requireReady(instance: Instance | undefined): Promise<{ target: string }> {
  const check = health["Check"];
  if (check === undefined) throw new TypeError("grpc-health-check defines no method Check");
  const { target, isReady } = await send<{ isReady: boolean }>(instance, ({ admin }, ...rest) => {
    const [metadata, , done] = rest;
    admin.makeUnaryRequest(
      check.path,
      check.requestSerialize,
      check.responseDeserialize,
      { service: "" },
      metadata,
      { deadline: systemClock.wallMs() + HEALTH_DEADLINE_MS },
      (error, reply) => {
        // A proxy may refuse the health service, which says nothing about the instance.
        const isDown =
          error?.code === status.UNAVAILABLE || error?.code === status.DEADLINE_EXCEEDED;
        const isNotServing =
          reply !== undefined && "status" in reply && reply.status === "NOT_SERVING";
        done(isDown ? error : null, { isReady: !isNotServing });
      },
    );
  });
  if (isReady) return { target };
  throw new ConsoleError("unavailable", `${target} responds, but cannot use Redis or is stopping`);
}

function unary<Name extends UnaryName>(
  name: Name,
  request: RequestOf<Name>,
): StartCall<ResponseOf<Name>> {
  return (instance, ...rest) => {
    startUnary(instance, name, request, ...rest);
  };
}

async function send<Response>(
  instance: Instance | undefined,
  start: StartCall<Response>,
): Promise<Response & { target: string }> {
  if (instance === undefined) throw new ConsoleError("invalid", "The console has no such --target");
  const target = addressOf(instance);
  const deadline = systemClock.wallMs() + DEADLINE_MS;
  return await new Promise((resolve, reject) => {
    start(instance, instance.metadata, { deadline }, (error, response) => {
      if (error === null) resolve({ ...response, target });
      else reject(toConsoleError(error, target));
    });
  });
}

/** Returns the address to show, without any credentials that were pasted into it. */
export function addressOf({ target }: Pick<Instance, "target">): string {
  return target.slice(target.lastIndexOf("@") + 1).replace(/^ipv[46]:/, "");
}
