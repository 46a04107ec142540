import type { EventTarget, Reset, RevocationEvent, SyncReply } from "#client/base/event.js";
import type { Revision, RevisionRange } from "#client/base/revision.js";
import type {
  RevocationReason,
  RotationTrigger,
  Session,
  ValidationOutcome,
  ValidationReply,
} from "#client/base/session.js";

import { L_MS, reply, revoked, session, syncReply } from "../../unit/client/support/fixtures.js";
import { parseRange, parseRevision, type Words } from "./notation.js";

/*
 * Reads what the authority says in a page, and makes the messages of it that the
 * client is handed. A session has a name in a page; its id is made of it.
 */

/** The instant of the store's clock at which a page begins, in ms. */
export const STORE_START_MS = 1_700_000_000_000;

/** The deadlines of a session, from the start of its page, in ms: the defaults of a deployment. */
const IDLE_MS = 30 * 60_000;
const ABSOLUTE_MS = 12 * 3_600_000;

const EVENTS = new Set(["revoke", "rotate", "change", "cutoff"]);

/** Makes the id of a session out of its name. */
type IdOf = (name: string, partition: number) => string;

/** The sessions of a page by name. One that was not introduced has the defaults. */
export class Cast {
  readonly #idOf: IdOf;
  readonly #sessions = new Map<string, Session>();
  readonly #names = new Map<string, string>();

  constructor(idOf: IdOf = paddedId) {
    this.#idOf = idOf;
  }

  /** Introduces a session: `coat partition=1 subject=bob`. */
  introduce(words: Words): Session {
    const name = words.next("the session's name");
    return this.#add(name, words.count("partition") ?? 0, {
      tenantId: words.option("tenant") ?? "acme",
      subject: words.has("anonymous") ? "" : (words.option("subject") ?? "alice"),
      clientId: words.option("client") ?? "web",
      createdAtMs: STORE_START_MS + (words.time("created") ?? 0),
      idleExpiresAtMs: STORE_START_MS + (words.time("idle") ?? IDLE_MS),
      aal: words.count("aal") ?? 1,
      amr: words.names("amr"),
      device: { id: "", name: "", ipAddress: words.option("ip") ?? "", userAgent: "" },
      bindingPolicy: { ipAddress: bindingMode(words), userAgent: "off", deviceId: "off" },
    });
  }

  /** Finds the session of a name. */
  find(name: string): Session {
    const known = this.#sessions.get(name);
    if (known !== undefined) return known;
    const idleExpiresAtMs = STORE_START_MS + IDLE_MS;
    return this.#add(name, 0, { createdAtMs: STORE_START_MS, idleExpiresAtMs });
  }

  /** Finds the name of a session id. */
  nameOf(sessionId: string): string {
    return this.#names.get(sessionId) ?? sessionId;
  }

  #add(name: string, partition: number, facts: Partial<Session>): Session {
    const sessionId = this.#idOf(name, partition);
    const absoluteExpiresAtMs = STORE_START_MS + ABSOLUTE_MS;
    const added = session({ ...facts, absoluteExpiresAtMs, sessionId });
    this.#sessions.set(name, added);
    this.#names.set(sessionId, name);
    return added;
  }
}

function paddedId(name: string, partition: number): string {
  return `0${partition.toString(16)}${name.padEnd(22, "0")}`;
}

function bindingMode(words: Words): "off" | "warn" | "enforce" {
  const mode = words.option("bind-ip") ?? "off";
  if (mode !== "off" && mode !== "warn" && mode !== "enforce") throw words.error("no such mode");
  return mode;
}

/** True if a verb is an event. */
export function isEvent(verb: string): boolean {
  return EVENTS.has(verb);
}

/** Reads an event: `revoke coat at=1`, `rotate`, `change` or `cutoff`. */
export function parseEvent(words: Words, cast: Cast): RevocationEvent {
  const at = words.revision("at");
  if (at === undefined) throw words.error("at= is missing");
  const isMany = words.verb === "cutoff" || words.has("many");
  const target = isMany ? parseScope(words, cast) : nameTarget(words, cast);
  const event = revoked(at, {
    kind: words.verb === "revoke" || words.verb === "cutoff" ? "revoked" : "changed",
    trigger: words.verb === "rotate" ? parseTrigger(words) : undefined,
    target,
    cutoff: words.revision("cutoff"),
    tenantId: target.kind === "all" ? "" : (words.option("tenant") ?? "acme"),
    // The closed sets of the contract; a word that is not in them shows in the output.
    reason: (words.option("reason") ?? "user-logout") as RevocationReason,
  });
  words.end();
  return event;
}

function nameTarget(words: Words, cast: Cast): EventTarget {
  return { kind: "session", sessionId: cast.find(words.next("the session")).sessionId };
}

function parseTrigger(words: Words): RotationTrigger {
  return (words.option("trigger") ?? "periodic") as RotationTrigger;
}

function parseScope(words: Words, cast: Cast): EventTarget {
  if (words.has("all")) return { kind: "all" };
  const subject = words.option("subject");
  if (subject !== undefined) {
    const except = words.names("except").map((name) => cast.find(name).sessionId);
    return { kind: "subject", subject, except };
  }
  const beforeMs = words.time("before");
  return {
    kind: "tenant",
    clientId: words.option("client") ?? "",
    createdBeforeMs: beforeMs === undefined ? undefined : STORE_START_MS + beforeMs,
  };
}

/** Makes the range that holds one event and nothing else. */
export function rangeOf({ revision }: RevocationEvent): RevisionRange {
  return {
    fromExclusive: { ...revision, sequence: revision.sequence - 1 },
    through: revision,
  };
}

/** Reads revisions; `all` is every partition at sequence 0 of generation 1. */
export function parsePositions(words: readonly string[]): readonly Revision[] {
  if (words.length !== 1 || words[0] !== "all") return words.map(parseRevision);
  return Array.from({ length: 16 }, (_, partition) => parseRevision(`p${partition}:0`));
}

/** Reads a Reset: the places where partitions go on, and the reason. */
export function parseReset(positions: readonly string[], reason: string | undefined): Reset {
  const known = { "too-old": "too-old", "history-forked": "history-forked" } as const;
  return {
    at: positions.map(parseRevision),
    reason: reason === undefined ? "unspecified" : known[reason as keyof typeof known],
  };
}

/** Reads the answer to a Sync: heads, and perhaps ranges and resets. The events are its body. */
export function parseSync(words: Words, events: readonly RevocationEvent[]): SyncReply {
  const [first, ...others] = parsePositions(words.rest());
  const resetAt = words.names("reset");
  const answer = syncReply(first ?? parseRevision("0"), {
    heads: first === undefined ? [] : [first, ...others],
    ranges: words.names("range").map(parseRange),
    events,
    resets: resetAt.length === 0 ? [] : [parseReset(resetAt, words.option("reason"))],
    maxStalenessMs: words.time("grants") ?? L_MS,
  });
  words.end();
  return answer;
}

/** Reads the answer to a validation: VALID unless a word says otherwise. */
export function parseAnswer(words: Words, asked: Session, cast: Cast): ValidationReply {
  const about = words.option("about");
  const hasFamily = !words.has("no-family");
  const superseded = words.has("superseded");
  const [outcome = "valid"] = words.rest();
  const isValid = outcome === "valid";
  const family = words.revision("family") ?? parseRevision("0");
  const asOf = words.revision("as-of") ?? { ...parseRevision("0"), ...partitionOf(asked) };
  const answer = reply({
    outcome: outcome as ValidationOutcome,
    session: isValid ? (about === undefined ? asked : cast.find(about)) : undefined,
    asOf: inPartition(asOf, asked),
    issued: inPartition(words.revision("issued") ?? parseRevision("0"), asked),
    validForMs: words.time("valid-for") ?? 1_800_000,
    authenticationAgeMs: words.time("authenticated"),
    cacheable: words.option("cacheable") !== "no",
    maxStalenessMs: words.time("grants") ?? L_MS,
    tokenFamily: isValid && hasFamily ? inPartition(family, asked) : undefined,
    superseded,
    recoverableForMs: words.time("recoverable-for"),
  });
  words.end();
  return answer;
}

// A page names the partition once, where it introduces the session.
function inPartition(revision: Revision, asked: Session): Revision {
  return { ...revision, ...partitionOf(asked) };
}

function partitionOf({ sessionId }: Session): { readonly partition: number } {
  return { partition: Number.parseInt(sessionId.slice(0, 2), 16) };
}
