import type { GapReason, RevocationEvent, WatchMessage } from "../base/event.ts";
import {
  compareRevisions,
  isSameRevision,
  PARTITION_COUNT,
  type Revision,
  type RevisionRange,
} from "../base/revision.ts";
import type { ExpiriesCall, ExpiryPage, WatchCall } from "../transport/transport.ts";
import { type Checkpoint, formatCheckpoint, shortDigest } from "./checkpoint.ts";
import type { ExpiredEvent, GapEvent, LogEvent, ProgressEvent } from "./watch-event.ts";

type CursorEvent = LogEvent | GapEvent;

/**
 * Tracks one watcher's position in the log and the expiries, and turns messages into events.
 *
 * Every checkpoint is a promise: a watch that resumes from it delivers each later event, or a gap.
 * So the position never passes an event or a gap before that has been returned.
 */
export class LogCursor {
  readonly #tenantIds: readonly string[];
  #deploymentId: string;
  #tenants: string;
  #position: (Revision | undefined)[];
  /** The cursor of each partition's expiries; undefined if they are not watched. */
  readonly #expiries: string[] | undefined;
  /** True once the consumer may have a checkpoint. A partition that starts later has a gap. */
  #hasIssuedCheckpoint: boolean;
  /** True if the authority refused the position. It stays in checkpoints until a stream opens. */
  #isRefused = false;

  /** An empty `tenantIds` means all of the caller's tenants. */
  constructor(tenantIds: readonly string[], from: Checkpoint | undefined, hasExpiries: boolean) {
    this.#tenantIds = tenantIds;
    this.#deploymentId = from?.deploymentId ?? "";
    this.#tenants = from?.tenants ?? "";
    this.#position = from === undefined ? noPosition() : [...from.position];
    this.#expiries = hasExpiries
      ? Array.from({ length: PARTITION_COUNT }, (_, at) => from?.expiries?.[at] ?? "")
      : undefined;
    this.#hasIssuedCheckpoint = from !== undefined;
  }

  /** True if a partition without a position can still start without a gap. */
  get isStarting(): boolean {
    return !this.#hasIssuedCheckpoint && this.#position.includes(undefined);
  }

  checkpoint(): string {
    this.#hasIssuedCheckpoint = true;
    const position = this.#position;
    return formatCheckpoint({
      deploymentId: this.#deploymentId,
      tenants: this.#tenants,
      position,
      expiries: this.#expiries,
    });
  }

  /** Returns the fields of the request that resumes from the current position. */
  request(): Pick<WatchCall, "position" | "deploymentId" | "tenantIds"> {
    const position = this.#isRefused ? [] : this.#position.filter((at) => at !== undefined);
    const deploymentId = position.length === 0 ? "" : this.#deploymentId;
    return { position, deploymentId, tenantIds: this.#tenantIds };
  }

  /** Makes the next request start at the end of the log. Its `opened` message then has a gap. */
  markRefused(): void {
    this.#isRefused = true;
  }

  /** Advances past a message, and returns its events and gaps in order. */
  apply(message: WatchMessage): readonly CursorEvent[] {
    switch (message.kind) {
      case "opened":
        return this.#open(message);
      case "reset":
        return this.#skipTo(message.reset.at, message.reset.reason);
      case "batch":
        return this.#advance(message.ranges, message.events);
      case "progress":
        return this.#advance(message.ranges, []);
      case "goaway":
        return [];
    }
  }

  expiriesRequest(): ExpiriesCall {
    return { cursors: [...(this.#expiries ?? [])], tenantIds: this.#tenantIds };
  }

  /** Advances past pages of expiries, and returns their gaps and then their events (P-130). */
  applyExpiries(
    pages: readonly ExpiryPage[],
  ): readonly (ExpiredEvent | GapEvent | ProgressEvent)[] {
    const cursors = this.#expiries ?? [];
    const hasMoved = pages.some(({ partition, endCursor }) => cursors[partition] !== endCursor);
    const events: (ExpiredEvent | GapEvent)[] = this.#expiryGaps(pages, cursors);
    for (const { partition, expiries, endCursor } of pages) {
      for (const { sessionId, tenantId, idle, recordedAtMs, cursor } of expiries) {
        cursors[partition] = cursor;
        const target = { kind: "session", sessionId } as const;
        const reason = idle ? "expired-idle" : "expired-absolute";
        const checkpoint = this.checkpoint();
        events.push({ kind: "expired", target, tenantId, reason, recordedAtMs, checkpoint });
      }
      cursors[partition] = endCursor;
    }
    if (!hasMoved || !this.#hasIssuedCheckpoint) return events;
    const checkpoint = this.checkpoint();
    const isReported = events.at(-1)?.checkpoint === checkpoint;
    return isReported ? events : [...events, { kind: "progress", checkpoint }];
  }

  /** Returns one gap per reason, so that one incident makes the consumer validate only once. */
  #expiryGaps(pages: readonly ExpiryPage[], cursors: string[]): GapEvent[] {
    const reasons = pages.map(({ partition, gap }) =>
      cursors[partition] === "" && this.#hasIssuedCheckpoint ? "late-start" : gap,
    );
    return [...new Set(reasons)].flatMap((reason) => {
      if (reason === undefined) return [];
      const affected = pages.filter((_, index) => reasons[index] === reason);
      for (const { partition, startCursor } of affected) cursors[partition] = startCursor;
      // An expiry has no revision, and a validation at any revision reflects it.
      const revisions = affected.map(
        ({ partition }) => this.#position[partition] ?? { partition, generation: 0, sequence: 0 },
      );
      return [{ kind: "gap", feed: "expiries", reason, revisions, checkpoint: this.checkpoint() }];
    });
  }

  #open(opened: Extract<WatchMessage, { kind: "opened" }>): readonly CursorEvent[] {
    const isOtherDeployment =
      this.#deploymentId !== "" && this.#deploymentId !== opened.deploymentId;
    const isLost = isOtherDeployment || this.#isRefused;
    const covered = this.#tenantIds.length > 0 ? this.#tenantIds : opened.coverage;
    const tenants = covered === undefined ? this.#tenants : digestOf(covered);
    const haveTenantsChanged = this.#tenants !== "" && this.#tenants !== tenants;
    this.#deploymentId = opened.deploymentId;
    this.#tenants = tenants;
    this.#isRefused = false;
    if (isLost) {
      this.#position = noPosition();
      return this.#skipTo(
        opened.position,
        isOtherDeployment ? "other-deployment" : "position-refused",
      );
    }
    if (!haveTenantsChanged) return this.#start(opened.position);
    for (const at of opened.position) this.#position[at.partition] ??= at;
    return this.#gap("tenants-changed", this.request().position);
  }

  /** Takes the first position of each partition that has none. */
  #start(revisions: readonly Revision[]): readonly CursorEvent[] {
    const first = revisions.filter(({ partition }) => this.#position[partition] === undefined);
    for (const at of first) this.#position[at.partition] = at;
    return this.#hasIssuedCheckpoint ? this.#gap("late-start", first) : [];
  }

  #advance(
    ranges: readonly RevisionRange[],
    events: readonly RevocationEvent[],
  ): readonly CursorEvent[] {
    return [
      ...this.#start(ranges.map(({ fromExclusive }) => fromExclusive)),
      ...this.#findGaps(ranges),
      ...ranges.flatMap((range) => this.#deliver(range, events)),
    ];
  }

  #findGaps(ranges: readonly RevisionRange[]): readonly CursorEvent[] {
    const starts = ranges.map(({ fromExclusive }) => fromExclusive);
    const holes = starts.filter((start) => this.#isAhead(start));
    // Redis may have lost events between two generations, although the log continues (P-22). The
    // position stays where it is, because the events of the range are still to be delivered.
    const renewed = ranges
      .filter(({ fromExclusive, through }) => through.generation > fromExclusive.generation)
      .map(({ through }) => through);
    return [...this.#skipTo(holes, "unspecified"), ...this.#gap("new-generation", renewed)];
  }

  #deliver({ through }: RevisionRange, events: readonly RevocationEvent[]): readonly CursorEvent[] {
    const { partition } = through;
    if (!this.#isAhead(through)) return [];
    const rangeEvents = events.filter(
      ({ revision }) =>
        revision.partition === partition &&
        this.#isAhead(revision) &&
        compareRevisions(revision, through) <= 0,
    );
    const logEvents = rangeEvents.map((event, index): LogEvent => {
      const next = rangeEvents[index + 1]?.revision;
      // A revision is complete only after the last event that has it.
      if (!isSameRevision(next, event.revision)) {
        this.#position[partition] = next === undefined ? through : event.revision;
      }
      return { ...event, kind: kindOf(event), checkpoint: this.checkpoint() };
    });
    this.#position[partition] = through;
    return logEvents;
  }

  #skipTo(revisions: readonly Revision[], reason: GapReason): readonly CursorEvent[] {
    for (const at of revisions) this.#position[at.partition] = at;
    return this.#gap(reason, revisions);
  }

  #gap(reason: GapReason, revisions: readonly Revision[]): readonly CursorEvent[] {
    if (revisions.length === 0) return [];
    return [{ kind: "gap", reason, revisions, checkpoint: this.checkpoint() }];
  }

  #isAhead(revision: Revision): boolean {
    const at = this.#position[revision.partition];
    return at === undefined || compareRevisions(revision, at) > 0;
  }
}

function noPosition(): undefined[] {
  return Array.from({ length: PARTITION_COUNT }, () => undefined);
}

function digestOf(tenants: "*" | readonly string[]): string {
  return shortDigest(JSON.stringify(tenants === "*" ? tenants : [...tenants].sort()));
}

function kindOf({ kind, trigger }: RevocationEvent): LogEvent["kind"] {
  return kind === "changed" && trigger !== undefined && trigger !== "periodic" ? "rotated" : kind;
}
