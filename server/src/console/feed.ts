import {
  createSessionClient,
  type EventTarget,
  InvalidArgumentError,
  type LogEvent,
  SessionAuthorityError,
  type SessionClient,
  type SessionClientOptions,
  type WatchEvent,
} from "@coatcheck/client";
import { describeConnectionFailure } from "@coatcheck/proto/internal/connection-failure";

import { type Clock, systemClock } from "../base/clock.ts";
import { ConsoleError } from "./failure.ts";
import { type Instance, requireReady } from "./instances.ts";
import type { Failure, Feed, FeedRow } from "./page/api.ts";

const ROWS_MAX = 200;
/** Rows name users, who may be erased. The spare minute lets late timers stay within an hour. */
const RETENTION_MS = 59 * 60_000;
const SWEEP_MS = 10_000;
const RECONNECT_MS = 1000;
const DUPLICATE_WINDOW_MS = 1000;

const NO_TARGET = { tenant: "", subject: "", sessionId: "", detail: "", initiator: "" };

/** How the SDK reaches one authority instance. */
type WatchTarget = Required<Pick<SessionClientOptions, "target" | "credentials">> &
  Pick<SessionClientOptions, "serviceKey" | "serviceKeyFile">;

/** An authority instance, and how to watch it. */
export interface FeedSource {
  readonly instance: Instance;
  readonly watch: WatchTarget;
}

type RowContent = Omit<FeedRow, "number" | "atMs" | "expiresAtMs">;

/**
 * Keeps the latest revocations of all tenants that the caller may access. All tabs share its one
 * watch stream. After a failure, it resumes from its checkpoint on the next instance.
 */
export class RevocationFeed {
  /** The first is being watched. */
  readonly #sources: FeedSource[];
  readonly #clock: Clock;
  readonly #closing = new AbortController();
  #rows: FeedRow[] = [];
  #count = 0;
  #checkpoint: string | undefined;
  #failure: Failure | undefined;
  #watching: Promise<void> | undefined;
  /** Resolves once the watch has opened or failed. Reconnecting does not replace it. */
  #opened: Promise<void>;
  #onOpened: (() => void) | undefined;

  constructor(sources: readonly FeedSource[], clock: Clock = systemClock) {
    this.#sources = sources.toReversed();
    this.#clock = clock;
    this.#opened = this.#open();
    this.#sweep();
  }

  /** A denied watch is repeated only for a reader, because the audit trail records each attempt. */
  async read(): Promise<Feed> {
    // Without Redis, a watch stays open or keeps waiting, so its own state is not enough.
    const outage = await this.#outage();
    if (outage === undefined) {
      if (this.#failure?.kind === "denied") this.#opened = this.#open();
      await this.#opened;
    }
    const failure = outage ?? this.#failure;
    if (failure?.kind === "denied") throw new ConsoleError("denied", failure.message);
    const rows = this.#rows.toReversed();
    return { failure, rows, discarded: this.#count - rows.length, nowMs: this.#clock.wallMs() };
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#watching;
  }

  async #outage(): Promise<Failure | undefined> {
    try {
      await requireReady(this.#sources[0]?.instance);
      return undefined;
    } catch (error) {
      if (!(error instanceof ConsoleError)) throw error;
      return error.failure;
    }
  }

  #sweep(): void {
    if (this.#closing.signal.aborted) return;
    const nowMs = this.#clock.wallMs();
    this.#rows = this.#rows.filter(({ expiresAtMs }) => expiresAtMs > nowMs);
    this.#clock.setTimer(SWEEP_MS, this.#sweep.bind(this));
  }

  async #open(): Promise<void> {
    this.#failure = undefined;
    await new Promise<void>((resolve) => {
      this.#onOpened = resolve;
      this.#start();
    });
  }

  #start(): void {
    const target = this.#sources[0]?.watch;
    if (target === undefined || this.#closing.signal.aborted) return;
    this.#watching = this.#watch(target).catch((error: unknown) => {
      this.#failure = failureOf(error);
      this.#onOpened?.();
      this.#sources.push(...this.#sources.splice(0, 1));
      if (this.#failure.kind !== "denied")
        this.#clock.setTimer(RECONNECT_MS, this.#start.bind(this));
    });
  }

  async #watch(target: WatchTarget): Promise<void> {
    const client = createClient(target);
    try {
      const options = { checkpoint: this.#checkpoint, signal: this.#closing.signal };
      for await (const event of client.watch(options)) {
        this.#checkpoint = event.checkpoint;
        this.#handleEvent(event);
      }
    } finally {
      await client.close();
    }
  }

  #handleEvent(event: WatchEvent): void {
    switch (event.kind) {
      case "disconnected":
        throw event.error;
      case "connected":
        this.#failure = undefined;
        this.#onOpened?.();
        break;
      case "gap": {
        const reason = humanize(event.reason);
        this.#add({ ...NO_TARGET, kind: "gap", scope: "all", reason }, undefined);
        break;
      }
      case "revoked":
        this.#add({ ...rowOf(event), kind: "revoked" }, event.revokedAtMs);
        break;
      case "changed":
        // A change to many sessions can stand for revocations, such as those from a journal.
        if (event.target.kind === "session") break;
        this.#add({ ...rowOf(event), kind: "changed" }, event.revokedAtMs);
        break;
      case "rotated":
      case "progress":
    }
  }

  #add(row: RowContent, atMs = this.#clock.wallMs()): void {
    // Gaps and revocations of a whole tenant arrive once for each partition.
    function isDuplicate(other: FeedRow): boolean {
      return (
        Math.abs(other.atMs - atMs) < DUPLICATE_WINDOW_MS &&
        Object.entries(row).every(([key, value]) => other[key as keyof FeedRow] === value)
      );
    }
    if ((row.scope === "tenant" || row.scope === "all") && this.#rows.some(isDuplicate)) return;
    this.#count += 1;
    const expiresAtMs = Math.min(atMs, this.#clock.wallMs()) + RETENTION_MS;
    this.#rows.push({ ...row, number: this.#count, atMs, expiresAtMs });
    if (this.#rows.length > ROWS_MAX) this.#rows.shift();
  }
}

/** Continues without a key that the SDK refuses. It can be a placeholder that no authority checks. */
function createClient(target: WatchTarget): SessionClient {
  const options = { tenantIds: "*", clientName: "coatcheck-console" } as const;
  try {
    return createSessionClient({ ...target, ...options });
  } catch (error) {
    const isKey = error instanceof InvalidArgumentError && error.option.startsWith("serviceKey");
    if (!isKey) throw error;
    return createSessionClient({
      target: target.target,
      credentials: target.credentials,
      ...options,
    });
  }
}

function rowOf(event: LogEvent): Omit<RowContent, "kind"> {
  const { target } = event;
  return {
    scope: target.kind,
    tenant: event.tenantId,
    subject: target.kind === "subject" ? target.subject : "",
    sessionId: target.kind === "session" ? target.sessionId : "",
    detail: detailOf(target),
    reason: event.reason === "unspecified" ? "" : humanize(event.reason),
    initiator: event.initiatingEntity === "unspecified" ? "" : event.initiatingEntity,
  };
}

function detailOf(target: EventTarget): string {
  if (target.kind === "subject" && target.except.length > 0) {
    return `except ${target.except.join(", ")}`;
  }
  if (target.kind !== "tenant") return "";
  const { clientId, createdBeforeMs: before } = target;
  return [
    clientId === "" ? "" : `only client ${clientId}`,
    before === undefined ? "" : `created before ${new Date(before).toISOString()}`,
  ]
    .join(" ")
    .trim();
}

function humanize(name: string): string {
  return name.replaceAll("-", " ");
}

function failureOf(error: unknown): Failure {
  if (!(error instanceof SessionAuthorityError)) {
    return { kind: "failed", message: "The watch could not start", uncertain: false };
  }
  const { reason, connectionFailure } = error;
  if (reason === "caller-not-allowed") return { kind: "denied", message: "", uncertain: false };
  const message =
    connectionFailure === undefined
      ? error.message.replace(/^WatchRevocations \w+: /, "")
      : describeConnectionFailure(connectionFailure, error.message);
  return {
    kind: reason === "caller-unknown" ? "denied" : "disconnected",
    message,
    uncertain: false,
  };
}
