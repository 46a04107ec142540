import { InvalidArgumentError } from "commander";

import { type ListenAddress, parseAddress, withDefaultHost } from "../../base/address.ts";
import { systemClock } from "../../base/clock.ts";

/** Under npm or npx, one Ctrl-C arrives twice: from the terminal, and forwarded by npm. */
const SIGNAL_DEBOUNCE_MS = 1000;

/** Runs `work` with a signal that aborts on one of `signals`. A second signal ends the process. */
export async function untilStopped<Result>(
  work: (stop: AbortSignal) => Promise<Result>,
  signals: readonly NodeJS.Signals[] = ["SIGINT", "SIGTERM"],
): Promise<Result> {
  const stopping = new AbortController();
  let firstAtMs: number | undefined;
  function stop(signal: NodeJS.Signals): void {
    firstAtMs ??= systemClock.monotonicMs();
    stopping.abort();
    if (systemClock.monotonicMs() - firstAtMs < SIGNAL_DEBOUNCE_MS) return;
    process.off(signal, stop).kill(process.pid, signal);
  }
  for (const signal of signals) process.on(signal, stop);
  try {
    return await work(stopping.signal);
  } finally {
    for (const signal of signals) process.off(signal, stop);
  }
}

/** Parses an option whose value is `host:port`, or a port on the loopback address. */
export function listenArgument(text: string): ListenAddress {
  const address = parseAddress(withDefaultHost(text));
  if (address !== undefined) return address;
  throw new InvalidArgumentError(
    "It must be a port up to 65535, or host:port such as 127.0.0.1:9464 or [::1]:9464.",
  );
}
