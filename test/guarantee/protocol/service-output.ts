import type { Revision } from "#client/base/revision.ts";
import type { FollowedSession, ReportCall } from "#client/transport/transport.ts";
import type { Validation } from "#client/validation/validation.ts";

import type { FakeTransport } from "../../unit/client/support/fake-transport.ts";
import type { SessionTable } from "./client-messages.ts";
import { showRejection } from "./client-output.ts";
import { byPartition, showPosition, showTime } from "./notation.ts";

type ValidationCall = FakeTransport["validations"][number];
type Sync = FakeTransport["syncs"][number];

/** Tracks a client's calls, so that each is printed once and gets one response. */
export class CallLog {
  readonly #transport: FakeTransport;
  readonly #sessions: SessionTable;
  readonly #printed = { validations: 0, syncs: 0, streams: 0, touches: 0, reports: 0 };
  readonly #answered = new Set<ValidationCall | Sync>();
  readonly #cancelled = new Set<object>();

  constructor(transport: FakeTransport, sessions: SessionTable) {
    this.#transport = transport;
    this.#sessions = sessions;
  }

  /** Formats the calls that were made since the last `takeNew`. */
  takeNew(): readonly string[] {
    const { validations, syncs, streams, touches, reports, syncAt } = this.#transport;
    const lines = [
      ...validations.slice(this.#printed.validations).map((each) => this.#showValidationCall(each)),
      ...(syncAt === undefined ? syncs.slice(this.#printed.syncs).map(showSync) : []),
      ...streams
        .slice(this.#printed.streams)
        .map(({ call }) => `opens a stream ${showFrom(call.position)}`),
      ...this.#takeCancelled(),
      ...touches.slice(this.#printed.touches).flatMap((uses) => {
        return uses.map(({ sessionId, idleForMs }) => {
          return `reports ${this.#sessions.nameOf(sessionId)}, idle for ${showTime(idleForMs)}`;
        });
      }),
      ...reports.slice(this.#printed.reports).flatMap((call) => this.#showReport(call)),
    ];
    this.#printed.reports = reports.length;
    this.#printed.validations = validations.length;
    this.#printed.syncs = syncs.length;
    this.#printed.streams = streams.length;
    this.#printed.touches = touches.length;
    return lines;
  }

  /** Returns the session's oldest pending validation. */
  takeValidation(sessionId: string): ValidationCall {
    return this.#take(this.#transport.validations, ({ call }) => {
      return sessionIdOf(call) === sessionId;
    });
  }

  takeSync(): Sync {
    return this.#take(this.#transport.syncs, () => true);
  }

  #take<Call extends ValidationCall | Sync>(
    calls: readonly Call[],
    matches: (call: Call) => boolean,
  ): Call {
    const call = calls.find((each) => !this.#answered.has(each) && matches(each));
    if (call === undefined) throw new Error("There is no such call to answer");
    this.#answered.add(call);
    return call;
  }

  #showValidationCall({ call, options }: ValidationCall): string {
    const family = call.followed === undefined ? "" : showFamily(call.followed);
    const asks = `asks about ${this.#sessions.nameOf(sessionIdOf(call))}${family}${showTenant(call)}`;
    const min = call.minRevision === undefined ? "" : ` at ${showPosition(call.minRevision)}`;
    const use = call.touch ? "a use" : "no use";
    const tokens = call.headerAudiences
      ? `, with tokens for ${call.headerAudiences.join(" and ")}`
      : "";
    return `${asks}${min}, ${use}, within ${showTime(options.deadlineMs)}${tokens}`;
  }

  #showReport({ refusals, omitted, counts }: ReportCall): readonly string[] {
    return [
      ...refusals.map(({ sessionId, count, bindingFields }) => {
        const differing = bindingFields.join(", ");
        return `reports ${this.#sessions.nameOf(sessionId)}, refused ${count} times: ${differing}`;
      }),
      ...(omitted === 0 ? [] : [`reports ${omitted} more refusals`]),
      ...[...counts].map(([outcome, count]) => `reports ${outcome}, ${count} times`),
    ];
  }

  #takeCancelled(): readonly string[] {
    const cancelled = this.#transport.streams.filter(
      (each) => each.isCancelled && !this.#cancelled.has(each),
    );
    for (const each of cancelled) this.#cancelled.add(each);
    return cancelled.map(() => "lets a stream go");
  }
}

export function showValidation(result: Validation): string {
  switch (result.kind) {
    case "valid":
      return `valid, ${showTime(result.ageMs)} old, from ${result.source === "cache" ? "memory" : "the authority"}`;
    case "invalid":
      return showRejection(result.outcome, result.ended);
    case "stale":
      return `stale, ${showTime(result.ageMs)} old`;
    case "unavailable":
      return result.retryAfterMs === undefined
        ? `unavailable: ${result.reason}`
        : `unavailable: ${result.reason}, again in ${showTime(result.retryAfterMs)}`;
  }
}

function showSync({ call, options }: Sync): string {
  const { staleAllowed, staleAccepts } = call;
  const stale = staleAllowed ? `, stale answers: ${staleAccepts}` : "";
  return `syncs ${showFrom(call.position)} within ${showTime(options.deadlineMs)}${stale}${showLookBack(call)}`;
}

/** Shows the floors. A first Sync has none, and always looks back from the heads. */
function showLookBack({ lookBack = [] }: Sync["call"]): string {
  if (lookBack.length === 0) return "";
  const floors = byPartition(lookBack.map((at) => [at.partition, showPosition(at)]));
  return `, looks back from ${floors.join(", ")}`;
}

function showFrom(position: readonly Revision[]): string {
  if (position.length === 0) return "without a position";
  return `after ${byPartition(position.map((at) => [at.partition, showPosition(at)])).join(", ")}`;
}

// A fake token has its session id after the prefix.
function sessionIdOf({ followed, token, delegationToken }: ValidationCall["call"]): string {
  return followed?.sessionId ?? delegationToken?.slice(5, 29) ?? token.slice(4, 28);
}

function showTenant({ tenantId }: ValidationCall["call"]): string {
  if (tenantId === "acme") return "";
  return ` for ${tenantId === "" ? "any tenant" : tenantId}`;
}

function showFamily({ tokenFamily }: FollowedSession): string {
  return ` of family ${showPosition(tokenFamily)}`;
}
