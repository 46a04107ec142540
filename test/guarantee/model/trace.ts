import type { RevocationEvent } from "#client/base/event.js";
import type { Revision } from "#client/base/revision.js";

import { byPartition, showPlace, showTime } from "../protocol/notation.js";
import type { Move } from "./actions.js";
import type { AuthorityInput, AuthorityOutput } from "./components/authority.js";
import { FIRST_GENERATION, type Write } from "./components/failover-store.js";
import { nameOf } from "./components/sessions.js";
import type { World, WorldState } from "./system.js";

/** Tells a run step by step, and the promise that it breaks. A run is the places of its moves. */
export async function inWords(world: World, way: readonly number[]): Promise<readonly string[]> {
  let state = await world.begin();
  const lines: string[] = [];
  for (const turn of way) {
    const move = world.moves(state)[turn];
    if (move === undefined) throw new RangeError("There is no such move");
    lines.push(showMove(world, state, move));
    state = await world.make(state, move);
  }
  return [...lines, state.fault ?? "no promise is broken"];
}

function showMove(world: World, state: WorldState, move: Move): string {
  switch (move.kind) {
    case "pass":
      return `${showTime(world.stepMs)} later`;
    case "change":
      return showChange(move.input);
    case "pulled":
      return "the store answers the pulls that it was sent";
    case "ask":
      return `the client asks about ${move.session.name}`;
    case "cut":
      return "the validation stream breaks";
    case "resend":
      return `the client writes its request for ${move.request.session.name} again`;
    case "ask-sync":
      return "the client asks for a Sync";
    case "open":
      return "the client opens a stream";
    case "answer": {
      const { reading } = move.exchange;
      const what =
        reading.kind === "sync" ? "the Sync" : `the answer about ${reading.session.name}`;
      return `${what} arrives: ${showSaid(world.broughtBy(state, move))}`;
    }
    case "hear":
      return `the stream says ${showSaid(world.broughtBy(state, move))}`;
  }
}

function showChange(input: AuthorityInput): string {
  if (input.kind === "write") return showWrite(input.write);
  if (input.kind === "say-again") {
    return `a replica says again what p${input.partition} lost, the first ${input.remembered} of it`;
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

/** Tells what arrives at the client. */
function showSaid(said: AuthorityOutput | undefined): string {
  switch (said?.kind) {
    case "answer": {
      const { outcome, asOf } = said.reply;
      return asOf === undefined ? outcome : `${outcome}, as of ${showRevisions([asOf])}`;
    }
    case "synced": {
      const { ranges, events, resets, heads } = said.reply;
      return [
        ...resets.map(({ at, reason }) => `reset at ${showRevisions(at)}, ${reason}`),
        `up to ${showRevisions(ranges.map(({ through }) => through))}`,
        ...events.map(showEvent),
        `heads ${showRevisions(heads)}`,
      ].join("; ");
    }
    case "message":
      return showMessage(said.message);
    case "fault":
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
      return [revision.partition, showPlace({ ...revision, generation })] as const;
    });
  return byPartition(shown).join(", ");
}
