import { SessionAuthorityError, type FailureReason } from "#client/base/errors.js";
import type { SyncReply, WatchMessage } from "#client/base/event.js";
import type { Revision } from "#client/base/revision.js";
import type { Session, ValidationOutcome, ValidationReply } from "#client/base/session.js";
import type {
  ValidateCall,
  CallOptions,
  CreateCall,
  CreateReply,
  GetCall,
  WatchCall,
  ListReply,
  RecoverCall,
  RecoverReply,
  ReportCall,
  RevokeCall,
  RevokeReply,
  RevokeSubjectReply,
  RevokeTenantReply,
  RotateReply,
  SessionUse,
  SyncCall,
  Transport,
  UpdateReply,
  WatchListener,
  WatchStream,
} from "#client/transport/transport.js";

import { L_MS, rev, session } from "./fixtures.js";

/** A promise that a test settles. */
interface Pending<T> {
  readonly promise: Promise<T>;
  resolve(value: T): void;
  reject(error: Error): void;
}

/** A stream that a test speaks on. */
interface FakeStream {
  readonly call: WatchCall;
  readonly listener: WatchListener;
  isCancelled: boolean;
}

/** A failure as the transport would report it. */
export function authorityError(
  reason: FailureReason,
  retryAfterMs?: number,
): SessionAuthorityError {
  return new SessionAuthorityError({ reason, applied: "unknown", message: reason, retryAfterMs });
}

/** A promise and its ends. */
export function deferred<T>(): Pending<T> {
  let ends: Omit<Pending<T>, "promise"> | undefined;
  const promise = new Promise<T>((resolve, reject) => {
    ends = { resolve, reject };
  });
  if (ends === undefined) throw new Error("A promise runs its executor at once");
  return { promise, ...ends };
}

/** Every partition at a sequence of one generation. */
export function allPartitionsAt(sequence: number, generation = 1): Revision[] {
  return Array.from({ length: 16 }, (_, partition) => rev(sequence, generation, partition));
}

/** An authority of which a test plays the part. What it is not told to do is left waiting. */
export class FakeTransport implements Transport {
  readonly validations: {
    call: ValidateCall;
    options: CallOptions;
    reply: Pending<ValidationReply>;
  }[] = [];
  readonly syncs: { call: SyncCall; options: CallOptions; reply: Pending<SyncReply> }[] = [];
  readonly streams: FakeStream[] = [];
  readonly touches: SessionUse[][] = [];
  readonly reports: ReportCall[] = [];
  /** An error: reports are refused with it. */
  reportOutcome: Error | undefined;
  readonly creates: CreateCall[] = [];
  readonly revokes: RevokeCall[] = [];
  /** The deadlines of the revocations, in ms. */
  readonly revokeDeadlines: number[] = [];
  isClosed = false;
  touchOutcome: ValidationOutcome | Error = "valid";
  createReply: CreateReply | undefined;
  rotateReply: RotateReply | Error = authorityError("internal");
  readonly recoveries: RecoverCall[] = [];
  recoverReply: RecoverReply | Error = authorityError("internal");
  revokeReply: RevokeReply | Error = authorityError("internal");
  revokeSubjectReply: RevokeSubjectReply | Error = authorityError("internal");
  revokeTenantReply: RevokeTenantReply | Error = authorityError("internal");
  updateReply: UpdateReply | Error = authorityError("internal");
  storedSession: Session | Error = session();
  readonly reads: string[] = [];
  /** Answers Syncs by itself, at this position. */
  syncAt: Revision[] | undefined = allPartitionsAt(0);

  async validate(call: ValidateCall, options: CallOptions): Promise<ValidationReply> {
    const reply = deferred<ValidationReply>();
    this.validations.push({ call, options, reply });
    return await reply.promise;
  }

  async touch(uses: readonly SessionUse[]): Promise<readonly ValidationOutcome[]> {
    this.touches.push([...uses]);
    const outcome = await settle(this.touchOutcome);
    return uses.map(() => outcome);
  }

  async reportRefusals(call: ReportCall): Promise<void> {
    this.reports.push(call);
    await settle(this.reportOutcome);
  }

  async create(call: CreateCall): Promise<CreateReply> {
    this.creates.push(call);
    return await settle<CreateReply>(this.createReply ?? authorityError("internal"));
  }

  async get({ sessionId }: GetCall): Promise<Session> {
    this.reads.push(sessionId);
    return await settle(this.storedSession);
  }

  async list(): Promise<ListReply> {
    return { sessions: [await settle(this.storedSession)], nextPageToken: "" };
  }

  async update(): Promise<UpdateReply> {
    return await settle(this.updateReply);
  }

  async rotate(): Promise<RotateReply> {
    return await settle(this.rotateReply);
  }

  async exchange(): Promise<undefined> {
    await Promise.resolve();
  }

  async revokeImported(): Promise<undefined> {
    await Promise.resolve();
  }

  async history(): Promise<never> {
    return await Promise.reject(authorityError("not-implemented"));
  }

  async recover(call: RecoverCall): Promise<RecoverReply> {
    this.recoveries.push(call);
    return await settle(this.recoverReply);
  }

  async revoke(call: RevokeCall, { deadlineMs }: CallOptions): Promise<RevokeReply> {
    this.revokes.push(call);
    this.revokeDeadlines.push(deadlineMs);
    return await settle(this.revokeReply);
  }

  async revokeSubject(): Promise<RevokeSubjectReply> {
    return await settle(this.revokeSubjectReply);
  }

  async revokeTenant(): Promise<RevokeTenantReply> {
    return await settle(this.revokeTenantReply);
  }

  async sync(call: SyncCall, options: CallOptions): Promise<SyncReply> {
    const reply = deferred<SyncReply>();
    this.syncs.push({ call, options, reply });
    if (this.syncAt !== undefined) reply.resolve(emptySync(this.syncAt));
    return await reply.promise;
  }

  watch(call: WatchCall, listener: WatchListener): WatchStream {
    const stream: FakeStream = { call, listener, isCancelled: false };
    this.streams.push(stream);
    return {
      cancel: () => {
        stream.isCancelled = true;
      },
    };
  }

  close(): void {
    this.isClosed = true;
  }

  /** The latest validation. */
  get lastValidation(): FakeTransport["validations"][number] {
    return latest(this.validations, "validation");
  }

  /** The latest Sync. */
  get lastSync(): FakeTransport["syncs"][number] {
    return latest(this.syncs, "Sync");
  }

  /** The latest stream. */
  get lastStream(): FakeStream {
    return latest(this.streams, "stream");
  }

  /** Says something on the latest stream. Syncs that are answered by themselves are at that place, too. */
  emit(message: WatchMessage): void {
    const told = message.kind === "batch" ? message.ranges.map(({ through }) => through) : [];
    this.syncAt = this.syncAt?.map(
      (head) => told.find(({ partition }) => partition === head.partition) ?? head,
    );
    this.lastStream.listener.onMessage(message);
  }

  /** Opens the latest stream where every partition is at a sequence. */
  emitOpened(sequence = 0, deploymentId = "d"): void {
    const position = allPartitionsAt(sequence);
    this.emit({ kind: "opened", position, deploymentId, maxStalenessMs: L_MS });
  }
}

/** A Sync with nothing new. */
export function emptySync(heads: readonly Revision[], deploymentId = "d"): SyncReply {
  return { ranges: [], events: [], heads, resets: [], maxStalenessMs: L_MS, deploymentId };
}

function latest<T>(all: readonly T[], what: string): T {
  const last = all.at(-1);
  if (last === undefined) throw new Error(`There was no ${what}`);
  return last;
}

async function settle<T>(value: T | Error): Promise<T> {
  if (value instanceof Error) return await Promise.reject(value);
  return await Promise.resolve(value);
}
