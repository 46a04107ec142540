import { InvalidArgumentError } from "commander";

import type { ListenAddress } from "../../base/listen-address.js";
import {
  EnvironmentError,
  parseMetricsListen,
} from "../../configuration/environment/read-environment.js";

/** Works until a signal of the system. A second signal ends the process. */
export async function untilStopped<Result>(
  work: (stop: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const stopping = new AbortController();
  function stop(): void {
    stopping.abort();
  }
  process.once("SIGINT", stop).once("SIGTERM", stop);
  try {
    return await work(stopping.signal);
  } finally {
    process.off("SIGINT", stop).off("SIGTERM", stop);
  }
}

/** Reads an option that is a port of loopback, or `host:port`. */
export function listenArgument(text: string): ListenAddress {
  try {
    return parseMetricsListen("the address", text);
  } catch (error) {
    if (!(error instanceof EnvironmentError)) throw error;
    throw new InvalidArgumentError(error.message);
  }
}
