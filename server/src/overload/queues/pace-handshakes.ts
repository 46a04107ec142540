import type { Socket } from "node:net";
import type { Server } from "node:tls";

import type { Clock } from "../../base/clock.ts";
import type { HandshakeQueue } from "./handshake-queue.ts";

/** Node's own handshake timeout, which does not run before TLS has the socket. */
export const SILENCE_MAX_MS = 120_000;
/** Many times the size of a ClientHello. */
export const HELLO_BYTES_MAX = 32 * 1024;

/**
 * Makes a listener start TLS handshakes only in the queue's slices of time, so that established
 * connections are served in between. It defers the `connection` handlers that the listener has now.
 */
export function paceHandshakes(listener: Server, queue: HandshakeQueue, clock: Clock): void {
  const handlers = listener.listeners("connection") as ((socket: Socket) => void)[];
  let hasAccepted = false;
  let turn: NodeJS.Immediate | undefined;
  function endTurn(): void {
    if (queue.endTurn(hasAccepted)) process.nextTick(continueSlice);
    hasAccepted = false;
    turn = queue.size > 0 ? setImmediate(endTurn) : undefined;
  }
  /** Node processes a ClientHello in the tick after the handshake's start. */
  function continueSlice(): void {
    if (queue.continueSlice()) process.nextTick(continueSlice);
  }

  listener.removeAllListeners("connection").on("connection", (socket: Socket) => {
    hasAccepted = true;
    const handshake = { acceptedAtMs: clock.monotonicMs(), start, close };
    const timer = clock.setTimer(SILENCE_MAX_MS, queue.close.bind(queue, handshake, "silent"));
    let hello = Buffer.alloc(0);
    function read(chunk: Buffer): void {
      // If the peer has closed already, that shows one turn after its data.
      if (hello.length === 0) setImmediate(enqueue);
      hello = Buffer.concat([hello, chunk]);
      if (hello.length > HELLO_BYTES_MAX) queue.close(handshake, "oversized");
    }
    function enqueue(): void {
      if (!socket.destroyed) queue.add(handshake);
      turn ??= setImmediate(endTurn);
    }
    function close(): void {
      timer.cancel();
      queue.remove(handshake);
      socket.destroy();
    }
    function start(): void {
      if (!listener.listening) close();
      if (socket.destroyed) return;
      timer.cancel();
      socket.off("data", read).off("end", close).off("error", close).off("close", close);
      socket.pause().unshift(hello);
      for (const handler of handlers) handler.call(listener, socket);
    }
    socket.on("data", read).on("end", close).on("error", close).on("close", close);
  });
}
