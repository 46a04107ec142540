/*
 * Runs the `service` scenarios.
 *
 * Each step prints the client's requests and its callers' results. Calls have a deadline of 1 s,
 * and activity is reported every 5 s.
 *
 * - `service [syncs=by-hand] [random=] [bound=] [tenants=]`: Starts the client, whose random number
 *   is always `random`, 0.5 by default. `tenants` is a list or `*`, and defaults to `acme`. Without
 *   `syncs=by-hand`, the runner responds to each Sync request immediately, with the stream's last
 *   revision as the head.
 * - `ready C`, `validate C NAME [peek] [min=] [min-aal=] [ip=] [stale=]`, `validate C garbage`,
 *   `follow F NAME`: Start a caller. `validate` and `follow` also take `tenant=`, and `validate`
 *   takes `any-tenant`. Outputs omit the tenant `acme`.
 * - `listen L`: Registers an end listener.
 * - `answer NAME … [recoverable-for=] [due-in=]`, `fail NAME REASON [retry-after=]`: Complete the
 *   session's oldest pending validation request, with a response or an error. The arguments and
 *   defaults are those of a `client` scenario's `validate`.
 * - `answer-sync HEAD… [deployment=]`, `fail-sync REASON [retry-after=]`: Complete the oldest
 *   pending Sync request. The `deployment_id` defaults to `d`. `past=` is as in `client` scenarios.
 * - The message and event directives of `client` scenarios, `goaway T`, `end-stream REASON
 *   [retry-after=]`: Act on the most recently opened stream. `open` and `answer-sync` include a
 *   `coverage` field only if they have `covers=`.
 * - `answer-reports [REASON] [retry-after=]`: Makes later `ReportRefusals` calls fail with
 *   `REASON`, or succeed if `REASON` is omitted.
 * - `answer-uses OUTCOME [due-in=]`, `answer-read NAME [revoked]`: Set the response to later
 *   `TouchSessions` and `GetSession` calls respectively. `due-in=` is `touch_due_in`, which is
 *   unset by default.
 * - `answer-keys KEY… [withheld]`: Later Sync responses list these delegation keys, report the
 *   store's time, and deliver the keys for signed sessions if the client has others. With
 *   `withheld`, they deliver none.
 * - `sign S NAME [token=] [key=] [for=] [version=] [authenticated=]`: Signs a session of partition 0
 *   now, at revision 0. By default it names the delegation token `d`, has the key `k`, and is
 *   encrypted for this client.
 * - `validate C NAME delegated= [signed=] [hint=] [max-auth-age=]`: Presents the named delegation
 *   token, and a signed session. An unknown name in `signed=` is presented as it is.
 * - `signed-counts`: Prints how many signed sessions the client has used and ignored.
 * - `delegate C NAME [stale=] [audience=]`: Asks for a header token and its signed session, as an
 *   adapter does. The audience defaults to `orders`.
 * - `answer-exchange [revoked] [alone] [omission=] [streamed] [as-of=] [version=] [valid-for=]`,
 *   `fail-exchange REASON`: Complete the oldest pending exchange. The nth response has the token
 *   `dn`, which lasts an hour and is due for renewal after 30 minutes, and the signed session `sn`
 *   unless it is `alone`. A `streamed` exchange was no DelegateSession call of its own.
 * - `answer NAME … [tokens] [bytes=]`: With `tokens`, the response has such a token for each
 *   audience of the request. `bytes=` is the size of the session's attributes.
 */

import type { FailureReason } from "#client/base/errors.ts";
import type { WatchMessage } from "#client/base/event.ts";
import type { Revision } from "#client/base/revision.ts";
import type { ValidationOutcome } from "#client/base/session.ts";
import type { SessionClient } from "#client/session-client.ts";
import { ADAPTER_REQUEST, type AdapterRequest } from "#client/validation/delegator.ts";
import type { ValidateOptions } from "#client/validation/validate-options.ts";
import type { Validation } from "#client/validation/validation.ts";

import { createClientOn } from "../../kit/clients/on-transport.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { fakeToken } from "../../unit/client/support/fake-token.ts";
import { allPartitionsAt, authorityError } from "../../unit/client/support/fake-transport.ts";
import {
  parseMessage,
  parseSync,
  parseTenants,
  parseValidationReply,
  SessionTable,
  STORE_START_MS,
} from "./client-messages.ts";
import { type Directive, parseRevision, parseTime, showTime } from "./notation.ts";
import { CallLog, showValidation } from "./service-output.ts";
import { delegationTokenOf, SigningTransport } from "./signing-transport.ts";

/*
 * Runs a `service` scenario on the whole client, with its timers and loops. The scenario acts as
 * the authority and advances the clock. Each step prints the requests that the client sent and the
 * results that its callers received.
 */

type Output = readonly string[];
type Handler = (directive: Directive, body: readonly string[]) => Output | Promise<Output>;

export class ServiceRunner {
  readonly #clock = new ManualClock(STORE_START_MS);
  readonly #transport = new SigningTransport(this.#clock);
  readonly #tokens = new Map<string, string>();
  readonly #sessions = new SessionTable((_, partition) => this.#mint(partition));
  readonly #calls = new CallLog(this.#transport, this.#sessions);
  readonly #results: string[] = [];
  readonly #client: SessionClient;
  readonly #hasManualSyncs: boolean;
  readonly #handlers: Readonly<Record<string, Handler>> = {
    session: (directive) => [
      `${this.#sessions.nameOf(this.#sessions.declare(directive).sessionId)} is known`,
    ],
    wait: (directive) => this.#wait(directive),
    ready: (directive) => this.#ready(directive),
    validate: (directive) => this.#validate(directive),
    answer: (directive) => this.#answer(directive),
    fail: (directive) => this.#fail(directive),
    "answer-sync": (directive, body) => this.#answerSync(directive, body),
    "fail-sync": (directive) => this.#failSync(directive),
    "end-stream": (directive) => this.#endStream(directive),
    "answer-uses": (directive) => this.#answerUses(directive),
    "answer-read": (directive) => this.#answerRead(directive),
    "answer-reports": (directive) => this.#answerReports(directive),
    follow: (directive) => this.#follow(directive),
    listen: (directive) => this.#listen(directive),
    "answer-keys": (directive) => {
      this.#transport.setKeys(directive);
      return [];
    },
    sign: (directive) => this.#sign(directive),
    "signed-counts": () => this.#signedCounts(),
    delegate: (directive) => this.#delegate(directive),
    "answer-exchange": (directive) => {
      this.#transport.answerExchange(directive);
      return [];
    },
    "fail-exchange": (directive) => {
      this.#transport.failExchange(directive, failureOf(directive));
      return [];
    },
  };

  /** `directive` is the scenario's first, `service`. */
  constructor(directive: Directive) {
    const fraction = Number(directive.option("random") ?? "0.5");
    this.#hasManualSyncs = directive.option("syncs") === "by-hand";
    const boundMs = directive.time("bound");
    const tenantIds = parseTenants(directive, "tenants") ?? ["acme"];
    directive.end();
    if (this.#hasManualSyncs) this.#transport.syncAt = undefined;
    this.#client = createClientOn(this.#transport, {
      tenantIds,
      clientName: "scenario",
      clock: this.#clock,
      randomness: {
        fraction: () => fraction,
        requestId: () => "request",
        secret: () => Buffer.alloc(32),
      },
      ...(boundMs === undefined ? {} : { maxStalenessMs: boundMs }),
    });
  }

  /** Runs a directive and returns what the client did as a result. */
  async run(directive: Directive, body: readonly string[]): Promise<Output> {
    const message = parseMessage(directive, body, this.#sessions);
    const handler = this.#handlers[directive.verb];
    const output =
      message === undefined ? await handler?.(directive, body) : this.#deliver(message);
    if (output === undefined) throw directive.error("there is no such verb");
    directive.end();
    await this.#clock.advanceAsync(0);
    const lines = [
      ...output,
      ...this.#calls.takeNew(),
      ...this.#transport.takeNew(),
      ...this.#results.splice(0),
    ];
    return lines.length === 0 ? ["nothing happens"] : lines;
  }

  async close(): Promise<void> {
    await this.#client.close();
  }

  #mint(partition: number): string {
    const minted = fakeToken(16 * this.#tokens.size + partition);
    this.#tokens.set(minted.session_id, minted.token);
    return minted.session_id;
  }

  async #wait(directive: Directive): Promise<Output> {
    const ms = parseTime(directive.next("a time"));
    await this.#clock.advanceAsync(ms);
    return [`${showTime(ms)} later`];
  }

  #ready(directive: Directive): Output {
    const name = directive.next("the caller");
    this.#client.ready().then(
      () => this.#results.push(`${name}: ready`),
      () => this.#results.push(`${name}: refused`),
    );
    return [];
  }

  #validate(directive: Directive): Output {
    const caller = directive.next("the caller");
    const delegated = directive.option("delegated");
    const token = directive.has("garbage") ? "garbage" : this.#tokenOf(directive, delegated);
    const signed = directive.option("signed");
    const options = {
      ...optionsOf(directive),
      ...(delegated === undefined ? {} : { acceptDelegation: true }),
      ...(signed === undefined ? {} : { signedSession: this.#transport.signedSession(signed) }),
    };
    const method = directive.has("any-tenant") ? "validateAnyTenant" : "validate";
    this.#client[method](token, options).then(
      (answer) => this.#results.push(`${caller}: ${showValidation(answer)}`),
      () => this.#results.push(`${caller}: threw`),
    );
    return [];
  }

  /** Returns the session's own token, or the delegation token with this name. */
  #tokenOf(directive: Directive, delegated?: string): string {
    const { sessionId } = this.#sessions.find(directive.next("the session"));
    if (delegated !== undefined) return delegationTokenOf(sessionId, delegated);
    return this.#tokens.get(sessionId) ?? "";
  }

  #sign(directive: Directive): Output {
    const name = directive.next("a name");
    this.#transport.sign(name, this.#sessions.find(directive.next("the session")), directive);
    return [];
  }

  #signedCounts(): Output {
    const { signedSessionsUsed, signedSessionsIgnored } = this.#client.status().counters;
    return [
      `used: ${signedSessionsUsed}`,
      ...Object.entries(signedSessionsIgnored).map(([cause, count]) => `${cause}: ${count}`),
    ];
  }

  #delegate(directive: Directive): Output {
    const caller = directive.next("the caller");
    const staleMaxMs = directive.time("stale") ?? 0;
    const request: AdapterRequest = {
      isHeader: true,
      staleMaxMs,
      isStale: false,
      admitted: undefined,
    };
    const options = {
      audience: [directive.option("audience") ?? "orders"],
      [ADAPTER_REQUEST]: request,
    };
    this.#client.delegate(this.#tokenOf(directive), options).then(
      (result) => {
        const signed =
          request.signedSession === undefined ? "alone" : `with ${request.signedSession.reveal()}`;
        const shown =
          result.kind === "delegated"
            ? `sends ${result.token.reveal()} ${signed}`
            : showValidation(result);
        this.#results.push(`${caller}: ${shown}`);
      },
      () => this.#results.push(`${caller}: threw`),
    );
    return [];
  }

  #answer(directive: Directive): Output {
    const session = this.#sessions.find(directive.next("the session"));
    const { call, reply } = this.#calls.takeValidation(session.sessionId);
    const audiences = directive.has("tokens") ? call.headerAudiences : undefined;
    const bytes = directive.count("bytes");
    const attributes =
      bytes === undefined ? session.attributes : new Map([["", "x".repeat(bytes)]]);
    const response = parseValidationReply(directive, { ...session, attributes }, this.#sessions);
    const { asOf = parseRevision("0"), validForMs, session: { version } = session } = response;
    const delegations = audiences?.map(() => this.#transport.issue({ asOf, version, validForMs }));
    reply.resolve({ ...response, ...(delegations && { delegations }) });
    return [];
  }

  #fail(directive: Directive): Output {
    const { sessionId } = this.#sessions.find(directive.next("the session"));
    this.#calls.takeValidation(sessionId).reply.reject(failureOf(directive));
    return [];
  }

  #answerSync(directive: Directive, body: readonly string[]): Output {
    this.#calls.takeSync().reply.resolve(parseSync(directive, body, this.#sessions));
    return [];
  }

  #failSync(directive: Directive): Output {
    this.#calls.takeSync().reply.reject(failureOf(directive));
    return [];
  }

  /** Emits a message on the latest stream, and moves the heads of automatic Sync responses. */
  #deliver(message: WatchMessage): Output {
    this.#transport.emit(message);
    if (this.#hasManualSyncs) return [];
    const heads = [...(this.#transport.syncAt ?? allPartitionsAt(0))];
    for (const at of positionsOf(message)) heads[at.partition] = at;
    this.#transport.syncAt = heads;
    return [];
  }

  #endStream(directive: Directive): Output {
    this.#transport.lastStream.listener.onEnd(failureOf(directive));
    return [];
  }

  /** Sets the outcome of later touches. */
  #answerUses(directive: Directive): Output {
    this.#transport.touchOutcome = directive.next("the outcome") as ValidationOutcome;
    this.#transport.touchDueInMs = directive.time("due-in");
    return [];
  }

  /** Makes later refusal reports fail, or succeed if there is no reason. */
  #answerReports(directive: Directive): Output {
    const [reason] = directive.rest();
    const retryAfterMs = directive.time("retry-after");
    this.#transport.reportOutcome =
      reason === undefined ? undefined : authorityError(reason as FailureReason, retryAfterMs);
    return [];
  }

  /** Sets the result of later `GetSession` calls. */
  #answerRead(directive: Directive): Output {
    const read = this.#sessions.find(directive.next("the session"));
    const state = directive.has("revoked") ? "revoked" : "active";
    this.#transport.storedSession = { ...read, state };
    return [];
  }

  #listen(directive: Directive): Output {
    const name = directive.next("the listener");
    this.#client.onEnded(({ session, cause }) => {
      this.#results.push(
        `${name}: ${this.#sessions.nameOf(session.sessionId)} has ended: ${cause}`,
      );
    });
    return [];
  }

  #follow(directive: Directive): Output {
    const name = directive.next("the follower");
    const { signal } = this.#client
      .tenant(directive.option("tenant") ?? "acme")
      .follow(this.#tokenOf(directive));
    signal.addEventListener("abort", () => {
      // `Follow` guarantees that the abort reason is a `Validation`.
      this.#results.push(`${name}: ends: ${showValidation(signal.reason as Validation)}`);
    });
    return [];
  }
}

function optionsOf(directive: Directive): ValidateOptions {
  const minAal = directive.count("min-aal");
  const maxAuthAgeMs = directive.time("max-auth-age");
  const versionHint = directive.count("hint");
  const ipAddress = directive.option("ip");
  const minRevision = directive.revision("min");
  const tenantId = directive.option("tenant");
  const requirements = {
    ...(minAal === undefined ? {} : { minAal }),
    ...(maxAuthAgeMs === undefined ? {} : { maxAuthAgeMs }),
  };
  return {
    ...(tenantId === undefined ? {} : { tenantId }),
    touch: !directive.has("peek"),
    ...(minRevision === undefined ? {} : { minRevision }),
    binding: ipAddress !== undefined && { ipAddress },
    ...(Object.keys(requirements).length === 0 ? {} : { requirements }),
    ...(versionHint === undefined ? {} : { versionHint }),
    maxStaleOnErrorMs: directive.time("stale") ?? 0,
  };
}

function failureOf(directive: Directive): ReturnType<typeof authorityError> {
  // The cast is unchecked, because an invalid value shows up in the output.
  return authorityError(
    directive.next("the reason") as FailureReason,
    directive.time("retry-after"),
  );
}

function positionsOf(message: WatchMessage): readonly Revision[] {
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
