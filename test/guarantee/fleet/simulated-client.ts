import {
  ConnectionOwner,
  type OwnedChannel,
  type Role,
} from "#client/transport/owner/connection-owner.ts";
import type { Timing } from "#client/transport/owner/peer.ts";

import type { SimulatedInstance } from "./simulated-instance.ts";

const ADDRESS = "instance";
const DEADLINES_MS = { syncs: 750, calls: 1_000 };

interface World extends Timing {
  readonly instance: SimulatedInstance;
}

interface Client extends World {
  readonly owner: ConnectionOwner;
  readonly sockets: { open: number; most: number };
}

/** The real owner, with models of its three channels. It makes a call and a Sync every second. */
export function startClient(world: World) {
  const { clock, randomness } = world;
  const owner = new ConnectionOwner({
    ...{ clock, dialClock: clock, randomness, hasSparePeers: false },
    ...{ hasMetSeveralInstances: () => false, onReplaced: () => undefined },
  });
  const client = { ...world, owner, sockets: { open: 0, most: 0 } };
  const channels = (["calls", "watch", "syncs"] as const).map((role) => addChannel(client, role));
  return { sockets: client.sockets, channels };
}

function unreachable(): never {
  throw new Error("The simulated instance never loses the store");
}

/** A grpc-js channel with one address, which asks to reconnect every 100 to 500 ms. */
function open({ clock, instance, owner, sockets }: Client, role: Role, onReady?: () => void) {
  const it = { state: "dialling", connectedAtMs: -1, close: (): void => undefined, dial };
  function dial(retryMs = 100): void {
    Object.assign(it, { connectedAtMs: -1, state: retryMs > 100 ? "failed" : "dialling" });
    let retry: { cancel(): void } | undefined;
    const withdraw = owner.dial(role, ADDRESS, {
      wasDropped: false,
      resolveAgain: () => undefined,
      fail: () => {
        it.state = "failed";
        retry = clock.setTimer(retryMs, dial.bind(undefined, Math.min(500, 1.6 * retryMs)));
      },
      attempt: (listener) => {
        sockets.most = Math.max(sockets.most, (sockets.open += 1));
        function onConnected(): void {
          if (!listener.onConnected()) return;
          Object.assign(it, { state: "other", connectedAtMs: clock.monotonicMs() });
          it.close = () => void (sockets.open -= 1);
          onReady?.();
        }
        const destroy = instance.dial(listener, onConnected);
        return () => {
          sockets.open -= 1;
          destroy();
        };
      },
    });
    it.close = () => {
      withdraw();
      retry?.cancel();
    };
  }
  dial();
  return it;
}

function addChannel(client: Client, role: Role) {
  const { clock, randomness, instance, owner } = client;
  let candidate: ReturnType<typeof open> | undefined;
  function isAlive() {
    return current.connectedAtMs > instance.lostAtMs;
  }
  function switchTo(next: ReturnType<typeof open>, wasDead: boolean): void {
    current.close();
    current = next;
    owner.recordReplacement(role, wasDead);
  }
  owner.add(role, "target", {
    get state() {
      return current.state as OwnedChannel["state"];
    },
    connect: () => undefined,
    lookUp: () => undefined,
    retry: () => undefined,
    check: unreachable,
    openTrial: unreachable,
    ping: (_, onPong) => {
      if (isAlive()) instance.afterFault(onPong);
    },
    replace: () => {
      switchTo(open(client, role), false);
    },
    openCandidate: () => {
      if (candidate !== undefined) return false;
      const next = (candidate = open(client, role, () => {
        candidate = undefined;
        switchTo(next, true);
      }));
      return true;
    },
    closeCandidate: () => {
      candidate?.close();
      candidate = undefined;
    },
  });
  let current = open(client, role);
  function call(deadlineMs: number): void {
    const [used, sentAtMs] = [current, owner.recordUse(role, "calls")];
    const isServed = isAlive() && instance.fault === undefined;
    if (isServed) owner.recordResponse(role, ADDRESS, sentAtMs);
    clock.setTimer(isServed ? 1_000 : deadlineMs, () => {
      const isTimeout = !isServed && used === current && used.state !== "failed";
      if (isTimeout) owner.recordTimeout(role, ADDRESS, sentAtMs);
      // Timeouts change nothing while the channel is dialling, so skip to the end of the fault.
      if (candidate === undefined && current.state !== "dialling") call(deadlineMs);
      else instance.afterFault(call.bind(undefined, deadlineMs));
    });
  }
  if (role === "syncs" || role === "calls") {
    clock.setTimer(1_000 * randomness.fraction(), call.bind(undefined, DEADLINES_MS[role]));
  }
  /** A restart closes the connection at once. Otherwise keepalive does, except for Syncs. */
  function onFault(fault: unknown): void {
    if (fault !== "restart" && role === "syncs") return;
    clock.setTimer(fault === "restart" ? 1 : 10_000 + 20_000 * randomness.fraction(), () => {
      if (current.state !== "other" || (isAlive() && instance.fault === undefined)) return;
      current.close();
      current.dial();
      owner.recordReplacement(role);
    });
  }
  return { isAlive, onFault };
}
