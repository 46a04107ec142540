import { type Action, enabledActions } from "./actions.ts";
import { Budget } from "./budget.ts";
import type { AuthorityInput, AuthorityOutput, AuthorityView } from "./components/authority.ts";
import type { ClientInput, ClientOutput, ClientView } from "./components/client.ts";
import { type Components, createComponents } from "./components/create-components.ts";
import type { Transition } from "./components/state-graph.ts";
import { type Configuration, L_MS } from "./configurations.ts";
import { ticksUntilEverywhere } from "./everywhere-wait.ts";
import {
  type Exchange,
  Exchanges,
  Interner,
  type ReadRequest,
  type Response,
  type ValidateRequest,
} from "./exchanges.ts";
import { featuresOf } from "./features.ts";
import { type GroundTruth, GroundTruths, NEVER_ENDED } from "./ground-truth.ts";
import { type Bounds, checkNoRevival, findViolation } from "./invariants.ts";

type Message = Extract<AuthorityOutput, { kind: "message" }>;
type Outputs = readonly AuthorityOutput[];

export interface SystemState {
  readonly client: number;
  readonly authority: number;
  /** The state of an authority instance that stays with a replaced primary. */
  readonly stranded: number | undefined;
  readonly truth: GroundTruth;
  readonly exchanges: readonly Exchange[];
  /** The requests whose validation stream broke, and that have not been written again. */
  readonly queued: readonly ValidateRequest[];
  /** The ids of the stream messages in flight, in order. */
  readonly messages: readonly number[];
  /** The remaining action counts, packed by `Budget`. */
  readonly left: number;
  readonly violation?: string | undefined;
}

export interface StateView {
  readonly client: ClientView;
  readonly authority: AuthorityView;
  readonly truth: GroundTruth;
}

/**
 * The real client, the real authority, and a network that drops, delays and reorders messages.
 *
 * Requests are read-only, so their arrival is not a separate action. A request can get any response
 * that the authority would have given while the request was in flight.
 */
export class System {
  readonly #configuration: Configuration;
  readonly #budget: Budget;
  readonly #bounds: Bounds;
  readonly #components: Components;
  readonly #truths: GroundTruths;
  readonly #exchanges = new Exchanges();
  readonly #inputs = new Interner<AuthorityInput>();
  readonly #requests = new Interner<ReadRequest>();
  readonly #responses = new Interner<Response>();
  readonly #messages = new Interner<Message>();
  /** Computes the component transition that the last `applyMemoized` was missing. */
  #computeMissing: (() => Promise<unknown>) | undefined;

  private constructor(configuration: Configuration, bounds: Bounds) {
    this.#configuration = configuration;
    this.#budget = new Budget(configuration.scope);
    this.#bounds = bounds;
    // All ages beyond the staleness bound are equivalent.
    this.#truths = new GroundTruths(bounds.staleness + 1);
    this.#components = createComponents(configuration);
  }

  static async create(configuration: Configuration): Promise<System> {
    const { tickMs } = configuration;
    const everywhereTicks = await ticksUntilEverywhere(L_MS, tickMs);
    return new System(configuration, { staleness: L_MS / tickMs, everywhereTicks });
  }

  get tickMs(): number {
    return this.#configuration.tickMs;
  }

  /** The number of distinct states of each component. */
  get sizes(): { readonly client: number; readonly authority: number } {
    const { client, authority } = this.#components;
    return { client: client.size, authority: authority.size };
  }

  /** Unless it starts cold, the client has completed a Sync and cached every existing session. */
  async begin(): Promise<SystemState> {
    const { sessions, isCold, isStreaming } = this.#configuration;
    const { initial } = this.#budget;
    let state: SystemState = {
      client: await this.#components.client.begin(),
      authority: await this.#components.authority.begin(),
      stranded: undefined,
      truth: this.#truths.of(
        [],
        sessions.map(() => NEVER_ENDED),
      ),
      exchanges: [],
      queued: [],
      messages: [],
      left: initial,
    };
    const early = sessions.filter(({ isLate }) => !isLate);
    const validations = early.map((session) => ({ kind: "send-validation", session }) as const);
    const sent: Action[] = isCold ? [] : [{ kind: "send-sync" }, ...validations];
    for (const action of isStreaming ? [{ kind: "open" } as const, ...sent] : sent) {
      state = await this.#deliverAll(await this.apply(state, action));
    }
    return { ...state, left: initial };
  }

  /** Equal keys mean equal states. */
  keyOf(state: SystemState): string {
    const { client, authority, stranded, truth, exchanges, queued, messages, left } = state;
    let key = `${client},${authority},${stranded ?? ""},${truth.id},${left}`;
    for (const { id } of exchanges) key += `:${id}`;
    for (const { slot } of queued) key += `q${slot}`;
    for (const message of messages) key += `;${message}`;
    return key;
  }

  view({ client, authority, truth }: SystemState): StateView {
    const components = this.#components;
    return {
      client: components.client.view(client),
      authority: components.authority.view(authority),
      truth,
    };
  }

  /** Returns the bit mask of a step's features. */
  featuresOf(from: SystemState, action: Action, to: SystemState): number {
    const { everywhereTicks } = this.#bounds;
    return featuresOf({
      action,
      from,
      before: this.view(from),
      after: this.view(to),
      everywhereTicks,
    });
  }

  actions(state: SystemState): readonly Action[] {
    const authority = this.#components.authority.view(state.authority);
    return enabledActions(state, authority, {
      configuration: this.#configuration,
      budget: this.#budget,
    });
  }

  /** Applies an action, and computes any component transitions that are not memoized yet. */
  async apply(state: SystemState, action: Action): Promise<SystemState> {
    for (;;) {
      const next = this.applyMemoized(state, action);
      if (next !== undefined) return next;
      try {
        await this.#computeMissing?.();
      } catch (error) {
        return { ...state, violation: `R9: ${error instanceof Error ? error.message : "?"}` };
      }
    }
  }

  /** Applies an action synchronously. Returns undefined if a transition is not memoized yet. */
  applyMemoized(state: SystemState, action: Action): SystemState | undefined {
    switch (action.kind) {
      case "tick":
        return this.#tick(this.#spend(state, "ticks"));
      case "change":
        return this.#applyToAuthority(this.#spend(state, action.cost), action.input);
      case "pulled":
        return this.#applyToAuthority(state, PULLED);
      case "send-validation": {
        const slot = freeSlot(state, "validate");
        const { session } = action;
        const key = `ask ${session.name} ${slot}`;
        return this.#send(this.#spend(state, "validations"), key, {
          kind: "send-validation",
          slot,
          session,
        });
      }
      case "cut":
        return this.#cut(this.#spend(state, "cuts"));
      case "resend": {
        const { slot, session } = action.request;
        const queued = state.queued.filter((other) => other !== action.request);
        const key = `ask ${session.name} ${slot}`;
        return this.#send({ ...state, queued }, key, { kind: "send-validation", slot, session });
      }
      case "send-sync": {
        const slot = freeSlot(state, "sync");
        return this.#send(this.#spend(state, "syncs"), `sync ${slot}`, { kind: "send-sync", slot });
      }
      case "open":
        // The previous stream is cut, and its messages in flight are lost.
        return this.#send({ ...this.#spend(state, "streams"), messages: [] }, "open", {
          kind: "open",
        });
      case "response": {
        const { exchange } = action;
        const response = exchange.responses[action.response];
        if (response === undefined) throw new RangeError("There is no such response");
        const exchanges = state.exchanges.filter((other) => other !== exchange);
        return this.#applyToClient({ ...state, exchanges }, `a${response.id}`, response.value);
      }
      case "deliver-message": {
        const [first = -1, ...messages] = state.messages;
        return this.#applyToClient({ ...state, messages }, `m${first}`, this.#messages.at(first));
      }
    }
  }

  /** The message or response that an action delivers, for traces. */
  deliveredBy(state: SystemState, action: Action): AuthorityOutput | undefined {
    if (action.kind === "response") return action.exchange.responses[action.response]?.value;
    return action.kind === "deliver-message"
      ? this.#messages.at(state.messages[0] ?? -1)
      : undefined;
  }

  async #deliverAll(state: SystemState): Promise<SystemState> {
    const next = this.actions(state).find(({ kind }) =>
      ["response", "deliver-message", "pulled"].includes(kind),
    );
    return next === undefined ? state : await this.#deliverAll(await this.apply(state, next));
  }

  #spend(state: SystemState, what: Parameters<Budget["spend"]>[1]): SystemState {
    return { ...state, left: this.#budget.spend(state.left, what) };
  }

  #tick(state: SystemState): SystemState | undefined {
    const step = this.#client(state.client, "tick", { kind: "tick" });
    const next = step && {
      ...state,
      client: step.state,
      truth: this.#truths.afterTick(state.truth),
    };
    // The authority's clock matters only if a session can reach its deadline.
    return next && this.#configuration.lifetimeMs <= L_MS
      ? this.#applyToAuthority(next, TICK)
      : next && this.#checked(next);
  }

  #cut(state: SystemState): SystemState | undefined {
    const cut = state.exchanges.flatMap(({ request }) =>
      request.kind === "validate" ? request : [],
    );
    const exchanges = state.exchanges.filter(({ request }) => request.kind !== "validate");
    const queued = [...state.queued, ...cut].sort((one, other) => one.slot - other.slot);
    return this.#applyToClient({ ...state, exchanges, queued }, "cut", { kind: "cut" });
  }

  #send(state: SystemState, key: string, input: ClientInput): SystemState | undefined {
    const step = this.#client(state.client, key, input);
    const { sent } = step?.output ?? {};
    if (step === undefined || sent === undefined) return undefined;
    const next = { ...state, client: step.state };
    if (sent.kind === "watch") return this.#applyToAuthority(next, sent);
    const exchange = this.#exchanges.with(this.#requests.of(sent), []);
    const asked = { ...next, exchanges: [...next.exchanges, exchange] };
    if (this.#isServedLater(sent)) return this.#applyToAuthority(asked, sent);
    return this.#collectResponses(asked);
  }

  /** A Sync waits for pulls, so with slow pulls it is delivered to the authority as an input. */
  #isServedLater({ kind }: ReadRequest): boolean {
    return this.#configuration.arePullsSlow && kind === "sync";
  }

  /** Applies an input to the authority. Requests in flight may be served before or after it. */
  #applyToAuthority(state: SystemState, input: AuthorityInput): SystemState | undefined {
    const step = this.#authority(state.authority, `i${this.#inputs.of(input).id}`, input);
    if (step === undefined) return undefined;
    const isStranding = this.#configuration.hasStranded && input.kind === "fail-over";
    const updated = this.#collectResponses({
      ...state,
      authority: step.state,
      stranded: isStranding ? (state.stranded ?? state.authority) : state.stranded,
      exchanges: this.#attachSyncResponses(state, step.output),
    });
    if (updated === undefined) return undefined;
    const before = this.#components.authority.view(state.authority);
    const now = this.#components.authority.view(step.state);
    const isLoss = input.kind === "fail-over" && input.lost > 0;
    const revived = checkNoRevival(this.#configuration.sessions, before, now);
    const messages = step.output.flatMap((output) =>
      output.kind === "message" ? this.#messages.of(output).id : [],
    );
    const violation = step.output.find((output) => output.kind === "violation")?.violation;
    return this.#checked({
      ...updated,
      truth: this.#truths.after(state.truth, before, now),
      messages: [...state.messages, ...messages],
      violation: violation ?? (isLoss ? undefined : revived),
    });
  }

  /** Attaches the authority's responses to the Syncs that were waiting for them. */
  #attachSyncResponses({ exchanges }: SystemState, outputs: Outputs): readonly Exchange[] {
    return exchanges.map((exchange) => {
      const { request } = exchange;
      const response = outputs.find(
        (output) => output.kind === "synced" && output.slot === request.slot,
      );
      return response?.kind === "synced" && request.kind === "sync"
        ? this.#exchanges.with(this.#requests.of(request), [], this.#responses.of(response))
        : exchange;
    });
  }

  /** Adds the responses that the authority, or for a Sync a stranded instance, would give now. */
  #collectResponses(state: SystemState): SystemState | undefined {
    const updated: Exchange[] = [];
    for (let exchange of state.exchanges) {
      const request = this.#requests.of(exchange.request);
      const isSync = request.value.kind === "sync";
      const instances = [state.authority, isSync ? state.stranded : undefined];
      for (const instance of this.#isServedLater(request.value) ? [] : instances) {
        if (instance === undefined) continue;
        const step = this.#authority(instance, `r${request.id}`, request.value);
        if (step === undefined) return undefined;
        const output = step.output.find(
          (each) => each.kind === "response" || each.kind === "synced",
        );
        exchange = this.#exchanges.with(
          request,
          exchange.responses,
          output && this.#responses.of(output),
        );
      }
      updated.push(exchange);
    }
    // Sort, because requests in flight have no order.
    return { ...state, exchanges: updated.sort((one, other) => one.id - other.id) };
  }

  #applyToClient(state: SystemState, key: string, input: ClientInput): SystemState | undefined {
    const step = this.#client(state.client, key, input);
    return step && this.#checked({ ...state, client: step.state }, step.output);
  }

  #client(state: number, key: string, input: ClientInput): Transition<ClientOutput> | undefined {
    const { client } = this.#components;
    const known = client.known(state, key);
    if (known === undefined) this.#computeMissing = () => client.compute(state, key, input);
    return known;
  }

  #authority(state: number, key: string, input: AuthorityInput): Transition<Outputs> | undefined {
    const { authority } = this.#components;
    const known = authority.known(state, key);
    if (known === undefined) this.#computeMissing = () => authority.compute(state, key, input);
    return known;
  }

  /** Checks a state, and the client's latest result, against every invariant. */
  #checked(state: SystemState, result: ClientOutput = {}): SystemState {
    if (state.violation !== undefined) return state;
    const { scope, tickMs } = this.#configuration;
    const ticks = scope.ticks - this.#budget.left(state.left, "ticks");
    const situation = { ...this.view(state), result, elapsedMs: ticks * tickMs };
    const violation = findViolation(situation, this.#configuration, this.#bounds);
    return violation === undefined ? state : { ...state, violation };
  }
}

const PULLED: AuthorityInput = { kind: "pulled" };
const TICK: AuthorityInput = { kind: "tick" };

function freeSlot({ exchanges, queued }: SystemState, kind: ReadRequest["kind"]): number {
  const readings = [...exchanges.map(({ request }) => request), ...queued];
  for (let slot = 0; ; slot += 1) {
    const isTaken = readings.some((request) => request.kind === kind && request.slot === slot);
    if (!isTaken) return slot;
  }
}
