import {
  createSessionClient,
  type ExpiredEvent,
  type FailureReason,
  InvalidArgumentError,
  SessionAuthorityError,
  type SessionClient,
  type SessionClientOptions,
  type WatchEvent,
} from "@coatcheck/client";
import { status } from "@grpc/grpc-js";

import { sleep } from "../../base/clock.ts";
import { failureToCommandError } from "../common/call-error.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import type { Printer } from "../common/print.ts";
import { CheckpointFile } from "./watch-checkpoint.ts";
import { printExpiry, printGap, printLogEvent } from "./watch-lines.ts";

interface FeedOptions {
  readonly print: Printer;
  /** The number of log events and expiries after which the command ends. */
  readonly limit: number;
  readonly checkpointPath: string | undefined;
  readonly expiries: boolean;
}

const RECONNECT_MS = 500;

/** The gRPC status of each failure of a watch that is not UNAVAILABLE or INTERNAL. */
const STATUSES: Partial<Record<FailureReason, status>> = {
  "invalid-field": status.INVALID_ARGUMENT,
  "caller-unknown": status.UNAUTHENTICATED,
  "caller-not-allowed": status.PERMISSION_DENIED,
  "not-implemented": status.UNIMPLEMENTED,
  "too-many-watchers": status.RESOURCE_EXHAUSTED,
  "watcher-too-slow": status.RESOURCE_EXHAUSTED,
  "rate-limited": status.RESOURCE_EXHAUSTED,
  overloaded: status.RESOURCE_EXHAUSTED,
  cancelled: status.CANCELLED,
};

/**
 * Prints events until `limit` is reached. It fails if the stream never opens. After that, it
 * reconnects unless the authority refuses the caller or the request.
 */
export async function printEvents(
  client: SessionClientOptions,
  options: FeedOptions,
): Promise<void> {
  let sessions: SessionClient | undefined;
  try {
    sessions = createClient(client);
    await new Feed(client, options).run(sessions);
  } catch (error) {
    if (error instanceof SessionAuthorityError) throw sdkErrorToCommandError(error, client);
    if (!(error instanceof InvalidArgumentError)) throw error;
    throw new CommandError(EXIT.usage, usageMessage(error, options));
  } finally {
    await sessions?.close();
  }
}

/**
 * The SDK refuses a key of the wrong form. Such a key identifies no caller, but is harmless if the
 * authority lists none, so the command goes on without it.
 */
function createClient(options: SessionClientOptions): SessionClient {
  try {
    return createSessionClient(options);
  } catch (error) {
    if (!(error instanceof InvalidArgumentError && error.option.startsWith("serviceKey")))
      throw error;
    process.stderr.write(`${error.message}. Continuing without the service key.\n`);
    const keyless = { ...options };
    delete keyless.serviceKey;
    delete keyless.serviceKeyFile;
    return createSessionClient(keyless);
  }
}

/** Prints events, and saves the checkpoint of each once its line has left the process. */
class Feed {
  readonly #authority: Authority;
  readonly #print: Printer;
  readonly #file: CheckpointFile | undefined;
  readonly #expiries: boolean;
  #checkpoint: string | undefined;
  #state: "new" | "open" | "lost" = "new";
  #remainingEvents: number;

  constructor(authority: Authority, { print, limit, checkpointPath, expiries }: FeedOptions) {
    this.#authority = authority;
    this.#print = print;
    this.#expiries = expiries;
    this.#remainingEvents = limit;
    this.#file = checkpointPath === undefined ? undefined : new CheckpointFile(checkpointPath);
    this.#checkpoint = this.#file?.read();
  }

  async run(sessions: SessionClient): Promise<void> {
    for (;;) {
      try {
        await this.#read(sessions);
        return;
      } catch (error) {
        // The SDK gives up on a TLS failure, but the authority's certificate may yet be replaced.
        const isTls =
          error instanceof SessionAuthorityError && error.connectionFailure !== undefined;
        if (!isTls || this.#state === "new") throw error;
        await sleep(RECONNECT_MS);
      } finally {
        await this.#file?.flush();
      }
    }
  }

  async #read(sessions: SessionClient): Promise<void> {
    const signal = this.#file?.failed;
    const options = { checkpoint: this.#checkpoint, signal, expiries: this.#expiries };
    for await (const event of sessions.watch(options)) {
      this.#handleEvent(event);
      this.#checkpoint = event.checkpoint;
      if (this.#file !== undefined && (await isOutputWritten())) this.#file.save(event.checkpoint);
      if (this.#remainingEvents <= 0) return;
    }
  }

  #handleEvent(event: WatchEvent | ExpiredEvent): void {
    switch (event.kind) {
      case "connected":
        if (this.#state === "new") this.#print.note("watching for events; press Ctrl-C to stop");
        if (this.#state === "lost") this.#print.line({ kind: "connected" }, "connected again");
        this.#state = "open";
        break;
      case "disconnected":
        this.#onDisconnected(event.error);
        break;
      case "gap":
        printGap(this.#print, event);
        break;
      case "revoked":
      case "rotated":
      case "changed":
        this.#remainingEvents -= 1;
        printLogEvent(this.#print, event);
        break;
      case "expired":
        this.#remainingEvents -= 1;
        printExpiry(this.#print, event);
        break;
      case "progress":
    }
  }

  #onDisconnected(error: SessionAuthorityError): void {
    if (this.#state === "new") throw error;
    if (this.#state === "lost") return;
    const why = sdkErrorToCommandError(error, this.#authority).message;
    this.#print.line({ kind: "disconnected", why }, `disconnected: ${why}; trying again`);
    this.#state = "lost";
  }
}

/** Waits until standard output has accepted all lines. Returns false if a write failed. */
async function isOutputWritten(): Promise<boolean> {
  return await new Promise((resolve) => {
    process.stdout.write("", (error) => {
      resolve(!error);
    });
  });
}

/** The options of the SDK client that an error message depends on. */
type Authority = Pick<SessionClientOptions, "target" | "credentials">;

/** Formats an SDK error in the same way as a failed call of the other commands. */
function sdkErrorToCommandError(
  error: SessionAuthorityError,
  { target, credentials }: Authority,
): CommandError {
  const { retryable, reason, connectionFailure, message } = error;
  return failureToCommandError(
    {
      code: retryable ? status.UNAVAILABLE : (STATUSES[reason] ?? status.INTERNAL),
      reason: reason.toUpperCase().replaceAll("-", "_"),
      failure: connectionFailure,
      details: message.replace(/^(?:WatchRevocations|ListExpiries) \w+: /, ""),
    },
    target,
    credentials === "plaintext",
  );
}

function usageMessage(error: InvalidArgumentError, { checkpointPath = "" }: FeedOptions): string {
  if (error.option === "checkpoint") {
    return (
      `Cannot resume from ${checkpointPath}: the file is damaged, or is not a checkpoint of watch. ` +
      "Delete it to start from now; the events in between are then not printed."
    );
  }
  return error.message.replace("tenantIds", "--tenant");
}
