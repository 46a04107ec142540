/**
 * The owner of a client's connections: a state machine without I/O (P-31). It decides when a channel
 * is replaced, and its `Peer`s decide when a socket is opened, whichever mechanism needs it.
 *
 * A peer can disappear silently, and TCP then retries for minutes. So a connection counts as dead
 * after two consecutive timeouts, if the second call was sent after the first had timed out. One
 * stall is not enough, however many calls it affects. One timeout is enough if the same peer has
 * since responded to a Sync. A candidate channel is then opened alongside the current one, and
 * replaces it once it has connected.
 *
 * An instance can lose the store (P-118). A failed call only starts a search, because one
 * unavailable partition causes the same error on every instance. If a health check finds a failing
 * instance, the channel moves to a single connection that has passed the same check. It returns to
 * all addresses once none is failing. If no instance is healthy, the channel stays, so that its calls
 * report the real reason and succeed as soon as the store is back.
 */
import { type Clock, sleep, type Timer } from "../../base/clock.ts";
import { DialBudget } from "./dial-budget.ts";
import { type Dial, Peer, type Timing, withJitter } from "./peer.ts";

/** A peer that connects but does not respond is slow, so the delay between candidates doubles. */
const REDIAL_MIN_MS = 2_000;
const REDIAL_MAX_MS = 8_000;
/** A ping that takes this long shows a busy peer or process, which handshakes would slow further. */
const BUSY_PING_MS = 200;
/** Slow pings keep a channel without responses for this long, which doubles with each candidate. */
const BUSY_MS = { min: 6_000, max: 48_000 };
/** A channel in use looks its name up, because grpc-js does so only when a connection closes. */
const LOOKUP_MS = { min: 15_000, jitter: 10_000 };
/**
 * The pause after a search, by its outcome. Failures during the pause start no search. `mixed` means
 * that a proxy has both failing and healthy instances.
 */
const PAUSE_MS = { stayed: 400, moved: 1_000, mixed: 1_000, unreachable: 4_000 } as const;
export type Outcome = keyof typeof PAUSE_MS;
/** The maximum number of dials in a search, and the step by which their random delay grows. */
const SEARCH = { dialsMax: 10, stepMs: 15 };
/** The delay before all addresses are checked again, and the time for their handshakes. */
const RESTORE_MS = { min: 4_000, max: 30_000, handshakes: 1_000 };

/** The channels, with the priority of their dials. */
const PRIORITIES = { calls: 0, watch: 1, revocations: 1, syncs: 2 } as const;
export type Role = keyof typeof PRIORITIES;

/** The state of the authority instances that a channel leads to. */
export interface InstanceSurvey {
  /** The ids of the instances that have lost the store. */
  readonly failing: readonly string[];
  /** The addresses of the instances that can use the store. */
  readonly healthy: readonly string[];
  /** True if one connection led to several instances, as it does through an HTTP/2 proxy. */
  readonly isProxied: boolean;
}

/** New connections that carry only health checks, until they replace a channel. */
export interface Trial {
  check(): Promise<InstanceSurvey>;
  /** Replaces the channel and returns true if accepted and connected. Otherwise it closes. */
  end(isAccepted: boolean): boolean;
}

/** A channel as its owner sees and controls it. */
export interface OwnedChannel {
  /** A channel is `dialling` while it has no connection, and waits for a `Peer`. */
  readonly state: "dialling" | "failed" | "other";
  /** Opens a candidate and returns true, unless one is already dialling. */
  openCandidate(mayHoldCalls: boolean): boolean;
  closeCandidate(): void;
  connect(): void;
  lookUp(): void;
  /** Repeats a failed dial at once. */
  retry(address: string): void;
  ping(address: string, onPong: () => void): void;
  /** Replaces the channel at once. Calls on the old one are left to complete or fail. */
  replace(): void;
  check(): Promise<InstanceSurvey>;
  /** Dials all addresses, or a `single` one: the given address, or else any of the target's. */
  openTrial(single?: { readonly address: string | undefined }): Trial;
}

interface ChannelState {
  readonly channel: OwnedChannel;
  /** The peers of the channel's target, by address. */
  readonly peers: Map<string, Peer>;
  /** The first timeout of each peer since its last response. */
  readonly timeouts: Map<string, { readonly sentAtMs: number; readonly atMs: number }>;
  use?: "connection" | "calls";
  lookupAtMs?: number;
  busyUntilMs?: number | undefined;
  respondedAtMs: number;
  /** When a candidate was last opened or adopted, and the number opened since a response. */
  redialledAtMs: number;
  redials: number;
  search?: Promise<void> | undefined;
  pause?: { readonly after: Outcome; readonly untilMs: number } | undefined;
  /** Set while a search has left the channel with a single connection. */
  restoreTimer?: Timer | undefined;
}

/** A channel is replaced because its connections may be `dead`, or has `moved` to other instances. */
export type OnReplaced = (role: Role, cause: "dead" | "moved") => void;

interface OwnerOptions extends Timing {
  /** Times the dials, which must continue while a test holds `clock` still. */
  readonly dialClock: Clock;
  /** True if a candidate can reach other peers. The two timeouts may then be from different ones. */
  readonly hasSparePeers: boolean;
  readonly hasMetSeveralInstances: () => boolean;
  readonly onReplaced: OnReplaced;
}

/** Receives the reports of all channels. The comment at the top of this file has the rules. */
export class ConnectionOwner {
  readonly searches: DialBudget;
  readonly #options: OwnerOptions;
  readonly #channels = new Map<Role, ChannelState>();
  readonly #peersByTarget = new Map<string, Map<string, Peer>>();

  constructor(options: OwnerOptions) {
    const { clock, hasSparePeers, hasMetSeveralInstances } = options;
    this.#options = options;
    this.searches = new DialBudget(clock, () => hasSparePeers || hasMetSeveralInstances());
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  add(role: Role, target: string, channel: OwnedChannel): void {
    const peers = this.#peersByTarget.get(target) ?? new Map<string, Peer>();
    const times = { respondedAtMs: -Infinity, redialledAtMs: -Infinity, redials: 0 };
    this.#peersByTarget.set(target, peers);
    this.#channels.set(role, { channel, peers, timeouts: new Map(), ...times });
  }

  /** Schedules a channel's dial, and returns the function that withdraws it. */
  dial(role: Role, address: string, request: Omit<Dial, "priority">): () => void {
    const peer = this.#peer(role, address);
    const dial = { ...request, priority: PRIORITIES[role] };
    // In a rolling restart, an instance closes its connections once the previous one is back.
    const { peers } = this.#stateOf(role);
    if (peer.state === "healthy") for (const other of peers.values()) other.skipDelay();
    peer.request(dial);
    return peer.withdraw.bind(peer, dial);
  }

  /** Records that a channel is used, and returns the `sentAtMs` of its call. */
  recordUse(role: Role, use: "connection" | "calls"): number {
    const state = this.#stateOf(role);
    const nowMs = this.#nowMs;
    if (state.use !== "calls") state.use = use;
    if (nowMs < (state.lookupAtMs ?? nowMs)) return nowMs;
    if (state.lookupAtMs !== undefined) state.channel.lookUp();
    const jitterMs = LOOKUP_MS.jitter * this.#options.randomness.fraction();
    state.lookupAtMs = nowMs + LOOKUP_MS.min + jitterMs;
    return nowMs;
  }

  recordResponse(role: Role, address: string, sentAtMs: number): void {
    const state = this.#stateOf(role);
    state.redials = 0;
    state.busyUntilMs = undefined;
    this.#endSilence(state, address);
    if (role !== "syncs") return;
    // Syncs are sent about once per second, so they are the first to notice that a peer is back.
    for (const [other, { use, channel, timeouts }] of this.#followers()) {
      // A connection that was attempted during an outage would fail the first call.
      const isUnused = other === "calls" && use === "connection";
      if (isUnused && channel.state === "failed") this.recordLoss(other);
      if (sentAtMs >= (timeouts.get(address)?.atMs ?? Infinity)) this.#redial(other);
    }
  }

  recordTimeout(role: Role, address: string, sentAtMs: number): void {
    const state = this.#stateOf(role);
    const { channel, timeouts, respondedAtMs } = state;
    if (channel.state === "dialling") {
      this.recordReplacement(role);
      return;
    }
    const isSecond = [...timeouts].some(
      ([other, { atMs }]) =>
        sentAtMs >= atMs &&
        (other === address || (this.#options.hasSparePeers && respondedAtMs < atMs)),
    );
    const first = timeouts.get(address) ?? { sentAtMs, atMs: this.#nowMs };
    if (!timeouts.has(address)) {
      timeouts.set(address, first);
      channel.ping(address, () => {
        if (this.#nowMs - first.atMs < BUSY_PING_MS || timeouts.get(address) !== first) return;
        state.busyUntilMs ??= this.#nowMs + Math.min(BUSY_MS.max, BUSY_MS.min * 2 ** state.redials);
        if (this.#nowMs < state.busyUntilMs) this.#endSilence(state, address);
      });
    }
    if (!isSecond || !this.#redial(role)) return;
    this.#peer(role, address).recordSilence(this.#nowMs - first.sentAtMs);
  }

  /** Records that a channel has left its old connections. `wereDead` if a candidate replaced them. */
  recordReplacement(role: Role, wereDead = false): void {
    const state = this.#stateOf(role);
    const sinceMs = Math.min(...Array.from(state.timeouts.values(), ({ atMs }) => atMs));
    state.timeouts.clear();
    state.busyUntilMs = undefined;
    state.restoreTimer?.cancel();
    state.restoreTimer = undefined;
    state.channel.closeCandidate();
    if (!wereDead) return;
    state.redialledAtMs = this.#nowMs;
    this.#options.onReplaced(role, "dead");
    if (role !== "syncs") return;
    for (const [other, { use, channel, respondedAtMs }] of this.#followers()) {
      if (channel.state === "dialling") continue;
      // The watch stream may be dead too. If revocations still work, they must not wait for a dial.
      if (other === "watch" && respondedAtMs >= sinceMs) this.#redial(other);
      else if (other === "watch" || use === "connection") this.recordLoss(other);
      else if (use === "calls" && respondedAtMs < sinceMs) this.#redial(other);
      // Otherwise the new channel would dial only after the stream's backoff, or for a revocation.
      if (other === "watch" && use !== undefined) channel.connect();
    }
  }

  /** Records a sign other than timeouts that a channel's connections are dead. */
  recordLoss(role: Role): void {
    const { channel, use } = this.#stateOf(role);
    channel.replace();
    if (role === "calls" && use === "connection") channel.connect();
    this.#options.onReplaced(role, "dead");
  }

  /** Records that the process was frozen, which outdates its connections and its backoffs. */
  recordPause(): void {
    for (const { peers } of this.#channels.values()) peers.clear();
    for (const role of this.#channels.keys()) this.recordLoss(role);
  }

  /** Records that a single connection has closed. Its address may be gone, so all are used again. */
  recordDisconnect(role: Role): void {
    this.#stateOf(role).pause = undefined;
    this.#returnToAll(role);
  }

  /** Records a sign that an instance has lost the store. Returns the search, which never rejects. */
  suspect(role: Role): Promise<void> | undefined {
    const state = this.#stateOf(role);
    if (this.recentOutcome(role) !== undefined) return undefined;
    return (state.search ??= this.#search(role)
      .catch((): Outcome => "unreachable")
      .then((after) => {
        state.pause = { after, untilMs: this.#nowMs + PAUSE_MS[after] };
        state.search = undefined;
      }));
  }

  /** Returns the outcome of the channel's last search, during the pause that follows it. */
  recentOutcome(role: Role): Outcome | undefined {
    const { pause } = this.#stateOf(role);
    return pause && this.#nowMs < pause.untilMs ? pause.after : undefined;
  }

  #stateOf(role: Role): ChannelState {
    const state = this.#channels.get(role);
    if (state === undefined) throw new Error(`The client has no channel for ${role}`);
    return state;
  }

  #peer(role: Role, address: string): Peer {
    const { peers } = this.#stateOf(role);
    const { dialClock: clock, randomness } = this.#options;
    const retryFailed = (): void => {
      for (const { channel } of this.#channels.values()) channel.retry(address);
    };
    const peer = peers.get(address) ?? new Peer({ clock, randomness }, retryFailed);
    for (const [other, { isIdle }] of peers) if (isIdle) peers.delete(other);
    peers.set(address, peer);
    return peer;
  }

  #endSilence(state: ChannelState, address: string): void {
    const wasSilent = state.timeouts.delete(address);
    state.respondedAtMs = this.#nowMs;
    if (state.timeouts.size === 0) state.channel.closeCandidate();
    state.peers.get(address)?.recordResponse(wasSilent);
  }

  /** The other channels to the target of the Syncs. */
  #followers(): [Role, ChannelState][] {
    const syncs = this.#stateOf("syncs");
    return [...this.#channels].filter(([, each]) => each !== syncs && each.peers === syncs.peers);
  }

  #redial(role: Role): boolean {
    const state = this.#stateOf(role);
    const delayMs = Math.min(REDIAL_MAX_MS, REDIAL_MIN_MS * 2 ** Math.max(0, state.redials - 1));
    const dueAtMs = state.redialledAtMs + withJitter(delayMs, this.#options.randomness);
    // A revocation is worth sending even if its response cannot arrive.
    const mayHoldCalls = role === "calls" || role === "syncs";
    if (this.#nowMs < dueAtMs || !state.channel.openCandidate(mayHoldCalls)) return false;
    state.redials += 1;
    state.redialledAtMs = this.#nowMs;
    return true;
  }

  async #search(role: Role): Promise<Outcome> {
    const { clock, randomness, hasSparePeers } = this.#options;
    const state = this.#stateOf(role);
    const failing = new Set<string>();
    for (let dial = 1; dial <= SEARCH.dialsMax; dial += 1) {
      const current = await state.channel.check();
      if (current.failing.length === 0) return "stayed";
      // An HTTP/2 proxy picks the instance for each call, so a new connection would change nothing.
      if (current.isProxied) return current.healthy.length > 0 ? "mixed" : "stayed";
      if (state.restoreTimer) {
        // The instances that were ejected earlier may have recovered.
        this.#returnToAll(role);
        continue;
      }
      // A subset counts as one instance, because its failure says little about the other addresses.
      for (const each of current.failing)
        if (!hasSparePeers || failing.size === 0) failing.add(each);
      const address = current.healthy[Math.floor(randomness.fraction() * current.healthy.length)];
      const reserved = role === "calls" ? 1 : 0;
      if (address === undefined && !this.searches.take(failing.size, reserved)) return "stayed";
      await sleep(clock, randomness.fraction() * SEARCH.stepMs * dial);
      const trial = state.channel.openTrial({ address });
      const found = await trial.check();
      if (trial.end(found.healthy.length > 0 && found.failing.length === 0)) {
        this.searches.refill();
        this.#restoreAfter(role, RESTORE_MS.min);
        this.#recordMove(role);
        return "moved";
      }
      for (const each of found.failing) failing.add(each);
      // A healthy address that rejects one new connection will reject the next one too.
      if (address !== undefined && dial > 1) return "unreachable";
    }
    return "stayed";
  }

  #restoreAfter(role: Role, delayMs: number): void {
    const { clock, randomness } = this.#options;
    const state = this.#stateOf(role);
    const restore = async (): Promise<void> => {
      const trial = state.channel.openTrial();
      await sleep(clock, RESTORE_MS.handshakes);
      const { failing } = await trial.check();
      const isDue = state.restoreTimer === timer;
      if (trial.end(isDue && failing.length === 0)) this.#recordMove(role);
      else if (isDue) this.#restoreAfter(role, Math.min(RESTORE_MS.max, 2 * delayMs));
    };
    const timer = clock.setTimer(delayMs * (0.5 + randomness.fraction() / 2), () => {
      restore().catch(() => undefined);
    });
    state.restoreTimer = timer;
  }

  #returnToAll(role: Role): void {
    this.#stateOf(role).channel.replace();
    this.#recordMove(role);
  }

  #recordMove(role: Role): void {
    this.#options.onReplaced(role, "moved");
    // Streams stay on one instance, so the other channels may not have met the failing one yet.
    for (const other of this.#channels.keys()) {
      if (other !== role) this.suspect(other)?.catch(() => undefined);
    }
  }
}
