import type { WatchMessage } from "#client/base/event.ts";
import { ageMs, type Instant } from "#client/base/instant.ts";
import type { PendingSync } from "#client/cache/log-follower.ts";
import type { OwnMutation } from "#client/cache/mutation-applier.ts";
import { ValidationCache } from "#client/cache/validation-cache.ts";
import type { PendingValidation } from "#client/cache/verdict.ts";
import { checkConditions, type ResolvedConditions } from "#client/validation/conditions.ts";

import {
  parseMessage,
  parseSync,
  parseValidationReply,
  SessionTable,
  STORE_START_MS,
  storeTimeOf,
} from "./client-messages.ts";
import { showChanges, showHit, showRejection, showState, showVerdict } from "./client-output.ts";
import { Directive, parseTime, showPosition, showRevision, showTime } from "./notation.ts";
import { parseOwnMutations } from "./own-mutations.ts";

/*
 * Runs a `client` scenario on the real cache, with simulated clocks and no network.
 */

type Handler = (directive: Directive, body: readonly string[]) => readonly string[];

/** A size limit that no scenario reaches. */
const UNLIMITED = 1_000;
/** The largest possible L, which is the default for a client without its own bound. */
const BOUND_MAX_MS = 60_000;
const HEADER_LIFETIME_MS = 3_600_000;

export class ClientRunner {
  readonly #sessions = new SessionTable();
  readonly #cache: ValidationCache;
  readonly #validations = new Map<
    string,
    { readonly request: PendingValidation; readonly sessionName: string }
  >();
  readonly #syncs = new Map<string, PendingSync>();
  #monotonicMs = 0;
  #wallMs = 0;
  readonly #handlers: Readonly<Record<string, Handler>> = {
    session: (directive) => this.#declare(directive),
    wait: (directive) => this.#wait(directive),
    stall: (directive, body) => this.#stall(directive, body),
    suspend: (directive) => this.#stepWall(directive),
    "step-wall": (directive) => this.#stepWall(directive),
    sync: (directive, body) => this.#sync(directive, body),
    "ask-sync": (directive) => this.#askSync(directive),
    "answer-sync": (directive, body) => this.#answerSync(directive, body),
    validate: (directive) => this.#validate(directive),
    ask: (directive) => this.#ask(directive),
    answer: (directive) => this.#answer(directive),
    signed: (directive) => this.#signed(directive),
    "look-back?": () => this.#lookBack(),
    "join?": (directive) => this.#join(directive),
    "hit?": (directive) => this.#hit(directive),
    "stale?": (directive) => this.#stale(directive),
    own: (directive) => this.#own(directive),
    "start-over": () => this.#startOver(),
    state: () => showState(this.#cache, this.#sessions, this.#now()),
  };

  /** `directive` is the scenario's first, `client`, which sets the cache's limits. */
  constructor(directive: Directive) {
    this.#cache = new ValidationCache({
      entriesMax: directive.count("entries") ?? UNLIMITED,
      tombstonesMax: directive.count("tombstones") ?? UNLIMITED,
      changedSessionsMax: directive.count("marks") ?? UNLIMITED,
      cutoffsMax: directive.count("cutoffs") ?? UNLIMITED,
      ownMutationsMax: directive.count("own-mutations") ?? UNLIMITED,
      maxStalenessMs: directive.time("bound") ?? BOUND_MAX_MS,
    });
    directive.end();
  }

  /** Runs a directive and returns its output. */
  run(directive: Directive, body: readonly string[]): readonly string[] {
    const message = parseMessage(directive, body, this.#sessions);
    const handler = this.#handlers[directive.verb];
    const output = message === undefined ? handler?.(directive, body) : this.#deliver(message);
    if (output === undefined) throw directive.error("there is no such verb");
    directive.end();
    return output;
  }

  #now(): Instant {
    return { monotonicMs: this.#monotonicMs, wallMs: STORE_START_MS + this.#wallMs };
  }

  #declare(directive: Directive): readonly string[] {
    const { sessionId } = this.#sessions.declare(directive);
    return [
      `${this.#sessions.nameOf(sessionId)} is in p${Number.parseInt(sessionId.slice(0, 2), 16)}`,
    ];
  }

  #wait(directive: Directive): readonly string[] {
    const ms = parseTime(directive.next("a time"));
    this.#monotonicMs += ms;
    this.#wallMs += ms;
    return this.#showClocks();
  }

  /** Advances time, and then delivers the body's messages in order. */
  #stall(directive: Directive, body: readonly string[]): readonly string[] {
    return [...this.#wait(directive), ...body.flatMap((line) => this.run(new Directive(line), []))];
  }

  #stepWall(directive: Directive): readonly string[] {
    this.#wallMs += parseTime(directive.next("a time"));
    return this.#showClocks();
  }

  #showClocks(): readonly string[] {
    return this.#wallMs === this.#monotonicMs
      ? [`at ${showTime(this.#monotonicMs)}`]
      : [`at ${showTime(this.#monotonicMs)}, by the wall clock ${showTime(this.#wallMs)}`];
  }

  #deliver(message: WatchMessage): readonly string[] {
    return showChanges(this.#cache.applyMessage(message, this.#now()), this.#sessions);
  }

  #sync(directive: Directive, body: readonly string[]): readonly string[] {
    return this.#receiveSync(this.#cache.beginSync(this.#now()), directive, body);
  }

  #askSync(directive: Directive): readonly string[] {
    const request = this.#cache.beginSync(this.#now());
    this.#syncs.set(directive.next("a name"), request);
    const after = request.position.map(showRevision);
    return [after.length === 0 ? "asks without a position" : `asks after ${after.join(", ")}`];
  }

  #lookBack(): readonly string[] {
    const floors = this.#cache.beginSync(this.#now()).lookBack?.map(showRevision);
    if (floors === undefined) return ["no"];
    return [floors.length === 0 ? "from the heads" : `from ${floors.join(", ")}`];
  }

  #answerSync(directive: Directive, body: readonly string[]): readonly string[] {
    const name = directive.next("the Sync's name");
    const request = this.#syncs.get(name);
    if (request === undefined) throw directive.error(`no Sync is called ${name}`);
    return this.#receiveSync(request, directive, body);
  }

  #receiveSync(
    request: PendingSync,
    directive: Directive,
    body: readonly string[],
  ): readonly string[] {
    const answer = parseSync(directive, body, this.#sessions);
    const {
      changes,
      renewedLeaseCount: renewed,
      hasMoreEvents: hasMore,
      hasMorePast,
    } = this.#cache.applySync(request, answer, this.#now());
    const changeCount = changes.events.length + changes.resets.length;
    return [
      ...(changeCount === 0 ? [] : showChanges(changes, this.#sessions)),
      `renews ${renewed === 0 ? "nothing" : renewed}${hasMore ? "; there is more" : ""}`,
      ...(hasMorePast ? ["looks further back"] : []),
    ];
  }

  #validate(directive: Directive): readonly string[] {
    const sessionName = directive.next("the session");
    const token = directive.option("token") ?? "t";
    const request = this.#cache.beginValidation(
      this.#sessions.find(sessionName).sessionId,
      this.#now(),
    );
    return this.#receive(request, directive, { sessionName, token });
  }

  #ask(directive: Directive): readonly string[] {
    const name = directive.next("a name");
    const sessionName = directive.next("the session");
    const request = this.#cache.beginValidation(
      this.#sessions.find(sessionName).sessionId,
      this.#now(),
    );
    this.#validations.set(name, { request, sessionName });
    const { appliedRevisionAtSend: at } = request;
    return [at === undefined ? "asks without a position" : `asks at ${showPosition(at)}`];
  }

  #answer(directive: Directive): readonly string[] {
    const { request, sessionName } = this.#validationOf(directive);
    return this.#receive(request, directive, {
      sessionName,
      token: directive.option("token") ?? "t",
    });
  }

  #receive(
    request: PendingValidation,
    directive: Directive,
    { sessionName, token }: { readonly sessionName: string; readonly token: string },
  ): readonly string[] {
    const digest = digestOf(sessionName, token);
    const reply = parseValidationReply(directive, this.#sessions.find(sessionName), this.#sessions);
    const verdict = this.#cache.checkResponse(request, reply, this.#now());
    const refusal = this.#cache.cacheResponse(request, { digest, reply }, this.#now());
    return [showVerdict(verdict, refusal)];
  }

  #signed(directive: Directive): readonly string[] {
    const token = this.#tokenOf(directive, "d");
    const storeTimeMs = storeTimeOf(directive);
    if (storeTimeMs === undefined) throw directive.error("store-time= is missing");
    const session = this.#sessions.find(this.#sessions.nameOf(token.sessionId));
    const reply = {
      ...{ delegationValidForMs: HEADER_LIFETIME_MS, delegationKey: "k" },
      ...parseValidationReply(directive, session, this.#sessions),
      maxStalenessMs: 0,
    };
    const now = this.#now();
    const result = this.#cache.cacheSigned(token, { reply, storeTimeMs }, now);
    return [
      typeof result === "string"
        ? `ignored: ${result}`
        : `kept, at most ${showTime(ageMs(result.sentAt, now))} old`,
    ];
  }

  #join(directive: Directive): readonly string[] {
    return [this.#cache.canShareResponse(this.#validationOf(directive).request) ? "yes" : "no"];
  }

  #validationOf(directive: Directive): {
    readonly request: PendingValidation;
    readonly sessionName: string;
  } {
    const name = directive.next("the request's name");
    const known = this.#validations.get(name);
    if (known === undefined) throw directive.error(`no request is called ${name}`);
    return known;
  }

  #hit(directive: Directive): readonly string[] {
    const input = this.#tokenOf(directive);
    const minRevision = directive.revision("min");
    const conditions = conditionsOf(directive);
    const now = this.#now();
    const hit = this.#cache.lookup({ ...input, minRevision }, now);
    switch (hit.kind) {
      case "denied":
        return [showRejection(hit.outcome, hit.ended)];
      case "miss":
        return ["asks the authority"];
      case "hit": {
        const { snapshot, sentAt } = hit.entry;
        const checks = { allowsAnonymous: true, conditions };
        return [showHit(hit.ageMs, checkConditions(snapshot, checks, ageMs(sentAt, now)))];
      }
    }
  }

  #stale(directive: Directive): readonly string[] {
    const staleMaxMs = directive.time("within") ?? 0;
    const minRevision = directive.revision("min");
    const input = { ...this.#tokenOf(directive), staleMaxMs, minRevision };
    const stale = this.#cache.lookupStale(input, this.#now());
    return [stale === undefined ? "unavailable" : `stale, ${showTime(stale.ageMs)} old`];
  }

  #tokenOf(
    directive: Directive,
    defaultToken = "t",
  ): { readonly sessionId: string; readonly digest: string } {
    const name = directive.next("the session");
    const token = directive.option("token") ?? defaultToken;
    const { sessionId } = this.#sessions.find(name);
    return { sessionId, digest: digestOf(name, token) };
  }

  #own(directive: Directive): readonly string[] {
    const mutations: readonly OwnMutation[] = parseOwnMutations(directive, this.#sessions);
    if (mutations.length === 0) return ["no effect"];
    const carried = this.#validations.get(directive.option("carried") ?? "");
    const validatedBy = carried?.request.sendSequence;
    return mutations
      .map((mutation) => (mutation.kind === "changed" ? { ...mutation, validatedBy } : mutation))
      .flatMap((mutation) =>
        showChanges(this.#cache.applyOwnMutation(mutation, this.#now()), this.#sessions),
      );
  }

  #startOver(): readonly string[] {
    this.#cache.clear();
    return showState(this.#cache, this.#sessions, this.#now());
  }
}

/** The stand-in for the digest of a session's named token. */
function digestOf(session: string, token: string): string {
  return `${session}/${token}`;
}

function conditionsOf(directive: Directive): ResolvedConditions {
  const ipAddress = directive.option("ip");
  return {
    audienceClientIds: directive.names("audience"),
    binding: ipAddress === undefined ? undefined : { ipAddress, userAgent: "", deviceId: "" },
    minAal: directive.count("min-aal") ?? 0,
    maxAuthAgeMs: directive.time("max-auth-age"),
    requiredAmr: directive.names("amr"),
  };
}
