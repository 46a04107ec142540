import { machineNowMs } from "#server/base/clock.js";
import { SessionAuthorityError, type SessionClient } from "@coatcheck/client";

import { pick, shuffled } from "../../../kit/random/seeded-random.js";
import { type HistoryWriter, type Operation, OPERATIONS } from "../history.js";
import type { Issued, Revoked } from "./messages.js";
import { type Outcome, PLANS, type Target } from "./operations.js";
import type { Held, Prober } from "./prober.js";

/** The sessions that a service keeps alive: enough that each of its calls finds one. */
const LIVING_MIN = 12;
const LIVING_MAX = 24;
/** The age at which a session may be ended, in ms: by then the other services have it in memory. */
const GROWN_MS = 400;
/** The subjects of a service. A few sessions share one, so that ending a subject ends several. */
const SUBJECTS = 8;
const DEVICES = ["phone", "laptop"] as const;

/** The part of the sessions that end by themselves, and when, in ms: the policy of that name. */
const BRIEF_PART = 0.25;
const BRIEF_MS = 4_000;
/** The part of the sessions that are nobody's until somebody logs in. */
const ANONYMOUS_PART = 0.2;
/** The calls that only a subject's session is good for. */
const OF_SUBJECTS: ReadonlySet<Operation> = new Set(["revoke-subject", "list"]);

/** The parts of a caller. */
interface CallerOptions {
  readonly name: string;
  readonly client: SessionClient;
  readonly prober: Prober;
  readonly history: HistoryWriter;
  readonly random: () => number;
  readonly onIssued: (issued: Issued) => void;
  readonly onRevoked: (revoked: Revoked) => void;
  readonly onSuccess: (operation: Operation) => void;
}

/** Makes every call of the SDK besides validations, in an order of chance. */
export class Caller {
  readonly #options: CallerOptions;
  readonly #waiting = new Set<Promise<void>>();
  #bag: Operation[] = [];
  #calls = 0;

  constructor(options: CallerOptions) {
    this.#options = options;
  }

  /** Makes one call and waits for its answer, but for one that waits until leases have ended. */
  async callOnce(): Promise<void> {
    const operation = this.#next();
    const { random, prober } = this.#options;
    const grown = prober.living.filter(
      ({ sinceMs, isWarm, ticket }) =>
        isWarm &&
        machineNowMs() - sinceMs > GROWN_MS &&
        (ticket.subject !== "" || !OF_SUBJECTS.has(operation)),
    );
    if (operation === "create" || grown.length === 0) {
      await this.#create();
      return;
    }
    const call = this.#callFor(operation, pick(random, grown));
    if (operation !== "revoke-everywhere") {
      await call;
      return;
    }
    this.#waiting.add(call);
    call.finally(() => this.#waiting.delete(call)).catch(() => undefined);
  }

  /** Resolves once every call has been answered. */
  async finish(): Promise<void> {
    await Promise.all(this.#waiting);
  }

  #next(): Operation {
    const living = this.#options.prober.living.length;
    if (living < LIVING_MIN) return "create";
    this.#bag = this.#bag.length > 0 ? this.#bag : shuffled(this.#options.random, OPERATIONS);
    if (living > LIVING_MAX) this.#bag = this.#bag.filter((operation) => operation !== "create");
    return this.#bag.pop() ?? "create";
  }

  #chooseSubject(): string {
    const { name, random } = this.#options;
    return `${name}-${String(Math.floor(random() * SUBJECTS))}`;
  }

  async #create(): Promise<void> {
    const { client, random } = this.#options;
    const isAnonymous = random() < ANONYMOUS_PART;
    const isBrief = !isAnonymous && random() < BRIEF_PART;
    const subject = isAnonymous ? "" : this.#chooseSubject();
    const deviceId = pick(random, DEVICES);
    await this.#record("create", { subject }, async (requestId) => {
      const { session, token, revision } = await client.create({
        ...(isAnonymous ? { anonymous: true } : { subject }),
        requestId,
        device: { id: deviceId },
        policy: isBrief ? "brief" : "default",
      });
      const { sessionId } = session;
      const lifeMs = isBrief ? BRIEF_MS : null;
      const ticket = { id: requestId, sessionId, subject, deviceId, issued: revision, lifeMs };
      return this.#issue({ ticket, token: token.reveal() });
    });
  }

  async #callFor(operation: Exclude<Operation, "create">, held: Held): Promise<void> {
    const { ticket, token } = held;
    if (operation === "follow") {
      await this.#record(operation, { ticket }, (call) => {
        this.#follow(call, token);
        return Promise.resolve({ outcome: "done" });
      });
      return;
    }
    const { client, random, onRevoked } = this.#options;
    const { about, send } = PLANS[operation](held, {
      client,
      random,
      chooseSubject: () => this.#chooseSubject(),
      issue: (issued) => this.#issue(issued),
    });
    const result = await this.#record(operation, about, send);
    // Whoever is told the place of a revocation can ask for an answer that knows of it.
    if (about.ticket !== undefined && result?.achieved !== undefined && result.revision) {
      onRevoked({ ticket: ticket.id, revision: result.revision, revokedMs: machineNowMs() });
    }
  }

  #follow(call: string, token: string): void {
    const { client, history } = this.#options;
    const { signal } = client.follow(token);
    signal.addEventListener("abort", () => {
      const { kind, outcome = kind } = signal.reason as { kind: string; outcome?: string };
      history.write({ kind: "unfollowed", call, atMs: machineNowMs(), answer: outcome });
    });
  }

  #issue(issued: Issued): Outcome {
    this.#options.onIssued(issued);
    return { outcome: "done", ticket: issued.ticket };
  }

  /** Records a call before it is sent and once it is answered. Returns nothing where it failed. */
  async #record(
    operation: Operation,
    target: Target,
    send: (call: string) => Promise<Outcome>,
  ): Promise<Outcome | undefined> {
    const { name, history, onSuccess } = this.#options;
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
