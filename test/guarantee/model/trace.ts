import type { RevocationEvent } from "#client/base/event.ts";
import type { Revision } from "#client/base/revision.ts";

import { byPartition, showPosition, showTime } from "../protocol/notation.ts";
import type { Action } from "./actions.ts";
import type { AuthorityInput, AuthorityOutput } from "./components/authority.ts";
import { FIRST_GENERATION, type Write } from "./components/failover-store.ts";
import { nameOf } from "./components/sessions.ts";
import type { System, SystemState } from "./system.ts";

/** Describes each step of a run, given as action indexes, and then its violation. */
export async function formatTrace(
  system: System,
  path: readonly number[],
): Promise<readonly string[]> {
  let state = await system.begin();
  const lines: string[] = [];
  for (const actionIndex of path) {
    const action = system.actions(state)[actionIndex];
    if (action === undefined) throw new RangeError("There is no such action");
    lines.push(showMove(system, state, action));
    state = await system.apply(state, action);
  }
  return [...lines, state.violation ?? "no invariant is violated"];
}

function showMove(system: System, state: SystemState, action: Action): string {
  switch (action.kind) {
    case "tick":
      return `${showTime(system.tickMs)} later`;
    case "change":
      return showChange(action.input);
    case "pulled":
      return "the pending pulls complete";
    case "send-validation":
      return `the client validates ${action.session.name}`;
    case "cut":
      return "the validation stream breaks";
    case "resend":
      return `the client writes its request for ${action.request.session.name} again`;
    case "send-sync":
      return "the client sends a Sync";
    case "open":
      return "the client opens a stream";
    case "response": {
      const { request } = action.exchange;
      const what =
        request.kind === "sync" ? "the Sync" : `the response about ${request.session.name}`;
      return `${what} arrives: ${showOutput(system.deliveredBy(state, action))}`;
    }
    case "deliver-message":
      return `the stream delivers ${showOutput(system.deliveredBy(state, action))}`;
  }
}

function showChange(input: AuthorityInput): string {
  if (input.kind === "write") return showWrite(input.write);
  if (input.kind === "replay") {
    return `an instance replays the first ${input.remembered} events that p${input.partition} lost`;
  }
  if (input.kind !== "fail-over") return input.kind;
  return input.lost === 0
    ? `p${input.partition} fails over, with all its writes`
    : `p${input.partition} fails over without its last ${input.lost}`;
}

function showWrite(write: Write): string {
  switch (write.kind) {
    case "create":
      return `${write.session.name} logs in`;
    case "revoke":
      return `${write.session.name} is revoked`;
    case "change":
      return `${write.session.name} changes`;
    case "logout":
      return write.except === undefined
        ? `${write.subject} is logged out everywhere`
        : `${write.subject} is logged out everywhere but in ${write.except.name}`;
    case "grant":
      return `L is ${showTime(write.maxStalenessMs)} from now on`;
  }
}

function showOutput(output: AuthorityOutput | undefined): string {
  switch (output?.kind) {
    case "response": {
      const { outcome, asOf } = output.reply;
      return asOf === undefined ? outcome : `${outcome}, as of ${showRevisions([asOf])}`;
    }
    case "synced": {
      const { ranges, events, resets, heads } = output.reply;
      return [
        ...resets.map(({ at, reason }) => `reset at ${showRevisions(at)}, ${reason}`),
        `up to ${showRevisions(ranges.map(({ through }) => through))}`,
        ...events.map(showEvent),
        `heads ${showRevisions(heads)}`,
      ].join("; ");
    }
    case "message":
      return showMessage(output.message);
    case "violation":
    case undefined:
      return "nothing";
  }
}

function showMessage(message: Extract<AuthorityOutput, { kind: "message" }>["message"]): string {
  switch (message.kind) {
    case "opened":
      return `opened at ${showRevisions(message.position)}`;
    case "batch":
    case "progress": {
      const events = message.kind === "batch" ? message.events.map(showEvent) : [];
      const through = showRevisions(message.ranges.map((range) => range.through));
      return [`up to ${through}`, ...events].join("; ");
    }
    case "reset":
      return `reset at ${showRevisions(message.reset.at)}, ${message.reset.reason}`;
    case "goaway":
      return "goaway";
  }
}

function showEvent({ kind, target }: RevocationEvent): string {
  const what = kind === "revoked" ? "ended" : "changed";
  switch (target.kind) {
    case "session":
      return `${nameOf(target.sessionId)} has ${what}`;
    case "subject": {
      const but = target.except.map((id) => ` but ${nameOf(id)}`).join("");
      return `${target.subject}'s sessions${but} have ${what}`;
    }
    case "tenant":
    case "all":
      return `all sessions have ${what}`;
  }
}

function showRevisions(revisions: readonly Revision[]): string {
  const shown = revisions
    .toSorted((one, other) => one.partition - other.partition)
    .map((revision) => {
      const generation = revision.generation - FIRST_GENERATION + 1;
      return [revision.partition, showPosition({ ...revision, generation })] as const;
    });
  return byPartition(shown).join(", ");
}
