import { connectivityState, type ServiceError, status as Code } from "@grpc/grpc-js";

import { realClock } from "../base/clock.ts";
import { inBackground } from "../tracing/background.ts";
import type { ConnectionOwner, OwnedChannel, Role, Trial } from "./owner/connection-owner.ts";
import type { ScheduledChannel } from "./scheduled-channel.ts";

type Single = Parameters<OwnedChannel["openTrial"]>[0];

const { READY, SHUTDOWN, TRANSIENT_FAILURE } = connectivityState;

/** Closing a channel fails the calls that it has not written yet, so a lookup waits this long. */
const DRAIN_MS = 100;

/** The status codes that do not prove that the peer is reachable. */
const INCONCLUSIVE_CODES: ReadonlySet<Code> = new Set([Code.UNAVAILABLE, Code.CANCELLED]);

interface RedialingChannelOptions<Client> {
  readonly owner: ConnectionOwner;
  readonly role: Role;
  readonly target: string;
  /** Opens a channel that shares no connection with the previous one. */
  readonly open: (single?: Single) => ScheduledChannel;
  readonly check: (channel: ScheduledChannel) => ReturnType<Trial["check"]>;
  readonly clientOf: (channel: ScheduledChannel) => Client;
}

/** One call on the channel. The caller must report its result with one of the two methods. */
interface ChannelCall<Client> {
  readonly client: Client;
  /** `error` comes from the peer or from grpc-js, and is null on success. */
  recordEnd(peer: string, error: ServiceError | null): void;
  /** Records that the deadline passed without a response from `peer`. */
  recordTimeout(peer: string): void;
}

/** A replaceable gRPC channel. It reports its calls to the owner, and carries out its decisions. */
export class RedialingChannel<Client> implements OwnedChannel {
  client: Client;
  /** Changes when the connections are replaced, but not when the name is looked up. */
  generation = 0;
  readonly #options: RedialingChannelOptions<Client>;
  readonly #trials = new Set<ScheduledChannel>();
  #current: ScheduledChannel;
  #candidate: ScheduledChannel | undefined;
  #lookup: ScheduledChannel | undefined;

  constructor(first: ScheduledChannel, options: RedialingChannelOptions<Client>) {
    this.#options = options;
    this.client = options.clientOf((this.#current = first));
    options.owner.add(options.role, options.target, this);
  }

  get state(): OwnedChannel["state"] {
    if (this.#current.isDialling) return "dialling";
    return this.#current.is(TRANSIENT_FAILURE) ? "failed" : "other";
  }

  /** Connects ahead of a call, or for a stream that is not reported with `call`. */
  connect(): void {
    if (this.#current.is(SHUTDOWN)) return;
    this.#options.owner.recordUse(this.#options.role, "connection");
    inBackground(() => this.#current.getConnectivityState(true));
  }

  call(): ChannelCall<Client> {
    const { owner, role } = this.#options;
    const { client, generation } = this;
    const sentAtMs = owner.recordUse(role, "calls");
    const recordTimeout = (peer: string): void => {
      // grpc-js repeats a failed lookup only if it is asked to connect.
      if (this.#candidate?.is(TRANSIENT_FAILURE) === true) {
        inBackground(() => this.#candidate?.getConnectivityState(true));
      }
      if (generation !== this.generation || this.#current.isHolding) return;
      owner.recordTimeout(role, peer, sentAtMs);
    };
    const recordEnd = (peer: string, error: ServiceError | null): void => {
      if (error?.code === Code.DEADLINE_EXCEEDED) recordTimeout(peer);
      else if (generation === this.generation && !INCONCLUSIVE_CODES.has(error?.code ?? Code.OK)) {
        owner.recordResponse(role, peer, sentAtMs);
      }
    };
    return { client, recordEnd, recordTimeout };
  }

  retry(address: string): void {
    for (const each of [this.#current, this.#candidate]) each?.retry(address);
  }

  ping(address: string, onPong: () => void): void {
    this.#current.ping(address, onPong);
  }

  openCandidate(mayHoldCalls: boolean): boolean {
    if (this.#current.is(SHUTDOWN) || this.#candidate?.isDialling === true) return false;
    this.closeCandidate();
    this.#current.allowHolding(mayHoldCalls);
    const candidate = (this.#candidate = this.#options.open());
    whenIn([READY], candidate, () => {
      this.#candidate = undefined;
      this.#switchTo(candidate, true);
    });
    return true;
  }

  closeCandidate(): void {
    this.#current.allowHolding(false);
    this.#candidate?.close();
    this.#candidate = undefined;
  }

  /**
   * An equal channel shares the connections of this one. It therefore connects to added addresses,
   * drains removed ones, and leaves the other connections and their streams as they are. If the
   * lookup fails, or none of its addresses accepts a connection, the current ones stay.
   */
  lookUp(): void {
    if (this.#current.is(SHUTDOWN) || this.#current.isHolding || !this.#current.reopen) return;
    this.#lookup?.close();
    const lookup = (this.#lookup = this.#current.reopen());
    whenIn([READY, TRANSIENT_FAILURE], lookup, () => {
      const unused = (this.#lookup = lookup.is(READY) ? this.#use(lookup) : lookup);
      realClock.setTimer(DRAIN_MS, unused.close.bind(unused));
    });
  }

  replace(): void {
    if (!this.#current.is(SHUTDOWN)) this.#switchTo(this.#options.open(), false);
  }

  check(): ReturnType<Trial["check"]> {
    return this.#options.check(this.#current);
  }

  openTrial(single?: Single): Trial {
    const { owner, role, open, check } = this.#options;
    const trial = open(single);
    this.#trials.add(trial);
    if (this.#current.is(SHUTDOWN)) trial.close();
    else inBackground(() => trial.getConnectivityState(true));
    const end = (isAccepted: boolean): boolean => {
      this.#trials.delete(trial);
      if (!isAccepted || !trial.is(READY)) {
        trial.close();
        return false;
      }
      this.#switchTo(trial, false);
      trial.watchConnectivityState(READY, Number.POSITIVE_INFINITY, () => {
        if (single && !trial.is(SHUTDOWN)) owner.recordDisconnect(role);
      });
      return true;
    };
    return { check: check.bind(undefined, trial), end };
  }

  close(): void {
    for (const each of [...this.#trials, this.#lookup, this.#current]) each?.close();
    this.#options.owner.recordReplacement(this.#options.role);
  }

  #switchTo(channel: ScheduledChannel, wasDead: boolean): void {
    this.generation += 1;
    this.#lookup?.close();
    this.#use(channel).close();
    this.#options.owner.recordReplacement(this.#options.role, wasDead);
  }

  /** Returns the previous channel. */
  #use(channel: ScheduledChannel): ScheduledChannel {
    const previous = this.#current;
    this.client = this.#options.clientOf((this.#current = channel));
    return previous;
  }
}

/** Connects a new channel, and calls `run` once it is in one of the states, unless it is closed. */
function whenIn(states: connectivityState[], channel: ScheduledChannel, run: () => void): void {
  if (channel.is(SHUTDOWN)) return;
  const state = inBackground(() => channel.getConnectivityState(true));
  if (states.includes(state)) {
    run();
    return;
  }
  channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, () => {
    // Let the load balancers finish their update, which moves the streams of a subset.
    process.nextTick(whenIn.bind(undefined, states, channel, run));
  });
}
