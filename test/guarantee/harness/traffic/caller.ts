import { machineNowMs } from "#server/base/clock.ts";
import { SessionAuthorityError, type SessionClient } from "@coatcheck/client";

import { pick, shuffled } from "../../../kit/random/seeded-random.ts";
import { type HistoryWriter, type Operation, OPERATIONS } from "../history.ts";
import type { IssuedToken, RevokedToken } from "./messages.ts";
import {
  delegated,
  delegateAsGateway,
  type Outcome,
  PLANS,
  snapshotOf,
  type Target,
  TERMS,
} from "./operations.ts";
import type { ProbedToken, Prober } from "./prober.ts";

/** Enough live sessions that every call has a target. */
const LIVE_TOKENS_MIN = 12;
const LIVE_TOKENS_MAX = 24;
/** A session is not ended before this age, so that the other services have cached it. */
const MIN_AGE_MS = 400;
/** Subjects per service: few enough that a subject revocation ends several sessions. */
const SUBJECTS = 8;
const DEVICES = ["phone", "laptop"] as const;

/** The fraction of sessions with the policy `brief`, and that policy's absolute timeout. */
const BRIEF_FRACTION = 0.25;
const BRIEF_MS = 4_000;
const ANONYMOUS_FRACTION = 0.2;
/** The calls that do not apply to an anonymous session. */
const SUBJECT_OPERATIONS: ReadonlySet<Operation> = new Set(["revoke-subject", "list"]);
/** The lifetime of an exempt token that is not a header token. */
const EXEMPT_MS = 600_000;

interface CallerContext {
  readonly name: string;
  readonly client: SessionClient;
  /**
   * The client that gets header tokens. It validates a token only to delegate it, so most of those
   * validations are cache misses with a recently used audience.
   */
  readonly gateway: SessionClient;
  readonly prober: Prober;
  readonly history: HistoryWriter;
  readonly random: () => number;
  readonly onIssued: (issued: IssuedToken) => void;
  readonly onRevoked: (revoked: RevokedToken) => void;
  readonly onSuccess: (operation: Operation) => void;
}

/** Makes every SDK call except validations, in random order. */
export class Caller {
  readonly #context: CallerContext;
  readonly #waiting = new Set<Promise<void>>();
  #queue: Operation[] = [];
  #calls = 0;

  constructor(context: CallerContext) {
    this.#context = context;
  }

  /** Makes one call and awaits it, unless it is an EVERYWHERE revocation, which outwaits leases. */
  async callOnce(): Promise<void> {
    const operation = this.#next();
    const { random, prober } = this.#context;
    const candidates = prober.liveTokens.filter(
      ({ sinceMs, isWarm, ticket }) =>
        isWarm &&
        (ticket.delegatedForMs === undefined || operation === "follow") &&
        machineNowMs() - sinceMs > MIN_AGE_MS &&
        (ticket.subject !== "" || !SUBJECT_OPERATIONS.has(operation)),
    );
    if (operation === "create" || candidates.length === 0) {
      await this.#create();
      return;
    }
    const call = this.#callFor(operation, pick(random, candidates));
    if (operation !== "revoke-everywhere") {
      await call;
      return;
    }
    this.#waiting.add(call);
    call.finally(() => this.#waiting.delete(call)).catch(() => undefined);
  }

  /**
   * Issues long-lived delegation tokens for a new session. No random call can end that session,
   * because it has a subject of its own, and the prober never gets its session token.
   */
  issueExemptTokens(): void {
    const call = this.#issueExemptTokens().finally(() => this.#waiting.delete(call));
    this.#waiting.add(call);
  }

  /** Issues a header token for a new exempt session, and gives it only to `onIssued`. */
  async issueExemptHeader(onIssued: (issued: IssuedToken) => void): Promise<void> {
    const created = await this.#createExempt();
    if (created !== undefined) await this.#delegateAsGateway(created, onIssued);
  }

  async finish(): Promise<void> {
    await Promise.all(this.#waiting);
  }

  #next(): Operation {
    const liveTokens = this.#context.prober.liveTokens.filter(
      ({ ticket }) => ticket.delegatedForMs === undefined,
    ).length;
    if (liveTokens < LIVE_TOKENS_MIN) return "create";
    this.#queue = this.#queue.length > 0 ? this.#queue : shuffled(this.#context.random, OPERATIONS);
    if (liveTokens > LIVE_TOKENS_MAX)
      this.#queue = this.#queue.filter((operation) => operation !== "create");
    return this.#queue.pop() ?? "create";
  }

  #chooseSubject(): string {
    const { name, random } = this.#context;
    return `${name}-${String(Math.floor(random() * SUBJECTS))}`;
  }

  async #create(): Promise<void> {
    const { client, random } = this.#context;
    const isAnonymous = random() < ANONYMOUS_FRACTION;
    const isBrief = !isAnonymous && random() < BRIEF_FRACTION;
    const subject = isAnonymous ? "" : this.#chooseSubject();
    const deviceId = pick(random, DEVICES);
    await this.#record("create", { subject }, async (requestId) => {
      const { session, token, revision } = await client.create({
        ...(isAnonymous ? { anonymous: true } : { subject, attributes: { creation: requestId } }),
        requestId,
        device: { id: deviceId },
        policy: isBrief ? "brief" : "default",
      });
      const { sessionId } = session;
      const lifeMs = isBrief ? BRIEF_MS : null;
      const ticket = { id: requestId, sessionId, subject, deviceId, issued: revision, lifeMs };
      return { ...this.#issue({ ticket, token: token.reveal() }), sessions: [snapshotOf(session)] };
    });
  }

  /** Creates a session that no random call can end. Returns undefined if that fails. */
  async #createExempt(): Promise<IssuedToken | undefined> {
    const { name, client } = this.#context;
    const [subject, deviceId] = [`${name}-exempt`, DEVICES[0]];
    let token = "";
    const created = await this.#record("create", { subject }, async (id) => {
      const result = await client.create({ subject, requestId: id, device: { id: deviceId } });
      token = result.token.reveal();
      const { session, revision: issued } = result;
      const ticket = { id, sessionId: session.sessionId, subject, deviceId, issued, lifeMs: null };
      return { outcome: "done", ticket };
    });
    return created?.ticket && { ticket: created.ticket, token };
  }

  async #issueExemptTokens(): Promise<void> {
    const created = await this.#createExempt();
    if (created === undefined) return;
    const { ticket, token } = created;
    await this.#record("delegate", { ticket }, async (id) => {
      const result = await this.#context.client.delegate(token, {
        ...TERMS,
        lifetimeMs: EXEMPT_MS,
      });
      if (result.kind === "invalid") return { outcome: "declined" };
      const exempt = { ...ticket, id, delegatedForMs: EXEMPT_MS };
      return this.#issue(delegated(exempt, result.token.reveal()));
    });
    await this.#delegateAsGateway(created);
  }

  async #delegateAsGateway(
    { ticket, token }: IssuedToken,
    onIssued = this.#context.onIssued,
  ): Promise<void> {
    const { gateway } = this.#context;
    await this.#record("delegate", { ticket }, async (id) => {
      const issued = await delegateAsGateway(gateway, { ticket: { ...ticket, id }, token });
      if (issued === undefined) return { outcome: "declined" };
      onIssued(issued);
      return { outcome: "done", ticket: issued.ticket };
    });
  }

  async #callFor(operation: Exclude<Operation, "create">, probed: ProbedToken): Promise<void> {
    const { ticket, token } = probed;
    if (operation === "follow") {
      await this.#record(operation, { ticket }, (call) => {
        this.#follow(call, token);
        return Promise.resolve({ outcome: "done" });
      });
      return;
    }
    const { client, gateway, random, onRevoked } = this.#context;
    const { about, send, isDelegatedNext } = PLANS[operation](probed, {
      client,
      gateway,
      random,
      chooseSubject: () => this.#chooseSubject(),
      issue: (issued) => this.#issue(issued),
    });
    const result = await this.#record(operation, about, send);
    if (isDelegatedNext === true) await this.#delegateAsGateway(probed);
    // The other services then validate with this revision as `minRevision`.
    if (about.ticket !== undefined && result?.achieved !== undefined && result.revision) {
      const { sessionId } = ticket;
      onRevoked({ sessionId, revision: result.revision, revokedMs: machineNowMs() });
    }
  }

  #follow(call: string, token: string): void {
    const { client, history } = this.#context;
    const { signal } = client.follow(token);
    signal.addEventListener("abort", () => {
      const { kind, outcome = kind } = signal.reason as { kind: string; outcome?: string };
      history.write({ kind: "unfollowed", call, atMs: machineNowMs(), answer: outcome });
    });
  }

  #issue(issued: IssuedToken): Outcome {
    this.#context.onIssued(issued);
    return { outcome: "done", ticket: issued.ticket };
  }

  /** Records a call before it is sent and after it returns. Returns undefined if it failed. */
  async #record(
    operation: Operation,
    target: Target,
    send: (call: string) => Promise<Outcome>,
  ): Promise<Outcome | undefined> {
    const { name, history, onSuccess } = this.#context;
    this.#calls += 1;
    const call = `${name}-${String(process.pid)}-${String(this.#calls)}`;
    history.write({ kind: "sent", call, operation, atMs: machineNowMs(), ...target });
    try {
      const outcome = await send(call);
      history.write({ kind: "returned", call, atMs: machineNowMs(), ...outcome });
      if (outcome.outcome === "done") onSuccess(operation);
      return outcome;
    } catch (error) {
      if (!(error instanceof SessionAuthorityError)) throw error;
      const outcome = error.applied === "no" ? "not-applied" : "unknown";
      const { reason } = error;
      history.write({ kind: "returned", call, atMs: machineNowMs(), outcome, reason });
      return undefined;
    }
  }
}
