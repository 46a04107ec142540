import {
  type RevocationEvent,
  RevocationEventKind,
  RevocationReason,
  WatchRevocationsRequest,
  type WatchRevocationsResponse,
} from "@coatcheck/proto";
import { type ServiceError, status } from "@grpc/grpc-js";
import type { Command } from "commander";

import { randomBase62 } from "../../base/random.js";
import { sleep } from "../../base/sleep.js";
import { SERVER_VERSION } from "../../base/version.js";
import { toCommandError } from "./connection.js";
import { CommandError, EXIT } from "./exit.js";
import type { Operator, Runner } from "./operator.js";
import { enumName, instantText, type Printer, revisionText, type Row } from "./print.js";

interface WatchOptions {
  readonly tenant: readonly string[];
  readonly limit?: string;
}

/** Why a stream ended: an error, or `--limit` was reached. */
type StreamEnd = ServiceError | "enough";

const RECONNECT_MS = 500;

/** The gRPC statuses that a retry cannot fix. */
const FINAL: ReadonlySet<status> = new Set([
  status.INVALID_ARGUMENT,
  status.FAILED_PRECONDITION,
  status.PERMISSION_DENIED,
  status.UNAUTHENTICATED,
  status.UNIMPLEMENTED,
]);

/** Adds `watch`, which prints revocations as they happen. */
export function addWatchCommand(program: Command, run: Runner): void {
  program
    .command("watch")
    .description("print revocations and session changes as they happen, until interrupted")
    .option("--tenant <tenant>", "print only events for this tenant; repeatable", collect, [])
    .option("--limit <count>", "exit after this many events")
    .action(async (options: WatchOptions) => {
      await run(async (operator) => {
        await watch(operator, options);
      });
    });
}

/**
 * Prints events from now on. Once the stream has opened, it is reopened at its last position after
 * every retryable failure, so that watching survives a restart of the authority instance. If the
 * authority rejects that position, the command prints a reset and continues from now. If the stream
 * never opens, the command fails.
 */
async function watch(operator: Operator, options: WatchOptions): Promise<void> {
  const limit = options.limit === undefined ? Infinity : Number(options.limit);
  if (!(limit >= 1)) {
    throw new CommandError(
      EXIT.usage,
      `--limit must be a number of at least 1, but it is "${String(options.limit).slice(0, 64)}".`,
    );
  }
  const feed = new Feed(operator.print, limit);
  const instanceId = randomBase62(22);
  for (;;) {
    const end = await readStream(operator, feed, {
      ...WatchRevocationsRequest.create({
        clientName: "coatcheck-cli",
        instanceId,
        sdkVersion: SERVER_VERSION,
      }),
      tenantIds: [...options.tenant],
      position: feed.position(),
      deploymentId: feed.deploymentId,
    });
    if (end === "enough") {
      return;
    }
    const failure = toCommandError(end, operator.connection.target);
    if (!feed.mayGoOn(end.code)) {
      throw failure;
    }
    feed.lost(failure.message);
    await sleep(RECONNECT_MS);
  }
}

async function readStream(
  { connection }: Operator,
  feed: Feed,
  request: WatchRevocationsRequest,
): Promise<StreamEnd> {
  const stream = connection.revocations.watchRevocations(request, connection.metadata);
  return await new Promise<StreamEnd>((resolve) => {
    stream.on("data", (message: WatchRevocationsResponse) => {
      if (feed.take(message)) {
        resolve("enough");
        stream.cancel();
      }
    });
    stream.on("error", resolve);
  });
}

/** Prints events, and keeps the position of the last one. */
class Feed {
  deploymentId = "";
  readonly #print: Printer;
  #state: "new" | "open" | "lost" = "new";
  readonly #position = new Map<number, NonNullable<RevocationEvent["revision"]>>();
  #left: number;

  constructor(print: Printer, limit: number) {
    this.#print = print;
    this.#left = limit;
  }

  position(): NonNullable<RevocationEvent["revision"]>[] {
    return [...this.#position.values()];
  }

  /** True if another attempt may help after a stream ended with this status. */
  mayGoOn(code: status): boolean {
    const isPositionRefused =
      this.#position.size > 0 &&
      (code === status.INVALID_ARGUMENT || code === status.FAILED_PRECONDITION);
    if (isPositionRefused) {
      this.#position.clear();
      this.deploymentId = "";
      this.#print.line(
        { kind: "reset" },
        "reset: the authority rejected the last log position, so its data has probably been replaced; events may have been missed",
      );
    }
    return this.#state !== "new" && (isPositionRefused || !FINAL.has(code));
  }

  /** Prints a disconnection once, however many attempts it takes to reconnect. */
  lost(why: string): void {
    if (this.#state === "open") {
      this.#print.line({ kind: "disconnected", why }, `disconnected: ${why}; trying again`);
    }
    this.#state = "lost";
  }

  /** Prints a message. Returns true when no more events are wanted. */
  take({ body }: WatchRevocationsResponse): boolean {
    switch (body?.$case) {
      case "opened":
        this.deploymentId = body.value.deploymentId;
        this.#reach(body.value.position);
        if (this.#state === "new") this.#print.note("watching for events; press Ctrl-C to stop");
        if (this.#state === "lost") this.#print.line({ kind: "connected" }, "connected again");
        this.#state = "open";
        break;
      case "batch":
        this.#printEvents(body.value.events);
        this.#reach(body.value.ranges.map(({ through }) => through));
        break;
      case "progress":
        this.#reach(body.value.ranges.map(({ through }) => through));
        break;
      case "reset":
        this.#reach(body.value.at);
        this.#print.line(
          { kind: "reset" },
          "reset: the authority cannot resume from the last log position; events may have been missed",
        );
        break;
      case "goaway":
      case undefined:
    }
    return this.#left <= 0;
  }

  #printEvents(events: readonly RevocationEvent[]): void {
    for (const event of events) {
      if (this.#left <= 0) return;
      this.#left -= 1;
      this.#print.line(viewEvent(event), describe(event));
    }
  }

  #reach(revisions: readonly RevocationEvent["revision"][]): void {
    for (const revision of revisions) {
      if (revision !== undefined) this.#position.set(revision.partition, revision);
    }
  }
}

function viewEvent(event: RevocationEvent): Row {
  return {
    at: instantText(event.revokedAt),
    kind: enumName(RevocationEventKind, event.kind),
    target: targetText(event),
    tenant_id: event.tenantId,
    reason: enumName(RevocationReason, event.reason),
    revision: revisionText(event.revision),
    event_id: event.eventId,
  };
}

function describe(event: RevocationEvent): string {
  const reason =
    event.reason === RevocationReason.UNSPECIFIED ? "" : enumName(RevocationReason, event.reason);
  return [
    instantText(event.revokedAt),
    enumName(RevocationEventKind, event.kind).padEnd(7),
    event.tenantId === "" ? "-" : event.tenantId,
    targetText(event),
    reason,
  ]
    .join("  ")
    .trimEnd();
}

function targetText({ target }: RevocationEvent): string {
  switch (target?.$case) {
    case "session":
      return `session ${target.value.sessionId}`;
    case "subject":
      return target.value.except.length === 0
        ? `subject ${target.value.subject}`
        : `subject ${target.value.subject} except ${target.value.except.join(", ")}`;
    case "tenant":
      return [
        target.value.clientId === "" ? "whole tenant" : `client ${target.value.clientId}`,
        target.value.createdBefore === undefined
          ? ""
          : `created before ${instantText(target.value.createdBefore)}`,
      ]
        .join(" ")
        .trimEnd();
    case "all":
      return "everything";
    case undefined:
      return "unknown";
  }
}

function collect(value: string, previous: readonly string[]): readonly string[] {
  return [...previous, value];
}
