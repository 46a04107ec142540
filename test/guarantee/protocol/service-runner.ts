import type { FailureReason } from "#client/base/errors.js";
import type { Tenants, WatchMessage } from "#client/base/event.js";
import type { ValidationOutcome } from "#client/base/session.js";
import { createSessionClient, type SessionClient } from "#client/session-client.js";
import type { ValidateOptions } from "#client/validation/validate-options.js";
import type { Validation } from "#client/validation/validation.js";

import { ManualClock } from "../../kit/time/manual-clock.js";
import { fakeToken } from "../../unit/client/support/fake-token.js";
import {
  allPartitionsAt,
  authorityError,
  FakeTransport,
} from "../../unit/client/support/fake-transport.js";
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
import { parseRange, parseTime, showTime, Words } from "./notation.js";
import { CallLog, showValidation } from "./service-output.js";

/*
 * The whole client of a page: what a service holds, with its timers and loops.
 * The page plays the authority and moves the clock. Each step tells what the
 * client sent because of it, and what its callers were answered.
 */

type Output = readonly string[];
type Verb = (words: Words, body: readonly string[]) => Output | Promise<Output>;

/** See the head of this file. */
export class ServiceWorld {
  readonly #clock = new ManualClock(STORE_START_MS);
  readonly #transport = new FakeTransport();
  readonly #tokens = new Map<string, string>();
  readonly #cast = new Cast((_, partition) => this.#mint(partition));
  readonly #calls = new CallLog(this.#transport, this.#cast);
  readonly #told: string[] = [];
  readonly #client: SessionClient;
  readonly #isSyncedByHand: boolean;
  readonly #verbs: Readonly<Record<string, Verb>> = {
    session: (words) => [`${this.#cast.nameOf(this.#cast.introduce(words).sessionId)} is known`],
    wait: (words) => this.#wait(words),
    ready: (words) => this.#ready(words),
    validate: (words) => this.#validate(words),
    answer: (words) => this.#answer(words),
    fail: (words) => this.#fail(words),
    "answer-sync": (words, body) => this.#answerSync(words, body),
    "fail-sync": (words) => this.#failSync(words),
    open: (words) => this.#open(words),
    batch: (words, body) => this.#batch(words, body),
    reset: (words) => this.#reset(words),
    goaway: (words) => this.#goaway(words),
    "end-stream": (words) => this.#endStream(words),
    "answer-uses": (words) => this.#answerUses(words),
    "answer-read": (words) => this.#answerRead(words),
    "answer-reports": (words) => this.#answerReports(words),
    follow: (words) => this.#follow(words),
    listen: (words) => this.#listen(words),
  };

  /** The words are those of the page's first directive, `service`. */
  constructor(words: Words) {
    const fraction = Number(words.option("random") ?? "0.5");
    this.#isSyncedByHand = words.option("syncs") === "by-hand";
    const boundMs = words.time("bound");
    const tenantIds = tenantsOf(words, "tenants") ?? ["acme"];
    words.end();
    if (this.#isSyncedByHand) this.#transport.syncAt = undefined;
    this.#client = createSessionClient({
      target: "",
      tenantIds,
      clientName: "page",
      clock: this.#clock,
      transport: this.#transport,
      randomness: {
        fraction: () => fraction,
        requestId: () => "request",
        secret: () => Buffer.alloc(32),
      },
      ...(boundMs === undefined ? {} : { maxStalenessMs: boundMs }),
    });
  }

  /** Does what a directive says and tells what the client did because of it. */
  async run(directive: string, body: readonly string[]): Promise<Output> {
    const words = new Words(directive);
    const verb = isEvent(words.verb) ? undefined : this.#verbs[words.verb];
    if (verb === undefined && !isEvent(words.verb)) throw words.error("there is no such verb");
    const output =
      verb === undefined ? this.#push(parseEvent(words, this.#cast)) : await verb(words, body);
    words.end();
    await this.#clock.advanceAsync(0);
    const lines = [...output, ...this.#calls.takeNew(), ...this.#told.splice(0)];
    return lines.length === 0 ? ["nothing happens"] : lines;
  }

  /** Ends the client. */
  async close(): Promise<void> {
    await this.#client.close();
  }

  #mint(partition: number): string {
    const made = fakeToken(16 * this.#tokens.size + partition);
    this.#tokens.set(made.session_id, made.token);
    return made.session_id;
  }

  async #wait(words: Words): Promise<Output> {
    const ms = parseTime(words.next("a time"));
    await this.#clock.advanceAsync(ms);
    return [`${showTime(ms)} later`];
  }

  #ready(words: Words): Output {
    const name = words.next("the caller");
    this.#client.ready().then(
      () => this.#told.push(`${name}: ready`),
      () => this.#told.push(`${name}: refused`),
    );
    return [];
  }

  #validate(words: Words): Output {
    const caller = words.next("the caller");
    const token = words.has("garbage") ? "garbage" : this.#tokenOf(words);
    const options = optionsOf(words);
    const method = words.has("any-tenant") ? "validateAnyTenant" : "validate";
    this.#client[method](token, options).then(
      (answer) => this.#told.push(`${caller}: ${showValidation(answer)}`),
      () => this.#told.push(`${caller}: threw`),
    );
    return [];
  }

  #tokenOf(words: Words): string {
    const { sessionId } = this.#cast.find(words.next("the session"));
    return this.#tokens.get(sessionId) ?? "";
  }

  #answer(words: Words): Output {
    const name = words.next("the session");
    const question = this.#calls.takeQuestion(this.#cast.find(name).sessionId);
    question.reply.resolve(parseAnswer(words, this.#cast.find(name), this.#cast));
    return [];
  }

  #fail(words: Words): Output {
    const { sessionId } = this.#cast.find(words.next("the session"));
    this.#calls.takeQuestion(sessionId).reply.reject(failureOf(words));
    return [];
  }

  #answerSync(words: Words, body: readonly string[]): Output {
    const events = body.map((line) => parseEvent(new Words(line), this.#cast));
    const deploymentId = words.option("deployment") ?? "d";
    const coverage = tenantsOf(words, "covers");
    const answer = parseSync(words, events);
    this.#calls.takeSync().reply.resolve({ ...answer, deploymentId, coverage });
    return [];
  }

  #failSync(words: Words): Output {
    this.#calls.takeSync().reply.reject(failureOf(words));
    return [];
  }

  #open(words: Words): Output {
    const deploymentId = words.option("deployment") ?? "d";
    const coverage = tenantsOf(words, "covers");
    const position = parsePositions(words.rest());
    return this.#say({ kind: "opened", position, deploymentId, coverage, maxStalenessMs: 3_000 });
  }

  #batch(words: Words, body: readonly string[]): Output {
    const events = body.map((line) => parseEvent(new Words(line), this.#cast));
    return this.#say({ kind: "batch", ranges: words.rest().map(parseRange), events });
  }

  #push(event: ReturnType<typeof parseEvent>): Output {
    return this.#say({ kind: "batch", ranges: [rangeOf(event)], events: [event] });
  }

  #reset(words: Words): Output {
    const reason = words.option("reason");
    return this.#say({ kind: "reset", reset: parseReset(words.rest(), reason) });
  }

  #goaway(words: Words): Output {
    return this.#say({ kind: "goaway", reconnectWithinMs: parseTime(words.next("a time")) });
  }

  /** The stream that was opened last says something, and Syncs are answered where it is then. */
  #say(message: WatchMessage): Output {
    this.#transport.emit(message);
    if (this.#isSyncedByHand) return [];
    const heads = [...(this.#transport.syncAt ?? allPartitionsAt(0))];
    for (const at of placesOf(message)) heads[at.partition] = at;
    this.#transport.syncAt = heads;
    return [];
  }

  #endStream(words: Words): Output {
    this.#transport.lastStream.listener.onEnd(failureOf(words));
    return [];
  }

  /** The outcome of every use that is reported from now on. */
  #answerUses(words: Words): Output {
    this.#transport.touchOutcome = words.next("the outcome") as ValidationOutcome;
    return [];
  }

  /** The failure of every report of refusals from now on; without a reason they are taken. */
  #answerReports(words: Words): Output {
    const [reason] = words.rest();
    const retryAfterMs = words.time("retry-after");
    this.#transport.reportOutcome =
      reason === undefined ? undefined : authorityError(reason as FailureReason, retryAfterMs);
    return [];
  }

  /** The session that whoever reads it by its id is told of from now on. */
  #answerRead(words: Words): Output {
    const read = this.#cast.find(words.next("the session"));
    const state = words.has("revoked") ? "revoked" : "active";
    this.#transport.storedSession = { ...read, state };
    return [];
  }

  #listen(words: Words): Output {
    const name = words.next("the listener");
    this.#client.onEnded(({ session, cause }) => {
      this.#told.push(`${name}: ${this.#cast.nameOf(session.sessionId)} has ended: ${cause}`);
    });
    return [];
  }

  #follow(words: Words): Output {
    const name = words.next("the follower");
    const { signal } = this.#client
      .tenant(words.option("tenant") ?? "acme")
      .follow(this.#tokenOf(words));
    signal.addEventListener("abort", () => {
      // The contract of `Follow`: the reason is the answer that says why.
      this.#told.push(`${name}: ends: ${showValidation(signal.reason as Validation)}`);
    });
    return [];
  }
}

function tenantsOf(words: Words, key: string): Tenants | undefined {
  const given = words.option(key);
  return given === "*" ? given : given?.split(",");
}

function optionsOf(words: Words): ValidateOptions {
  const minAal = words.count("min-aal");
  const ipAddress = words.option("ip");
  const minRevision = words.revision("min");
  const tenantId = words.option("tenant");
  return {
    ...(tenantId === undefined ? {} : { tenantId }),
    touch: !words.has("peek"),
    ...(minRevision === undefined ? {} : { minRevision }),
    ...(ipAddress === undefined ? {} : { binding: { ipAddress } }),
    ...(minAal === undefined ? {} : { requirements: { minAal } }),
    maxStaleOnErrorMs: words.time("stale") ?? 0,
  };
}

function failureOf(words: Words): ReturnType<typeof authorityError> {
  // The closed set of the library; a word that is not in it shows in the output.
  return authorityError(words.next("the reason") as FailureReason, words.time("retry-after"));
}

function placesOf(message: WatchMessage): ReturnType<typeof parsePositions> {
  switch (message.kind) {
    case "opened":
      return message.position;
    case "reset":
      return message.reset.at;
    case "batch":
    case "progress":
      return message.ranges.map(({ through }) => through);
    case "goaway":
      return [];
  }
}
