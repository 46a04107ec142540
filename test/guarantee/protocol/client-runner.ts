import type { RevocationEvent, WatchMessage } from "#client/base/event.js";
import { ageMs, type Instant } from "#client/base/instant.js";
import type { PendingSync } from "#client/cache/log-follower.js";
import type { OwnMutation } from "#client/cache/mutation-applier.js";
import { ValidationCache } from "#client/cache/validation-cache.js";
import type { PendingValidation } from "#client/cache/verdict.js";
import { checkConditions, type ResolvedConditions } from "#client/validation/conditions.js";

import {
  Cast,
  isEvent,
  parseAnswer,
  parseEvent,
  parsePositions,
  parseReset,
  parseSync,
  rangeOf,
  STORE_START_MS,
} from "./client-messages.js";
import { showChanges, showNo, showState, showVerdict, showYes } from "./client-output.js";
import { parseRange, parseTime, showPlace, showRevision, showTime, Words } from "./notation.js";
import { parseOwnMutations } from "./own-mutations.js";

/*
 * Plays the client of a page: the shipped reducer, on clocks that the page moves.
 * It has no network, and no rules of its own.
 */

type Verb = (words: Words, body: readonly string[]) => readonly string[];

/** The memory of a client that has room for everything. */
const ROOM = 1_000;
/** No deployment's L is longer, so a client without a bound of its own has this one, in ms. */
const BOUND_MAX_MS = 60_000;

/** See the head of this file. */
export class ClientWorld {
  readonly #cast = new Cast();
  readonly #cache: ValidationCache;
  readonly #questions = new Map<
    string,
    { readonly question: PendingValidation; readonly about: string }
  >();
  readonly #syncs = new Map<string, PendingSync>();
  #monotonicMs = 0;
  #wallMs = 0;
  readonly #verbs: Readonly<Record<string, Verb>> = {
    session: (words) => this.#introduce(words),
    wait: (words) => this.#wait(words),
    stall: (words, body) => this.#stall(words, body),
    suspend: (words) => this.#stepWall(words),
    "step-wall": (words) => this.#stepWall(words),
    open: (words) => this.#open(words),
    batch: (words, body) => this.#batch(words, body),
    progress: (words) => this.#progress(words),
    reset: (words) => this.#reset(words),
    sync: (words, body) => this.#sync(words, body),
    "ask-sync": (words) => this.#askSync(words),
    "answer-sync": (words, body) => this.#answerSync(words, body),
    validate: (words) => this.#validate(words),
    ask: (words) => this.#ask(words),
    answer: (words) => this.#answer(words),
    "join?": (words) => this.#join(words),
    "hit?": (words) => this.#hit(words),
    "stale?": (words) => this.#stale(words),
    own: (words) => this.#own(words),
    "start-over": () => this.#startOver(),
    state: () => showState(this.#cache, this.#cast, this.#now()),
  };

  /** The words are those of the page's first directive, `client`: bounds of its memory. */
  constructor(words: Words) {
    this.#cache = new ValidationCache({
      entriesMax: words.count("entries") ?? ROOM,
      tombstonesMax: words.count("tombstones") ?? ROOM,
      marksMax: words.count("marks") ?? ROOM,
      cutoffsMax: words.count("cutoffs") ?? ROOM,
      ownMutationsMax: words.count("own-mutations") ?? ROOM,
      maxStalenessMs: words.time("bound") ?? BOUND_MAX_MS,
    });
    words.end();
  }

  /** Does what a directive says and tells what came of it. */
  run(directive: string, body: readonly string[]): readonly string[] {
    const words = new Words(directive);
    if (isEvent(words.verb)) return this.#push(parseEvent(words, this.#cast));
    const verb = this.#verbs[words.verb];
    if (verb === undefined) throw words.error("there is no such verb");
    const output = verb(words, body);
    words.end();
    return output;
  }

  #now(): Instant {
    return { monotonicMs: this.#monotonicMs, wallMs: STORE_START_MS + this.#wallMs };
  }

  #introduce(words: Words): readonly string[] {
    const { sessionId } = this.#cast.introduce(words);
    return [`${this.#cast.nameOf(sessionId)} is in p${Number.parseInt(sessionId.slice(0, 2), 16)}`];
  }

  #wait(words: Words): readonly string[] {
    const ms = parseTime(words.next("a time"));
    this.#monotonicMs += ms;
    this.#wallMs += ms;
    return this.#showClocks();
  }

  /** Lets time pass; the messages of the body arrive after it, in order. */
  #stall(words: Words, body: readonly string[]): readonly string[] {
    return [...this.#wait(words), ...body.flatMap((line) => this.run(line, []))];
  }

  #stepWall(words: Words): readonly string[] {
    this.#wallMs += parseTime(words.next("a time"));
    return this.#showClocks();
  }

  #showClocks(): readonly string[] {
    return this.#wallMs === this.#monotonicMs
      ? [`at ${showTime(this.#monotonicMs)}`]
      : [`at ${showTime(this.#monotonicMs)}, by the wall clock ${showTime(this.#wallMs)}`];
  }

  #open(words: Words): readonly string[] {
    const position = parsePositions(words.rest());
    return this.#say({ kind: "opened", position, deploymentId: "d", maxStalenessMs: 3_000 });
  }

  #batch(words: Words, body: readonly string[]): readonly string[] {
    const events = body.map((line) => parseEvent(new Words(line), this.#cast));
    return this.#say({ kind: "batch", ranges: words.rest().map(parseRange), events });
  }

  #push(event: RevocationEvent): readonly string[] {
    return this.#say({ kind: "batch", ranges: [rangeOf(event)], events: [event] });
  }

  #progress(words: Words): readonly string[] {
    return this.#say({ kind: "progress", ranges: words.rest().map(parseRange) });
  }

  #reset(words: Words): readonly string[] {
    const reason = words.option("reason");
    return this.#say({ kind: "reset", reset: parseReset(words.rest(), reason) });
  }

  #say(message: WatchMessage): readonly string[] {
    return showChanges(this.#cache.applyMessage(message, this.#now()), this.#cast);
  }

  #sync(words: Words, body: readonly string[]): readonly string[] {
    return this.#receiveSync(this.#cache.beginSync(this.#now()), words, body);
  }

  #askSync(words: Words): readonly string[] {
    const question = this.#cache.beginSync(this.#now());
    this.#syncs.set(words.next("a name"), question);
    const after = question.position.map(showRevision);
    return [after.length === 0 ? "asks without a position" : `asks after ${after.join(", ")}`];
  }

  #answerSync(words: Words, body: readonly string[]): readonly string[] {
    const name = words.next("the Sync's name");
    const question = this.#syncs.get(name);
    if (question === undefined) throw words.error(`no Sync is called ${name}`);
    return this.#receiveSync(question, words, body);
  }

  #receiveSync(question: PendingSync, words: Words, body: readonly string[]): readonly string[] {
    const events = body.map((line) => parseEvent(new Words(line), this.#cast));
    const answer = parseSync(words, events);
    const { changes, renewed, hasMore } = this.#cache.applySync(question, answer, this.#now());
    const told = changes.events.length + changes.resets.length;
    return [
      ...(told === 0 ? [] : showChanges(changes, this.#cast)),
      `renews ${renewed === 0 ? "nothing" : renewed}${hasMore ? "; there is more" : ""}`,
    ];
  }

  #validate(words: Words): readonly string[] {
    const about = words.next("the session");
    const token = words.option("token") ?? "t";
    const question = this.#cache.beginValidation(this.#cast.find(about).sessionId, this.#now());
    return this.#receive(question, words, { about, token });
  }

  #ask(words: Words): readonly string[] {
    const name = words.next("a name");
    const about = words.next("the session");
    const question = this.#cache.beginValidation(this.#cast.find(about).sessionId, this.#now());
    this.#questions.set(name, { question, about });
    const { appliedAtSend: at } = question;
    return [at === undefined ? "asks without a position" : `asks at ${showPlace(at)}`];
  }

  #answer(words: Words): readonly string[] {
    const { question, about } = this.#questionOf(words);
    return this.#receive(question, words, { about, token: words.option("token") ?? "t" });
  }

  #receive(
    question: PendingValidation,
    words: Words,
    { about, token }: { readonly about: string; readonly token: string },
  ): readonly string[] {
    const digest = digestOf(about, token);
    const reply = parseAnswer(words, this.#cast.find(about), this.#cast);
    const verdict = this.#cache.checkResponse(question, reply, this.#now());
    const refusal = this.#cache.fill(question, { digest, reply }, this.#now());
    return [showVerdict(verdict, refusal)];
  }

  #join(words: Words): readonly string[] {
    return [this.#cache.isJoinable(this.#questionOf(words).question) ? "yes" : "no"];
  }

  #questionOf(words: Words): { readonly question: PendingValidation; readonly about: string } {
    const name = words.next("the question's name");
    const known = this.#questions.get(name);
    if (known === undefined) throw words.error(`no question is called ${name}`);
    return known;
  }

  #hit(words: Words): readonly string[] {
    const asked = this.#tokenOf(words);
    const minRevision = words.revision("min");
    const conditions = conditionsOf(words);
    const now = this.#now();
    const hit = this.#cache.lookup({ ...asked, minRevision }, now);
    switch (hit.kind) {
      case "denied":
        return [showNo(hit.outcome, hit.ended)];
      case "miss":
        return ["asks the authority"];
      case "hit": {
        const { snapshot: facts, sentAt } = hit.entry;
        return [showYes(hit.ageMs, checkConditions(facts, conditions, ageMs(sentAt, now)))];
      }
    }
  }

  #stale(words: Words): readonly string[] {
    const staleMaxMs = words.time("within") ?? 0;
    const minRevision = words.revision("min");
    const asked = { ...this.#tokenOf(words), staleMaxMs, minRevision };
    const stale = this.#cache.lookupStale(asked, this.#now());
    return [stale === undefined ? "unavailable" : `stale, ${showTime(stale.ageMs)} old`];
  }

  #tokenOf(words: Words): { readonly sessionId: string; readonly digest: string } {
    const name = words.next("the session");
    const token = words.option("token") ?? "t";
    const { sessionId } = this.#cast.find(name);
    return { sessionId, digest: digestOf(name, token) };
  }

  #own(words: Words): readonly string[] {
    const mutations: readonly OwnMutation[] = parseOwnMutations(words, this.#cast);
    if (mutations.length === 0) return ["no effect"];
    return mutations.flatMap((mutation) =>
      showChanges(this.#cache.applyOwnMutation(mutation), this.#cast),
    );
  }

  #startOver(): readonly string[] {
    this.#cache.clear();
    return showState(this.#cache, this.#cast, this.#now());
  }
}

/** A session has one token, `t`, unless the page says more. A digest stands for it. */
function digestOf(session: string, token: string): string {
  return `${session}/${token}`;
}

function conditionsOf(words: Words): ResolvedConditions {
  const ipAddress = words.option("ip");
  return {
    audienceClientIds: words.names("audience"),
    binding: ipAddress === undefined ? undefined : { ipAddress, userAgent: "", deviceId: "" },
    minAal: words.count("min-aal") ?? 0,
    maxAuthAgeMs: words.time("max-auth-age"),
    requiredAmr: words.names("amr"),
  };
}
