import { type FailureReason, SessionAuthorityError } from "#client/base/errors.ts";
import type { SyncReply, WatchMessage } from "#client/base/event.ts";
import type { Revision } from "#client/base/revision.ts";
import type { Session, ValidationOutcome, ValidationReply } from "#client/base/session.ts";
import type {
  CallOptions,
  CreateCall,
  CreateReply,
  DelegateCall,
  GetCall,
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
  ValidateCall,
  WatchCall,
  WatchListener,
  WatchStream,
} from "#client/transport/transport.ts";

import { L_MS, rev, session } from "./fixtures.ts";

interface FakeStream {
  readonly call: WatchCall;
  readonly listener: WatchListener;
  isCancelled: boolean;
}

export function authorityError(
  reason: FailureReason,
  retryAfterMs?: number,
): SessionAuthorityError {
  return new SessionAuthorityError({ reason, applied: "unknown", message: reason, retryAfterMs });
}

export function allPartitionsAt(sequence: number, generation = 1): Revision[] {
  return Array.from({ length: 16 }, (_, partition) => rev(sequence, generation, partition));
}

/** A fake authority. Validations stay pending until the test settles them. */
export class FakeTransport implements Transport {
  readonly validations: {
    call: ValidateCall;
    options: CallOptions;
    reply: PromiseWithResolvers<ValidationReply>;
  }[] = [];
  readonly syncs: {
    call: SyncCall;
    options: CallOptions;
    reply: PromiseWithResolvers<SyncReply>;
  }[] = [];
  readonly streams: FakeStream[] = [];
  readonly touches: SessionUse[][] = [];
  readonly reports: ReportCall[] = [];
  /** If set, refusal reports fail with this error. */
  reportOutcome: Error | undefined;
  readonly creates: CreateCall[] = [];
  readonly revokes: RevokeCall[] = [];
  readonly revokeDeadlines: number[] = [];
  isClosed = false;
  touchOutcome: ValidationOutcome | Error = "valid";
  /** If undefined, responses state no due time. */
  touchDueInMs: number | undefined;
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
  /** If set, each Sync immediately gets a response with these heads. */
  syncAt: Revision[] | undefined = allPartitionsAt(0);

  async validate(call: ValidateCall, options: CallOptions): Promise<ValidationReply> {
    const reply = Promise.withResolvers<ValidationReply>();
    this.validations.push({ call, options, reply });
    return await reply.promise;
  }

  async touch(uses: readonly SessionUse[]): ReturnType<Transport["touch"]> {
    this.touches.push([...uses]);
    const outcome = await resolveOrReject(this.touchOutcome);
    const outcomes = uses.map(() => outcome);
    const dueInMs = this.touchDueInMs;
    if (dueInMs === undefined) return outcomes;
    return Object.assign(outcomes, { touchDueInMs: uses.map(() => dueInMs) });
  }

  async reportRefusals(call: ReportCall): Promise<void> {
    this.reports.push(call);
    await resolveOrReject(this.reportOutcome);
  }

  async create(call: CreateCall): Promise<CreateReply> {
    this.creates.push(call);
    return await resolveOrReject<CreateReply>(this.createReply ?? authorityError("internal"));
  }

  async get({ sessionId }: GetCall): Promise<Session> {
    this.reads.push(sessionId);
    return await resolveOrReject(this.storedSession);
  }

  async list(): Promise<ListReply> {
    return { sessions: [await resolveOrReject(this.storedSession)], nextPageToken: "" };
  }

  async update(): Promise<UpdateReply> {
    return await resolveOrReject(this.updateReply);
  }

  async rotate(): Promise<RotateReply> {
    return await resolveOrReject(this.rotateReply);
  }

  async exchange(): Promise<undefined> {
    await Promise.resolve();
  }

  async revokeImported(): Promise<undefined> {
    await Promise.resolve();
  }

  history(): ReturnType<Transport["history"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  beginLogin(): ReturnType<Transport["beginLogin"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  // eslint-disable-next-line @typescript-eslint/no-unused-vars -- a subclass reads the call
  delegate(_call: DelegateCall): ReturnType<Transport["delegate"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  getPrivate(): ReturnType<Transport["getPrivate"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  lookup(): ReturnType<Transport["lookup"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  updateSubject(): ReturnType<Transport["updateSubject"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  importSession(): ReturnType<Transport["importSession"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  registerMigration(): ReturnType<Transport["registerMigration"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  revokeProvider(): ReturnType<Transport["revokeProvider"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  listExpiries(): ReturnType<Transport["listExpiries"]> {
    return Promise.reject(authorityError("not-implemented"));
  }

  async recover(call: RecoverCall): Promise<RecoverReply> {
    this.recoveries.push(call);
    return await resolveOrReject(this.recoverReply);
  }

  async revoke(call: RevokeCall, { deadlineMs }: CallOptions): Promise<RevokeReply> {
    this.revokes.push(call);
    this.revokeDeadlines.push(deadlineMs);
    return await resolveOrReject(this.revokeReply);
  }

  async revokeSubject(): Promise<RevokeSubjectReply> {
    return await resolveOrReject(this.revokeSubjectReply);
  }

  async revokeTenant(): Promise<RevokeTenantReply> {
    return await resolveOrReject(this.revokeTenantReply);
  }

  async sync(call: SyncCall, options: CallOptions): Promise<SyncReply> {
    const reply = Promise.withResolvers<SyncReply>();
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

  connect(): void {
    // There is no connection to open.
  }

  close(): void {
    this.isClosed = true;
  }

  get lastValidation(): FakeTransport["validations"][number] {
    return latest(this.validations, "validation");
  }

  get lastSync(): FakeTransport["syncs"][number] {
    return latest(this.syncs, "Sync");
  }

  get lastStream(): FakeStream {
    return latest(this.streams, "stream");
  }

  /** Emits a message on the latest stream. A batch also moves the heads in `syncAt`. */
  emit(message: WatchMessage): void {
    const heads = message.kind === "batch" ? message.ranges.map(({ through }) => through) : [];
    this.syncAt = this.syncAt?.map(
      (head) => heads.find(({ partition }) => partition === head.partition) ?? head,
    );
    this.lastStream.listener.onMessage(message);
  }

  /** Emits Opened on the latest stream, with every partition at this sequence. */
  emitOpened(sequence = 0, deploymentId = "d"): void {
    const position = allPartitionsAt(sequence);
    this.emit({ kind: "opened", position, deploymentId, maxStalenessMs: L_MS });
  }
}

export function emptySync(heads: readonly Revision[], deploymentId = "d"): SyncReply {
  return { ranges: [], events: [], heads, resets: [], maxStalenessMs: L_MS, deploymentId };
}

function latest<T>(all: readonly T[], what: string): T {
  const last = all.at(-1);
  if (last === undefined) throw new Error(`There was no ${what}`);
  return last;
}

async function resolveOrReject<T>(value: T | Error): Promise<T> {
  if (value instanceof Error) return await Promise.reject(value);
  return await Promise.resolve(value);
}
