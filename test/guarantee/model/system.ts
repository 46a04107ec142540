import { type Move, movesOf } from "./actions.js";
import { Budget } from "./budget.js";
import type { AuthorityInput, AuthorityOutput, AuthorityView } from "./components/authority.js";
import type { ClientInput, ClientOutput, ClientView } from "./components/client.js";
import { createParts, type Parts } from "./components/create-parts.js";
import type { PartStep } from "./components/state-graph.js";
import { type Configuration, L_MS } from "./configurations.js";
import { stepsUntilEverywhere } from "./everywhere-wait.js";
import {
  type Answer,
  type Exchange,
  Exchanges,
  Numbering,
  type Reading,
  type Validate,
} from "./exchanges.js";
import { featuresOf } from "./features.js";
import { NEVER, type Truth, Truths } from "./ground-truth.js";
import { type Bounds, brokenByReviving, brokenPromise } from "./invariants.js";

type Message = Extract<AuthorityOutput, { kind: "message" }>;
type Said = readonly AuthorityOutput[];

/** One state of the world. */
export interface WorldState {
  readonly client: number;
  readonly authority: number;
  /** The authority as one replica goes on to know it, which stays with a replaced primary. */
  readonly stranded: number | undefined;
  readonly truth: Truth;
  readonly exchanges: readonly Exchange[];
  /** The requests whose validation stream broke, and that have not been written again. */
  readonly queued: readonly Validate[];
  /** The messages of the stream on their way, in order, by number. */
  readonly messages: readonly number[];
  /** The budget of what may still happen. */
  readonly left: number;
  /** The promise that is broken here. */
  readonly fault?: string | undefined;
}

/** A state as promises and features look at it. */
export interface Look {
  readonly client: ClientView;
  readonly authority: AuthorityView;
  readonly truth: Truth;
}

/**
 * A small world: the shipped client, the shipped authority, and a network between them that loses,
 * delays and reorders.
 *
 * A question only reads. So it is not followed to the authority: it may get whatever the authority
 * would have answered at any moment while it was on its way.
 */
export class World {
  readonly #configuration: Configuration;
  readonly #budget: Budget;
  readonly #bounds: Bounds;
  readonly #parts: Parts;
  readonly #truths: Truths;
  readonly #exchanges = new Exchanges();
  readonly #inputs = new Numbering<AuthorityInput>();
  readonly #readings = new Numbering<Reading>();
  readonly #answers = new Numbering<Answer>();
  readonly #messages = new Numbering<Message>();
  /** Plays the step of a part that a move lacked. */
  #play: (() => Promise<unknown>) | undefined;

  private constructor(configuration: Configuration, bounds: Bounds) {
    this.#configuration = configuration;
    this.#budget = new Budget(configuration.scope);
    this.#bounds = bounds;
    // One step more than anything is accepted: beyond that, all ages are the same.
    this.#truths = new Truths(bounds.staleness + 1);
    this.#parts = createParts(configuration);
  }

  /** Makes the world of a configuration. */
  static async create(configuration: Configuration): Promise<World> {
    const { stepMs } = configuration;
    const waitOut = await stepsUntilEverywhere(L_MS, stepMs);
    return new World(configuration, { staleness: L_MS / stepMs, waitOut });
  }

  get stepMs(): number {
    return this.#configuration.stepMs;
  }

  /** The states that the parts were found in. */
  get sizes(): { readonly client: number; readonly authority: number } {
    const { client, authority } = this.#parts;
    return { client: client.size, authority: authority.size };
  }

  /** The state in which everything begins: the client has synced, and keeps what it asked about. */
  async begin(): Promise<WorldState> {
    const { sessions, isCold, isStreaming } = this.#configuration;
    const { whole } = this.#budget;
    let state: WorldState = {
      client: await this.#parts.client.begin(),
      authority: await this.#parts.authority.begin(),
      stranded: undefined,
      truth: this.#truths.of(
        [],
        sessions.map(() => NEVER),
      ),
      exchanges: [],
      queued: [],
      messages: [],
      left: whole,
    };
    const early = sessions.filter(({ isLate }) => !isLate);
    const questions = early.map((session) => ({ kind: "ask", session }) as const);
    const sent: Move[] = isCold ? [] : [{ kind: "ask-sync" }, ...questions];
    for (const move of isStreaming ? [{ kind: "open" } as const, ...sent] : sent) {
      state = await this.#settle(await this.make(state, move));
    }
    return { ...state, left: whole };
  }

  /** Equal keys mean equal states. */
  keyOf(state: WorldState): string {
    const { client, authority, stranded, truth, exchanges, queued, messages, left } = state;
    let key = `${client},${authority},${stranded ?? ""},${truth.id},${left}`;
    for (const { id } of exchanges) key += `:${id}`;
    for (const { slot } of queued) key += `q${slot}`;
    for (const message of messages) key += `;${message}`;
    return key;
  }

  /** Looks at the parts and at the truth. */
  look({ client, authority, truth }: WorldState): Look {
    const parts = this.#parts;
    return { client: parts.client.view(client), authority: parts.authority.view(authority), truth };
  }

  /** The features that a step of a run shows, a bit for each. */
  featuresOf(from: WorldState, move: Move, to: WorldState): number {
    const { waitOut } = this.#bounds;
    return featuresOf({ move, from, before: this.look(from), after: this.look(to), waitOut });
  }

  /** Lists everything that can happen next. */
  moves(state: WorldState): readonly Move[] {
    const authority = this.#parts.authority.view(state.authority);
    return movesOf(state, authority, { configuration: this.#configuration, budget: this.#budget });
  }

  /** Makes a move, and plays the parts where it is the first of its kind. */
  async make(state: WorldState, move: Move): Promise<WorldState> {
    for (;;) {
      const next = this.take(state, move);
      if (next !== undefined) return next;
      try {
        await this.#play?.();
      } catch (error) {
        return { ...state, fault: `R9: ${error instanceof Error ? error.message : "?"}` };
      }
    }
  }

  /** Makes a move from what is known of the parts; undefined where `make` has to play one first. */
  take(state: WorldState, move: Move): WorldState | undefined {
    switch (move.kind) {
      case "pass":
        return this.#pass(this.#spend(state, "steps"));
      case "change":
        return this.#reach(this.#spend(state, move.cost), move.input);
      case "pulled":
        return this.#reach(state, PULLED);
      case "ask": {
        const slot = freeSlot(state, "validate");
        const { session } = move;
        const key = `ask ${session.name} ${slot}`;
        return this.#ask(this.#spend(state, "questions"), key, { kind: "ask", slot, session });
      }
      case "cut":
        return this.#cut(this.#spend(state, "cuts"));
      case "resend": {
        const { slot, session } = move.request;
        const queued = state.queued.filter((other) => other !== move.request);
        const key = `ask ${session.name} ${slot}`;
        return this.#ask({ ...state, queued }, key, { kind: "ask", slot, session });
      }
      case "ask-sync": {
        const slot = freeSlot(state, "sync");
        return this.#ask(this.#spend(state, "syncs"), `sync ${slot}`, { kind: "ask-sync", slot });
      }
      case "open":
        // The stream before it is cut, with what is on its way.
        return this.#ask({ ...this.#spend(state, "streams"), messages: [] }, "open", {
          kind: "open",
        });
      case "answer": {
        const { exchange } = move;
        const answer = exchange.answers[move.answer];
        if (answer === undefined) throw new RangeError("There is no such answer");
        const exchanges = state.exchanges.filter((other) => other !== exchange);
        return this.#tell({ ...state, exchanges }, `a${answer.id}`, answer.value);
      }
      case "hear": {
        const [first = -1, ...messages] = state.messages;
        return this.#tell({ ...state, messages }, `m${first}`, this.#messages.at(first));
      }
    }
  }

  /** The message or the answer that a move brings, for whoever tells of it. */
  broughtBy(state: WorldState, move: Move): AuthorityOutput | undefined {
    if (move.kind === "answer") return move.exchange.answers[move.answer]?.value;
    return move.kind === "hear" ? this.#messages.at(state.messages[0] ?? -1) : undefined;
  }

  /** Brings everything that is on its way. */
  async #settle(state: WorldState): Promise<WorldState> {
    const next = this.moves(state).find(({ kind }) => ["answer", "hear", "pulled"].includes(kind));
    return next === undefined ? state : await this.#settle(await this.make(state, next));
  }

  #spend(state: WorldState, what: Parameters<Budget["spend"]>[1]): WorldState {
    return { ...state, left: this.#budget.spend(state.left, what) };
  }

  #pass(state: WorldState): WorldState | undefined {
    const step = this.#client(state.client, "pass", { kind: "pass" });
    const next = step && {
      ...state,
      client: step.state,
      truth: this.#truths.older(state.truth),
    };
    // The authority's clock counts only where a session may reach its deadline.
    return next && this.#configuration.lifeMs <= L_MS
      ? this.#reach(next, PASS)
      : next && this.#checked(next);
  }

  #cut(state: WorldState): WorldState | undefined {
    const cut = state.exchanges.flatMap(({ reading }) =>
      reading.kind === "validate" ? reading : [],
    );
    const exchanges = state.exchanges.filter(({ reading }) => reading.kind !== "validate");
    const queued = [...state.queued, ...cut].sort((one, other) => one.slot - other.slot);
    return this.#tell({ ...state, exchanges, queued }, "cut", { kind: "cut" });
  }

  /** The client sends something. */
  #ask(state: WorldState, key: string, input: ClientInput): WorldState | undefined {
    const step = this.#client(state.client, key, input);
    const { sent } = step?.output ?? {};
    if (step === undefined || sent === undefined) return undefined;
    const next = { ...state, client: step.state };
    if (sent.kind === "watch") return this.#reach(next, sent);
    const exchange = this.#exchanges.with(this.#readings.of(sent), []);
    const asked = { ...next, exchanges: [...next.exchanges, exchange] };
    if (this.#isServedLater(sent)) return this.#reach(asked, sent);
    return this.#reread(asked);
  }

  /** A Sync waits for pulls. Where they take their time, it is followed to the authority. */
  #isServedLater({ kind }: Reading): boolean {
    return this.#configuration.arePullsSlow && kind === "sync";
  }

  /** Something changes the authority: what is on its way may have met it before, or meet it after. */
  #reach(state: WorldState, input: AuthorityInput): WorldState | undefined {
    const step = this.#authority(state.authority, `i${this.#inputs.of(input).id}`, input);
    if (step === undefined) return undefined;
    const isStranding = this.#configuration.hasStranded && input.kind === "fail-over";
    const reread = this.#reread({
      ...state,
      authority: step.state,
      stranded: isStranding ? (state.stranded ?? state.authority) : state.stranded,
      exchanges: this.#answered(state, step.output),
    });
    if (reread === undefined) return undefined;
    const before = this.#parts.authority.view(state.authority);
    const now = this.#parts.authority.view(step.state);
    const isLoss = input.kind === "fail-over" && input.lost > 0;
    const revived = brokenByReviving(this.#configuration.sessions, before, now);
    const messages = step.output.flatMap((said) =>
      said.kind === "message" ? this.#messages.of(said).id : [],
    );
    const fault = step.output.find((said) => said.kind === "fault")?.fault;
    return this.#checked({
      ...reread,
      truth: this.#truths.after(state.truth, before, now),
      messages: [...state.messages, ...messages],
      fault: fault ?? (isLoss ? undefined : revived),
    });
  }

  /** Adds what the authority answers to questions that it had. */
  #answered({ exchanges }: WorldState, output: Said): readonly Exchange[] {
    return exchanges.map((exchange) => {
      const { reading } = exchange;
      const answer = output.find((said) => said.kind === "synced" && said.slot === reading.slot);
      return answer?.kind === "synced" && reading.kind === "sync"
        ? this.#exchanges.with(this.#readings.of(reading), [], this.#answers.of(answer))
        : exchange;
    });
  }

  /** Adds what the authority would answer now, and to a Sync what a stranded replica would. */
  #reread(state: WorldState): WorldState | undefined {
    const reread: Exchange[] = [];
    for (let exchange of state.exchanges) {
      const reading = this.#readings.of(exchange.reading);
      const isSync = reading.value.kind === "sync";
      const replicas = [state.authority, isSync ? state.stranded : undefined];
      for (const replica of this.#isServedLater(reading.value) ? [] : replicas) {
        if (replica === undefined) continue;
        const step = this.#authority(replica, `r${reading.id}`, reading.value);
        if (step === undefined) return undefined;
        const said = step.output.find((each) => each.kind === "answer" || each.kind === "synced");
        exchange = this.#exchanges.with(reading, exchange.answers, said && this.#answers.of(said));
      }
      reread.push(exchange);
    }
    // Things on their way have no order.
    return { ...state, exchanges: reread.sort((one, other) => one.id - other.id) };
  }

  #tell(state: WorldState, key: string, input: ClientInput): WorldState | undefined {
    const step = this.#client(state.client, key, input);
    return step && this.#checked({ ...state, client: step.state }, step.output);
  }

  #client(state: number, key: string, input: ClientInput): PartStep<ClientOutput> | undefined {
    const { client } = this.#parts;
    const known = client.known(state, key);
    if (known === undefined) this.#play = () => client.play(state, key, input);
    return known;
  }

  #authority(state: number, key: string, input: AuthorityInput): PartStep<Said> | undefined {
    const { authority } = this.#parts;
    const known = authority.known(state, key);
    if (known === undefined) this.#play = () => authority.play(state, key, input);
    return known;
  }

  /** Holds a state, and what the client has just told, to every promise. */
  #checked(state: WorldState, told: ClientOutput = {}): WorldState {
    if (state.fault !== undefined) return state;
    const { scope, stepMs } = this.#configuration;
    const steps = scope.steps - this.#budget.left(state.left, "steps");
    const situation = { ...this.look(state), told, passedMs: steps * stepMs };
    const fault = brokenPromise(situation, this.#configuration, this.#bounds);
    return fault === undefined ? state : { ...state, fault };
  }
}

const PULLED: AuthorityInput = { kind: "pulled" };
const PASS: AuthorityInput = { kind: "pass" };

function freeSlot({ exchanges, queued }: WorldState, kind: Reading["kind"]): number {
  const readings = [...exchanges.map(({ reading }) => reading), ...queued];
  for (let slot = 0; ; slot += 1) {
    const isTaken = readings.some((reading) => reading.kind === kind && reading.slot === slot);
    if (!isTaken) return slot;
  }
}
