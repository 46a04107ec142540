import { SessionAuthorityError } from "#client/base/errors.ts";
import { itemMethod } from "#client/transport/item-backlog.ts";
import { ItemQueue } from "#client/transport/item-queue.ts";
import { createAuthorityContext } from "#server/authority/context.ts";
import { sessionContext } from "#server/authority/grpc-server.ts";
import { LOCAL_CALLER } from "#server/configuration/callers/caller.ts";
import type { AdmittedCall } from "#server/rpc/pipeline/admitted-call.ts";
import { sharedHandlers } from "#server/rpc/session/session-service.ts";
import * as wire from "@coatcheck/proto";
import { encodeItem, ITEM_FIELDS } from "@coatcheck/proto/internal/item-frames";
import { status } from "@grpc/grpc-js";

import { ManualClock } from "../../kit/time/manual-clock.ts";
import {
  type FakeValidationCall,
  FakeValidationChannel,
} from "../../unit/client/support/fake-validation-streams.ts";

/*
 * Explores updates on a write stream that breaks. The SDK's real queue and streams send them to the
 * authority's real handlers. An item that has left the client can be served at any later time, even
 * after its stream broke, its retry was served or its caller gave up.
 */

interface WriteScope {
  readonly writes: number;
  readonly breaks: number;
}

/** The nth write times out after n times this, in ms, which no number of other steps reaches. */
const DEADLINE_STEP_MS = 1_000_000;
/** Longer than any backoff before a retry. */
const STEP_MS = 100;
const UNCONNECTED = "target";

const METHOD = itemMethod("UpdateSession", ITEM_FIELDS.updateSession);
const CALL: AdmittedCall = {
  caller: LOCAL_CALLER,
  callerKey: "local",
  origin: { method: "UpdateSession", caller: "local" },
  isAwaited: () => true,
  leftMs: () => Infinity,
  leave: () => undefined,
  check: () => undefined,
};

type Actions = Map<string, () => unknown>;

/** One run of the system. A state is reached by repeating its actions in a new run. */
class Run {
  readonly #clock = new ManualClock();
  readonly #channel = new FakeValidationChannel();
  readonly #context = this.#channel.context(this.#clock);
  readonly #queue = new ItemQueue({
    ...this.#context,
    method: { name: "StreamIssuerWrites", ageCheckIntervalMs: 100 * DEADLINE_STEP_MS },
  });
  readonly #authority = sessionContext(createAuthorityContext({}));
  readonly #handlers = sharedHandlers(this.#authority);
  readonly #scope: WriteScope;
  /** For each write: `pending`, `done`, or the `applied` of its error. */
  readonly #outcomes: string[] = [];
  /** The actions that can happen only once, and have happened. */
  readonly #taken = new Set<string>();
  /** The actions that earlier ones have made possible. */
  readonly #prepared: Actions = new Map();
  #sessionId = "";
  #breaks = 0;
  #timeouts = 0;

  constructor(scope: WriteScope) {
    this.#scope = scope;
    this.#channel.onCall = (call) => (call.peer = UNCONNECTED);
  }

  async replay(trace: readonly string[]): Promise<void> {
    const request = wire.CreateSessionRequest.create({ tenantId: "acme", subject: "ada" });
    const { session } = await this.#handlers.createSession(request, CALL);
    this.#sessionId = session?.sessionId ?? "";
    for (const name of trace) {
      await this.actions().get(name)?.();
      this.#taken.add(name);
      await this.#clock.advanceAsync(STEP_MS);
      await this.#clock.advanceAsync(0);
    }
  }

  /** Identifies the state. Runs with the same key have the same continuations. */
  get key(): string {
    const streams = this.#channel.calls.map((call) => [call.state, itemsOf(call).map(requestIdOf)]);
    return JSON.stringify([[...this.#taken].sort(), streams, this.#outcomes]);
  }

  actions(): Actions {
    const actions: Actions = new Map(this.#prepared);
    const next = this.#outcomes.length;
    if (next < this.#scope.writes && this.#timeouts === 0)
      actions.set(`write ${next}`, () => {
        this.#write(next);
      });
    if (this.#outcomes.includes("pending") && this.#timeouts < next) {
      actions.set(`deadline ${this.#timeouts} passes`, async () => {
        this.#timeouts += 1;
        await this.#clock.advanceAsync(DEADLINE_STEP_MS);
      });
    }
    for (const [index, call] of this.#channel.calls.entries())
      this.#addStreamActions(actions, `stream ${index}`, call);
    return new Map([...actions].filter(([name]) => !this.#taken.has(name)));
  }

  /** Describes the invariant that this state violates, if any (R5, P-87). */
  async violation(): Promise<string | undefined> {
    const record = await this.#authority.store.read(this.#sessionId, undefined);
    const { attributes } = wire.Session.decode(record?.data ?? Buffer.alloc(0));
    if (record?.version !== 1 + attributes.size) return "a write took effect twice";
    for (const [write, outcome] of this.#outcomes.entries()) {
      const isApplied = attributes.has(`write-${write}`);
      if (outcome === "done" && !isApplied) return `write ${write} was acknowledged but is lost`;
      if (outcome === "no" && isApplied) return `write ${write} was applied, but reported as not`;
    }
    return undefined;
  }

  #addStreamActions(actions: Actions, stream: string, call: FakeValidationCall): void {
    const isLive = call.state !== "cancelled";
    if (isLive && this.#breaks < this.#scope.breaks) {
      // Only a stream that the authority has accepted can end with a status that misleads.
      const isAccepted = this.#taken.has(`${stream} is accepted`);
      for (const code of [
        status.UNAVAILABLE,
        isAccepted ? status.PERMISSION_DENIED : status.UNKNOWN,
      ]) {
        actions.set(`${stream} breaks with ${status[code]}`, () => {
          this.#breaks += 1;
          call.fail(code);
        });
      }
    }
    if (call.peer === UNCONNECTED) {
      if (isLive) actions.set(`${stream} connects`, () => (call.peer = "10.0.0.1:7443"));
      return;
    }
    if (isLive)
      actions.set(`${stream} is accepted`, () => {
        call.respond();
      });
    for (const { id, request } of itemsOf(call)) {
      if (request?.$case !== "updateSession") continue;
      actions.set(`${stream} item ${id} is served`, async () => {
        const value = await this.#handlers.updateSession(request.value, CALL);
        const items = [{ id, result: { $case: request.$case, value } }];
        const response = wire.StreamIssuerWritesResponse.encode({
          items,
          credit: 256,
          retiring: false,
        }).finish();
        this.#prepared.set(`${stream} item ${id} has its result`, () => {
          this.#taken.add(`${stream} is accepted`);
          call.receive(response);
        });
      });
      if (!isLive) actions.delete(`${stream} item ${id} has its result`);
    }
  }

  #write(write: number): void {
    const request = wire.UpdateSessionRequest.create({
      sessionId: this.#sessionId,
      requestId: `write-${write}`,
    });
    request.set.set(request.requestId, "");
    this.#outcomes[write] = "pending";
    this.#queue
      .send({
        method: METHOD,
        request: encodeItem(wire.UpdateSessionRequest, request),
        partition: 0,
        deadlineMs: (write + 1) * DEADLINE_STEP_MS,
        read: () => undefined,
        callUnary: () => this.#unaryCall(request),
      })
      .then(
        () => (this.#outcomes[write] = "done"),
        (error: unknown) => (this.#outcomes[write] = (error as SessionAuthorityError).applied),
      );
  }

  /** The fallback is either served or refused. */
  #unaryCall(request: wire.UpdateSessionRequest): Promise<undefined> {
    const [served, refused] = [
      `unary ${request.requestId} is served`,
      `unary ${request.requestId} is refused`,
    ];
    return new Promise((resolve, reject) => {
      this.#prepared.set(served, async () => {
        this.#prepared.delete(refused);
        await this.#handlers.updateSession(request, CALL);
        resolve(undefined);
      });
      this.#prepared.set(refused, () => {
        this.#prepared.delete(served);
        reject(new SessionAuthorityError({ reason: "rate-limited", applied: "no", message: "" }));
      });
    });
  }
}

function itemsOf({ encodedMessages }: FakeValidationCall): wire.StreamIssuerWritesRequest["items"] {
  return encodedMessages.flatMap((message) => wire.StreamIssuerWritesRequest.decode(message).items);
}

function requestIdOf({ request }: wire.StreamIssuerWritesRequest_Item): string | undefined {
  return request?.value.requestId;
}

/** Explores breadth first. A counterexample is the shortest trace, followed by its violation. */
export async function exploreWrites(
  scope: WriteScope,
): Promise<{ readonly states: number; readonly counterexample?: readonly string[] }> {
  const seen = new Set<string>();
  const traces: (readonly string[])[] = [[]];
  for (const trace of traces) {
    const run = new Run(scope);
    await run.replay(trace);
    const violation = await run.violation();
    if (violation !== undefined)
      return { states: seen.size, counterexample: [...trace, violation] };
    if (seen.has(run.key)) continue;
    seen.add(run.key);
    for (const name of run.actions().keys()) traces.push([...trace, name]);
  }
  return { states: seen.size };
}
