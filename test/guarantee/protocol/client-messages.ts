import type {
  EventTarget,
  Reset,
  RevocationEvent,
  SyncReply,
  Tenants,
  WatchMessage,
} from "#client/base/event.ts";
import type { Revision, RevisionRange } from "#client/base/revision.ts";
import type {
  RevocationReason,
  RotationTrigger,
  Session,
  ValidationOutcome,
  ValidationReply,
} from "#client/base/session.ts";

import { L_MS, reply, revoked, session, syncReply } from "../../unit/client/support/fixtures.ts";
import { Directive, parseRange, parseRevision, parseTime } from "./notation.ts";

/*
 * Builds the authority's messages from a scenario's directives.
 */

/** The store's time at the start of a scenario. */
export const STORE_START_MS = 1_700_000_000_000;

/** The default session timeouts. */
const IDLE_MS = 30 * 60_000;
const ABSOLUTE_MS = 12 * 3_600_000;

const EVENTS = new Set(["revoke", "rotate", "change", "cutoff"]);

/** Starts the line of an event that belongs to a Sync response's `past`. */
const PAST = "past ";

type IdOf = (name: string, partition: number) => string;

/** A scenario's sessions by name. An undeclared session has the default values. */
export class SessionTable {
  readonly #idOf: IdOf;
  readonly #sessions = new Map<string, Session>();
  readonly #names = new Map<string, string>();

  constructor(idOf: IdOf = paddedId) {
    this.#idOf = idOf;
  }

  /** Declares a session, such as `coat partition=1 subject=bob`. */
  declare(directive: Directive): Session {
    const name = directive.next("the session's name");
    return this.#add(name, directive.count("partition") ?? 0, {
      tenantId: directive.option("tenant") ?? "acme",
      subject: directive.has("anonymous") ? "" : (directive.option("subject") ?? "alice"),
      clientId: directive.option("client") ?? "web",
      createdAtMs: STORE_START_MS + (directive.time("created") ?? 0),
      idleExpiresAtMs: STORE_START_MS + (directive.time("idle") ?? IDLE_MS),
      aal: directive.count("aal") ?? 1,
      amr: directive.names("amr"),
      device: { id: "", name: "", ipAddress: directive.option("ip") ?? "", userAgent: "" },
      bindingPolicy: {
        ipAddress: bindingMode(directive),
        userAgent: "off",
        deviceId: "off",
        ipPrefixV4: 0,
        ipPrefixV6: 0,
      },
    });
  }

  find(name: string): Session {
    const known = this.#sessions.get(name);
    if (known !== undefined) return known;
    const idleExpiresAtMs = STORE_START_MS + IDLE_MS;
    return this.#add(name, 0, { createdAtMs: STORE_START_MS, idleExpiresAtMs });
  }

  nameOf(sessionId: string): string {
    return this.#names.get(sessionId) ?? sessionId;
  }

  #add(name: string, partition: number, fields: Partial<Session>): Session {
    const sessionId = this.#idOf(name, partition);
    const absoluteExpiresAtMs = STORE_START_MS + ABSOLUTE_MS;
    const added = session({ ...fields, absoluteExpiresAtMs, sessionId });
    this.#sessions.set(name, added);
    this.#names.set(sessionId, name);
    return added;
  }
}

function paddedId(name: string, partition: number): string {
  return `0${partition.toString(16)}${name.padEnd(22, "0")}`;
}

function bindingMode(directive: Directive): "off" | "warn" | "enforce" {
  const mode = directive.option("bind-ip") ?? "off";
  if (mode !== "off" && mode !== "warn" && mode !== "enforce")
    throw directive.error("no such mode");
  return mode;
}

/** Parses a directive that delivers a stream message. Returns undefined for any other. */
export function parseMessage(
  directive: Directive,
  body: readonly string[],
  sessions: SessionTable,
): WatchMessage | undefined {
  switch (directive.verb) {
    case "open": {
      const position = parsePositions(directive.rest());
      return { kind: "opened", position, maxStalenessMs: L_MS, ...parseDeployment(directive) };
    }
    case "batch": {
      const events = body.map((line) => parseEvent(new Directive(line), sessions));
      return { kind: "batch", ranges: directive.rest().map(parseRange), events };
    }
    case "progress":
      return { kind: "progress", ranges: directive.rest().map(parseRange) };
    case "reset":
      return { kind: "reset", reset: parseReset(directive.rest(), directive.option("reason")) };
    case "goaway":
      return { kind: "goaway", reconnectWithinMs: parseTime(directive.next("a time")) };
    default: {
      if (!EVENTS.has(directive.verb)) return undefined;
      const event = parseEvent(directive, sessions);
      return { kind: "batch", ranges: [rangeOf(event)], events: [event] };
    }
  }
}

export function parseTenants(directive: Directive, key: string): Tenants | undefined {
  const given = directive.option(key);
  return given === "*" ? given : given?.split(",");
}

function parseDeployment(directive: Directive): Pick<SyncReply, "deploymentId" | "coverage"> {
  const deploymentId = directive.option("deployment") ?? "d";
  return { deploymentId, coverage: parseTenants(directive, "covers") };
}

/** Parses an event: `revoke coat at=1`, `rotate`, `change` or `cutoff`. */
function parseEvent(directive: Directive, sessions: SessionTable): RevocationEvent {
  const at = directive.revision("at");
  if (at === undefined) throw directive.error("at= is missing");
  const isMany = directive.verb === "cutoff" || directive.has("many");
  const target = isMany ? parseScope(directive, sessions) : nameTarget(directive, sessions);
  const event = revoked(at, {
    kind: directive.verb === "revoke" || directive.verb === "cutoff" ? "revoked" : "changed",
    trigger: directive.verb === "rotate" ? parseTrigger(directive) : undefined,
    target,
    cutoff: directive.revision("cutoff"),
    tenantId: target.kind === "all" ? "" : (directive.option("tenant") ?? "acme"),
    // The cast is unchecked, because an invalid value shows up in the output.
    reason: (directive.option("reason") ?? "user-logout") as RevocationReason,
  });
  directive.end();
  return event;
}

function nameTarget(directive: Directive, sessions: SessionTable): EventTarget {
  return { kind: "session", sessionId: sessions.find(directive.next("the session")).sessionId };
}

function parseTrigger(directive: Directive): RotationTrigger {
  return (directive.option("trigger") ?? "periodic") as RotationTrigger;
}

function parseScope(directive: Directive, sessions: SessionTable): EventTarget {
  if (directive.has("all")) return { kind: "all" };
  const subject = directive.option("subject");
  if (subject !== undefined) {
    const except = directive.names("except").map((name) => sessions.find(name).sessionId);
    return { kind: "subject", subject, except };
  }
  const beforeMs = directive.time("before");
  return {
    kind: "tenant",
    clientId: directive.option("client") ?? "",
    createdBeforeMs: beforeMs === undefined ? undefined : STORE_START_MS + beforeMs,
  };
}

function rangeOf({ revision }: RevocationEvent): RevisionRange {
  return {
    fromExclusive: { ...revision, sequence: revision.sequence - 1 },
    through: revision,
  };
}

/** Parses revisions. `all` means every partition at sequence 0 of generation 1. */
function parsePositions(directive: readonly string[]): readonly Revision[] {
  if (directive.length !== 1 || directive[0] !== "all") return directive.map(parseRevision);
  return Array.from({ length: 16 }, (_, partition) => parseRevision(`p${partition}:0`));
}

function parseReset(positions: readonly string[], reason: string | undefined): Reset {
  const known = { "too-old": "too-old", "history-forked": "history-forked" } as const;
  return {
    at: positions.map(parseRevision),
    reason: reason === undefined ? "unspecified" : known[reason as keyof typeof known],
  };
}

/** Parses a Sync response: heads, and optional ranges and resets. */
export function parseSync(
  directive: Directive,
  body: readonly string[],
  sessions: SessionTable,
): SyncReply {
  const [first, ...others] = parsePositions(directive.rest());
  const resetAt = directive.names("reset");
  const pastRanges = directive.names("past").map(parseRange);
  const [pastLines, lines] = [body.filter(isPastEvent), body.filter((line) => !isPastEvent(line))];
  const pastEvents = pastLines.map((line) =>
    parseEvent(new Directive(line.slice(PAST.length)), sessions),
  );
  const answer = syncReply(first ?? parseRevision("0"), {
    heads: first === undefined ? [] : [first, ...others],
    ranges: directive.names("range").map(parseRange),
    events: lines.map((line) => parseEvent(new Directive(line), sessions)),
    past: pastRanges.length === 0 ? undefined : { ranges: pastRanges, events: pastEvents },
    ...parseDeployment(directive),
    resets: resetAt.length === 0 ? [] : [parseReset(resetAt, directive.option("reason"))],
    maxStalenessMs: directive.time("grants") ?? L_MS,
    delegationKeys: directive.names("keys"),
    storeTimeMs: storeTimeOf(directive),
    partitionLagsMs: directive.names("lags").map(parseTime),
  });
  directive.end();
  return answer;
}

function isPastEvent(line: string): boolean {
  return line.startsWith(PAST);
}

/** Parses `store-time=`, which is an offset from the scenario's start. */
export function storeTimeOf(directive: Directive): number | undefined {
  const offsetMs = directive.time("store-time");
  return offsetMs === undefined ? undefined : STORE_START_MS + offsetMs;
}

/** Parses a validation response. The outcome defaults to VALID. */
export function parseValidationReply(
  directive: Directive,
  input: Session,
  sessions: SessionTable,
): ValidationReply {
  const about = directive.option("about");
  const described = about === undefined ? input : sessions.find(about);
  const version = directive.count("version") ?? described.version;
  const hasFamily = !directive.has("no-family");
  const superseded = directive.has("superseded");
  const [outcome = "valid"] = directive.rest();
  const isValid = outcome === "valid";
  const family = directive.revision("family") ?? parseRevision("0");
  const asOf = directive.revision("as-of") ?? { ...parseRevision("0"), ...partitionOf(input) };
  const answer = reply({
    outcome: outcome as ValidationOutcome,
    session: isValid ? { ...described, version } : undefined,
    asOf: inPartition(asOf, input),
    issued: inPartition(directive.revision("issued") ?? parseRevision("0"), input),
    validForMs: directive.time("valid-for") ?? 1_800_000,
    touchDueInMs: directive.time("due-in"),
    authenticationAgeMs: directive.time("authenticated"),
    cacheable: directive.option("cacheable") !== "no",
    maxStalenessMs: directive.time("grants") ?? L_MS,
    tokenFamily: isValid && hasFamily ? inPartition(family, input) : undefined,
    superseded,
    recoverableForMs: directive.time("recoverable-for"),
    ...parseVerification(directive),
  });
  directive.end();
  return answer;
}

/** Parses the members that only a response for a delegation token has. */
function parseVerification(directive: Directive): Partial<ValidationReply> {
  const delegationValidForMs = directive.time("token-valid-for");
  if (delegationValidForMs === undefined) return {};
  return { delegationValidForMs, delegationKey: directive.option("key") ?? "k" };
}

// A scenario gives a session's partition only where it declares the session.
function inPartition(revision: Revision, input: Session): Revision {
  return { ...revision, ...partitionOf(input) };
}

function partitionOf({ sessionId }: Session): { readonly partition: number } {
  return { partition: Number.parseInt(sessionId.slice(0, 2), 16) };
}
