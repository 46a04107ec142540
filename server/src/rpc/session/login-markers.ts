import type { RevocationHub } from "../../revocations/log/revocation-hub.js";
import type { RevocationEvent } from "../../session/event.js";
import { formatMarker, type LoginStart, parseMarker } from "../../session/login-marker.js";
import { partitionOf } from "../../session/partition.js";
import { compareRevisions, type Revision } from "../../session/revision.js";
import type { CreateCommand, CreateResult } from "../../store/commands/create-session.js";
import { PULL_MAX } from "../../store/revocation-log.js";
import { StoreUnavailableError } from "../../store/store-error.js";
import type { Store } from "../../store/store.js";
import { RpcError } from "../wire/status.js";

/*
 * Refuses a login that began before a revocation of its subject (S-65).
 *
 * A marker holds the head of every partition's log, because the subject is not known yet. The login
 * is checked against the events after that head, and not against the subject's cutoff, which does
 * not exist for a subject without sessions. Every release writes those events.
 *
 * The store creates the session only if no unchecked event could concern the login, which is the
 * usual case. Otherwise this module reads the events, and refuses the login or tries again.
 *
 * A marker is valid only in its log generation. A failover can lose the revocation of a subject
 * without sessions, and a replay leaves no trace of it.
 */

const MARKER_LIFETIME_MS = 600_000;

/** The longest wait for a partition's head, in ms. The marker then omits that partition. */
const HEADS_WAIT_MS = 1_000;

/** The most reads of the log for one login. They cover the default of `log_events`. */
const READS_MAX = 16;

type Login = Pick<CreateCommand, "sessionId" | "tenantId" | "subject" | "clientId">;

const REFUSALS = {
  expired: ["SESSION_NOT_LIVE", "its marker is more than ten minutes old"],
  revoked: ["SESSION_NOT_LIVE", "the subject's sessions were revoked after it began"],
  changed: ["SESSION_NOT_LIVE", "the subject's sessions were changed after it began"],
  unchecked: ["BEHIND", "the revocation log cannot be read from its marker, as after a failover"],
} as const;

/** Issues login markers, and creates sessions under them. */
export class LoginMarkers {
  readonly #store: Pick<Store, "log" | "now">;
  readonly #hub: Pick<RevocationHub, "pullHeads">;

  constructor(store: Pick<Store, "log" | "now">, hub: Pick<RevocationHub, "pullHeads">) {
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

  /** Runs `create`, or throws if the marker refuses the login. `marker` matches `LOGIN_MARKER`. */
  async admit(
    marker: string,
    login: Login,
    create: (checkedThrough: Revision) => Promise<CreateResult>,
  ): Promise<CreateResult> {
    const start = parseMarker(marker, partitionOf(login.sessionId));
    if (this.#store.now() - start.atMs > MARKER_LIFETIME_MS) throw refusal("expired");
    let checked = start.revision;
    for (let reads = 0; reads < READS_MAX; reads += 1) {
      const result = await create(checked);
      if (result.kind !== "outdated") return result;
      const page = await this.#store.log.pullHistory(checked.partition, checked, PULL_MAX);
      if (page.verdict !== "continue" || page.head.generation !== checked.generation) break;
      for (const event of page.events) {
        if (covers(event, login, start)) throw refusal(causeOf(event, start));
      }
      checked = page.through;
    }
    throw refusal("unchecked");
  }
}

/** True if the event would apply to a session that was created when the login began. */
function covers({ target, tenantId }: RevocationEvent, login: Login, start: LoginStart): boolean {
  switch (target.kind) {
    case "session":
      return false;
    case "subject":
      return tenantId === login.tenantId && target.subject === login.subject;
    case "tenant":
      return (
        tenantId === login.tenantId &&
        ["", login.clientId].includes(target.clientId) &&
        (target.createdBeforeMs ?? Infinity) >= start.atMs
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
