import type { LoginStart as WireLoginStart } from "@coatcheck/proto";

import { RpcError } from "../../calls/status.ts";
import type { RevocationHub } from "../../revocations/log/revocation-hub.ts";
import { ceilMillis, fromWireRevision } from "../../session/codec/convert.ts";
import type { RevocationEvent } from "../../session/event.ts";
import { formatMarker, type LoginStart, parseMarker } from "../../session/login-marker.ts";
import { keyDigest, partitionOf } from "../../session/partition.ts";
import { compareRevisions, type Revision } from "../../session/revision.ts";
import type { CreateCommand, CreateResult } from "../../store/commands/create-session.ts";
import { StoreUnavailableError } from "../../store/store-error.ts";
import type { Store } from "../../store/store.ts";
import { OwnEvents } from "./own-events.ts";

/*
 * Refuses a login that began before a revocation of its subject (S-65).
 *
 * A marker holds the head of every partition's log, because the subject is not known yet. The login
 * is checked against the events after that head, and not against the subject's cutoff, which does
 * not exist for a subject without sessions. Every release writes those events.
 *
 * This module checks the events that the instance has already read. The store checks the few that
 * follow them, atomically with the creation. If one of those could concern the login, the instance
 * catches up with the log, and refuses the login or tries again.
 *
 * A successor without a marker is checked in the same way, from its predecessor's end (P-144). Any
 * other login may send the position that its client had when the login began (P-170).
 *
 * A marker is valid only in its log generation. A failover can lose the revocation of a subject
 * without sessions, and a replay leaves no trace of it.
 */

const MARKER_LIFETIME_MS = 600_000;

/** The longest wait for a partition's head, in ms. The marker then omits that partition. */
const HEADS_WAIT_MS = 1_000;

/** The most attempts to create one login's session. */
const ATTEMPTS_MAX = 16;

/** The session that a login continues. Only an event that would have ended it refuses the login. */
export interface Continued {
  readonly sessionId: string;
  readonly createdAtMs: number;
  readonly deviceId: string;
  readonly replacedAt: Revision | undefined;
  /** The revisions of the caller's own revocations since then. */
  readonly own: readonly Revision[];
}

type Login = Pick<CreateCommand, "sessionId" | "tenantId" | "subject" | "clientId"> & {
  /** Matches `LOGIN_MARKER`, or is empty. */
  readonly marker: string;
  readonly start: WireLoginStart | undefined;
  readonly continued: Continued | undefined;
};

const REFUSALS = {
  expired: ["SESSION_NOT_LIVE", "its marker is more than ten minutes old"],
  revoked: ["SESSION_NOT_LIVE", "the subject's sessions were revoked after it began"],
  changed: ["SESSION_NOT_LIVE", "the subject's sessions were changed after it began"],
  unchecked: ["BEHIND", "the revocation log cannot be read from its marker, as after a failover"],
} as const;

/** Issues login markers, and creates sessions under them. */
export class LoginMarkers {
  readonly #store: Pick<Store, "now">;
  readonly #hub: Pick<RevocationHub, "pullHeads" | "tails">;

  constructor(store: Pick<Store, "now">, hub: Pick<RevocationHub, "pullHeads" | "tails">) {
    this.#store = store;
    this.#hub = hub;
  }

  /** Returns a marker that is after every revocation that finished before this call. */
  async issue(): Promise<string> {
    const atMs = Math.floor(this.#store.now());
    const heads = await this.#hub.pullHeads(HEADS_WAIT_MS);
    if (heads.size === 0) throw new StoreUnavailableError("Cannot read the revocation log", "no");
    return formatMarker(atMs, heads);
  }

  /** Runs `create`, or throws if an event since the login's start refuses it. */
  async admit(
    login: Login,
    create: (checkedThrough?: Revision) => Promise<CreateResult>,
  ): Promise<CreateResult> {
    const start = startOf(login, this.#store.now());
    if (start === undefined) return await create();
    const tail = this.#hub.tails[start.revision.partition];
    const named = login.start?.ownCalls.map(fromWireRevision) ?? [];
    const own = new OwnEvents([...named, ...(login.continued?.own ?? [])], start.revision);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const known = await tail?.groupEvents?.after(start.revision);
      const covering = known?.events.filter((each) => covers(each, login, start)) ?? [];
      const event = own.firstOther(covering);
      // Even a refused login goes to the store, which recognizes a retry of one that succeeded.
      const checked = event && { ...event.revision, sequence: event.revision.sequence - 1 };
      const result = await create(checked ?? known?.through ?? start.revision);
      if (result.kind !== "outdated") return result;
      if (event !== undefined && !own.hasAfter(known?.through))
        throw refusal(causeOf(event, start));
      if (known === undefined && attempt > 0) break;
      if ((await tail?.puller.freshHead())?.generation !== start.revision.generation) break;
    }
    throw refusal("unchecked");
  }
}

function startOf(login: Login, nowMs: number): LoginStart | undefined {
  const { marker, continued, start } = login;
  const partition = partitionOf(login.sessionId);
  if (marker !== "") {
    const marked = parseMarker(marker, partition);
    if (nowMs - marked.atMs > MARKER_LIFETIME_MS) throw refusal("expired");
    return marked;
  }
  if (continued?.replacedAt) return { atMs: nowMs, revision: continued.replacedAt };
  if (start === undefined) return undefined;
  const known = start.position.find((revision) => revision.partition === partition);
  return {
    atMs: nowMs - (start.age ? ceilMillis(start.age) : 0),
    // No log has generation 0.
    revision: known ? fromWireRevision(known) : { partition, generation: 0, sequence: 0 },
  };
}

/** True if the event leaves the session that the login continues alive. */
function exempts(event: RevocationEvent, { continued, subject, marker }: Login): boolean {
  if (continued === undefined) return false;
  const { kind, target, deviceDigest } = event;
  if (deviceDigest !== undefined) return deviceDigest !== keyDigest(subject, continued.deviceId);
  // The predecessor passes UpdateSubjectSessions on (P-143).
  if (kind === "changed") return event.isSubjectWide === true || marker === "";
  return target.kind === "subject" && target.except.includes(continued.sessionId);
}

/** True if the event would apply to the continued session, or one created when the login began. */
function covers(event: RevocationEvent, login: Login, start: LoginStart): boolean {
  const { target, tenantId } = event;
  if (exempts(event, login)) return false;
  switch (target.kind) {
    case "session":
      return false;
    case "subject":
      return tenantId === login.tenantId && target.subject === login.subject;
    case "tenant":
      return (
        tenantId === login.tenantId &&
        ["", login.clientId].includes(target.clientId) &&
        (target.createdBeforeMs ?? Infinity) >=
          (login.continued ? login.continued.createdAtMs + 1 : start.atMs)
      );
    case "all":
      return true;
  }
}

/**
 * A replayed event does not show whether the revocation came before the login. A replay is also the
 * only source of `changed` events for more than one subject.
 */
function causeOf(
  { kind, target, cutoff }: RevocationEvent,
  start: LoginStart,
): keyof typeof REFUSALS {
  if (kind === "changed") return target.kind === "subject" ? "changed" : "unchecked";
  return cutoff && compareRevisions(cutoff, start.revision) <= 0 ? "unchecked" : "revoked";
}

function refusal(cause: keyof typeof REFUSALS): RpcError {
  const [reason, explanation] = REFUSALS[cause];
  return new RpcError(
    reason,
    `The login was refused because ${explanation}; take a new marker and check the credentials again`,
    { metadata: { login_marker: cause } },
  );
}
