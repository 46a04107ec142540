import type { Revision } from "#client/base/revision.js";
import type { FollowedSession, ReportCall } from "#client/transport/transport.js";
import type { Validation } from "#client/validation/validation.js";

import type { FakeTransport } from "../../unit/client/support/fake-transport.js";
import type { Cast } from "./client-messages.js";
import { showNo } from "./client-output.js";
import { byPartition, showPlace, showTime } from "./notation.js";

type Question = FakeTransport["validations"][number];
type Sync = FakeTransport["syncs"][number];

/** The calls of a client, each told once and answered once. */
export class CallLog {
  readonly #transport: FakeTransport;
  readonly #cast: Cast;
  readonly #told = { questions: 0, syncs: 0, streams: 0, touches: 0, reports: 0 };
  readonly #answered = new Set<Question | Sync>();
  readonly #gone = new Set<object>();

  constructor(transport: FakeTransport, cast: Cast) {
    this.#transport = transport;
    this.#cast = cast;
  }

  /** The calls since this was last asked, a line each. */
  takeNew(): readonly string[] {
    const { validations, syncs, streams, touches, reports, syncAt } = this.#transport;
    const lines = [
      ...validations.slice(this.#told.questions).map((each) => this.#showQuestion(each)),
      ...(syncAt === undefined ? syncs.slice(this.#told.syncs).map(showSync) : []),
      ...streams
        .slice(this.#told.streams)
        .map(({ call }) => `opens a stream ${showFrom(call.position)}`),
      ...this.#takeGone(),
      ...touches.slice(this.#told.touches).flatMap((uses) => {
        return uses.map(({ sessionId, idleForMs }) => {
          return `reports ${this.#cast.nameOf(sessionId)}, idle for ${showTime(idleForMs)}`;
        });
      }),
      ...reports.slice(this.#told.reports).flatMap((call) => this.#showReport(call)),
    ];
    this.#told.reports = reports.length;
    this.#told.questions = validations.length;
    this.#told.syncs = syncs.length;
    this.#told.streams = streams.length;
    this.#told.touches = touches.length;
    return lines;
  }

  /** The oldest question about a session that was not answered yet. */
  takeQuestion(sessionId: string): Question {
    return this.#take(this.#transport.validations, ({ call }) => {
      return sessionIdOf(call) === sessionId;
    });
  }

  /** The oldest Sync that was not answered yet. */
  takeSync(): Sync {
    return this.#take(this.#transport.syncs, () => true);
  }

  #take<Call extends Question | Sync>(
    calls: readonly Call[],
    isMeant: (call: Call) => boolean,
  ): Call {
    const call = calls.find((each) => !this.#answered.has(each) && isMeant(each));
    if (call === undefined) throw new Error("There is no such call to answer");
    this.#answered.add(call);
    return call;
  }

  #showQuestion({ call, options }: Question): string {
    const family = call.followed === undefined ? "" : showFamily(call.followed);
    const asks = `asks about ${this.#cast.nameOf(sessionIdOf(call))}${family}${showTenant(call)}`;
    const min = call.minRevision === undefined ? "" : ` at ${showPlace(call.minRevision)}`;
    const use = call.touch ? "a use" : "no use";
    return `${asks}${min}, ${use}, within ${showTime(options.deadlineMs)}`;
  }

  #showReport({ refusals, omitted, counts }: ReportCall): readonly string[] {
    return [
      ...refusals.map(({ sessionId, count, bindingFields }) => {
        const differing = bindingFields.join(", ");
        return `reports ${this.#cast.nameOf(sessionId)}, refused ${count} times: ${differing}`;
      }),
      ...(omitted === 0 ? [] : [`reports ${omitted} more refusals`]),
      ...[...counts].map(([outcome, count]) => `reports ${outcome}, ${count} times`),
    ];
  }

  #takeGone(): readonly string[] {
    const gone = this.#transport.streams.filter(
      (each) => each.isCancelled && !this.#gone.has(each),
    );
    for (const each of gone) this.#gone.add(each);
    return gone.map(() => "lets a stream go");
  }
}

/** The answer that a caller got. */
export function showValidation(answer: Validation): string {
  switch (answer.kind) {
    case "valid":
      return `valid, ${showTime(answer.ageMs)} old, from ${answer.source === "cache" ? "memory" : "the authority"}`;
    case "invalid":
      return showNo(answer.outcome, answer.ended);
    case "stale":
      return `stale, ${showTime(answer.ageMs)} old`;
    case "unavailable":
      return answer.retryAfterMs === undefined
        ? `unavailable: ${answer.reason}`
        : `unavailable: ${answer.reason}, again in ${showTime(answer.retryAfterMs)}`;
  }
}

function showSync({ call, options }: Sync): string {
  const { staleAllowed, staleAccepts } = call;
  const stale = staleAllowed ? `, stale answers: ${staleAccepts}` : "";
  return `syncs ${showFrom(call.position)} within ${showTime(options.deadlineMs)}${stale}`;
}

function showFrom(position: readonly Revision[]): string {
  if (position.length === 0) return "without a position";
  return `after ${byPartition(position.map((at) => [at.partition, showPlace(at)])).join(", ")}`;
}

// A made-up token says its session's id behind its prefix.
function sessionIdOf({ followed, token }: Question["call"]): string {
  return followed?.sessionId ?? token.slice(4, 28);
}

function showTenant({ tenantId }: Question["call"]): string {
  if (tenantId === "acme") return "";
  return ` for ${tenantId === "" ? "any tenant" : tenantId}`;
}

function showFamily({ tokenFamily }: FollowedSession): string {
  return ` of family ${showPlace(tokenFamily)}`;
}
