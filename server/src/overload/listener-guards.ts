import type {
  Http2Server,
  IncomingHttpHeaders,
  ServerHttp2Session,
  ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import { Server as TlsServer } from "node:tls";

import type { Server as GrpcServer } from "@grpc/grpc-js";

import { type Clock, systemClock } from "../base/clock.ts";
import { listenersOf, setBacklog } from "../transport/internals/grpc-server.ts";
import type { Connections } from "./limits/connections.ts";
import type { HeldBytes } from "./limits/held-bytes.ts";
import { Transfer } from "./limits/transfers.ts";
import type { Backpressure } from "./queues/backpressure.ts";
import type { HandshakeQueue } from "./queues/handshake-queue.ts";
import { paceHandshakes } from "./queues/pace-handshakes.ts";
import type { CallKind } from "./queues/stream-limit.ts";

/*
 * Hooks into the listeners of grpc-js, to see each connection before the TLS handshake and each
 * call before grpc-js does.
 */

/** The default of 64 KiB would limit all item streams of a connection together. */
const CONNECTION_WINDOW_BYTES = 1024 * 1024;
/** Node's default is 511. Linux lowers it to `net.core.somaxconn`. */
const BACKLOG = 16_384;

/** The headers of a new request, as Node provides them. */
interface RequestHead {
  readonly path: string;
  /** Alternating header names and values, as received. */
  readonly rawHeaders: readonly string[];
}

/** The limiters that decide which connections and calls reach grpc-js. */
export interface ListenerContext {
  readonly connections: Connections;
  readonly handshakes: HandshakeQueue;
  readonly heldBytes: HeldBytes;
  readonly backpressure: Backpressure;
  readonly clock: Clock;
  readonly connectionsMax: number;
  /** The HTTP/2 header list size limit that is advertised to peers, in bytes. */
  readonly headerBytesMax: number;
  /** True for a watch stream, which has its own handling of slow readers. */
  readonly isWatch: (path: string) => boolean;
  /** Rejects a call based on its headers and returns true, or returns false to let it continue. */
  readonly refuse: (stream: ServerHttp2Stream, head: RequestHead) => boolean;
  /** Rejects a call that cannot be started in time. */
  readonly shed: (stream: ServerHttp2Stream, path: string) => void;
  readonly kindOf: (path: string) => CallKind;
}

type StreamEvent = [
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  flags: number,
  rawHeaders: string[],
];

/** Installs the guards on every listener that a server has. Call it after each bind. */
export function installListenerGuards(server: GrpcServer, context: ListenerContext): void {
  for (const listener of listenersOf(server)) {
    guardConnections(listener, context);
    guardCalls(listener, context);
  }
}

function guardConnections(listener: Http2Server, context: ListenerContext): void {
  const { connections, connectionsMax } = context;
  if (listener instanceof TlsServer) {
    paceHandshakes(listener, context.handshakes, systemClock);
    // A dial that overflows the backlog is retransmitted, and then looks new even if it was abandoned.
    setBacklog(listener, BACKLOG);
  }
  // Accept one connection above the limit, so that `enforceLimit` can choose which one to close.
  listener.maxConnections = connectionsMax + 1;
  listener.on("drop", () => {
    connections.closed.connections_max += 1;
  });
  listener.prependListener("connection", (socket: Socket) => {
    connections.accept(socket);
  });
  listener.on("connection", () => {
    connections.enforceLimit();
  });
  listener.prependListener("session", (session: ServerHttp2Session) => {
    connections.attachSession(session);
    context.backpressure.open(session);
    session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
  });
  listener.updateSettings({ maxHeaderListSize: context.headerBytesMax });
}

function guardCalls(listener: Http2Server, context: ListenerContext): void {
  const handlers = listener.listeners("stream") as ((...event: StreamEvent) => void)[];
  listener.removeAllListeners("stream");
  listener.on("stream", (...event: StreamEvent) => {
    const [stream, headers, , rawHeaders] = event;
    const connection = context.connections.of(stream.session);
    const path = headers[":path"] ?? "";
    if (connection !== undefined) {
      const transfer = new Transfer(context, { connection, caller: connection.owner }, stream);
      transfer.countRequest();
      if (!context.isWatch(path)) transfer.countReply();
    }
    if (context.refuse(stream, { path, rawHeaders })) return;
    context.backpressure.admit({
      stream,
      headers,
      kind: context.kindOf(path),
      callerKey: connection?.owner ?? "",
      start: () => {
        for (const handler of handlers) handler(...event);
      },
      refuse: () => {
        context.shed(stream, path);
      },
    });
  });
}
