import type {
  Http2Server,
  IncomingHttpHeaders,
  ServerHttp2Session,
  ServerHttp2Stream,
} from "node:http2";
import { Server as NetServer, type Socket } from "node:net";

import type { Server as GrpcServer } from "@grpc/grpc-js";

import type { Clock } from "../base/clock.js";
import type { Connections } from "./connections.js";
import type { HeldBytes } from "./held-bytes.js";
import { Transfer } from "./transfers.js";

/*
 * Guards the listeners of grpc-js: sees each connection before TLS costs anything and each call
 * before grpc-js does.
 *
 * grpc-js has no such place. So this looks where it keeps its listeners and puts itself
 * before their handlers. Where they are not found it throws: a limit that is silently off is
 * found by an attacker.
 */

/** A request that has begun: its head, as Node hands it over. */
interface RequestHead {
  readonly path: string;
  /** Names and values in turn, as they came. */
  readonly rawHeaders: readonly string[];
}

/** The parts that decide what reaches grpc-js. */
export interface ListenerGuards {
  readonly connections: Connections;
  readonly held: HeldBytes;
  readonly clock: Clock;
  readonly connectionsMax: number;
  /** The largest head of a request, in bytes as HTTP/2 counts them. Peers are told. */
  readonly headBytesMax: number;
  /** True for a method whose replies wait by rules of their own. */
  readonly isWatch: (path: string) => boolean;
  /** Answers a call that is refused for its head alone; false: it goes on. */
  readonly refuse: (stream: ServerHttp2Stream, head: RequestHead) => boolean;
}

/** The arguments of the event "stream". */
type StreamEvent = [
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  flags: number,
  rawHeaders: readonly string[],
];

/** Installs the guards on every listener that a server has. Call it after each bind. */
export function installListenerGuards(server: GrpcServer, parts: ListenerGuards): void {
  for (const listener of listenersOf(server)) {
    guardConnections(listener, parts);
    guardCalls(listener, parts);
  }
}

function listenersOf(server: GrpcServer): readonly Http2Server[] {
  const listeners: unknown = Reflect.get(server, "http2Servers");
  const found = listeners instanceof Map ? [...listeners.keys()] : [];
  const servers = found.filter((listener) => listener instanceof NetServer);
  if (servers.length === 0) {
    throw new Error(
      "Cannot enforce connection limits: the HTTP/2 listeners of @grpc/grpc-js were not " +
        "found. Install a version of that package that Coatcheck supports",
    );
  }
  return servers as unknown as Http2Server[];
}

function guardConnections(listener: Http2Server, parts: ListenerGuards): void {
  const { connections, connectionsMax } = parts;
  // The one above the bound is looked at, because it may be another that goes.
  listener.maxConnections = connectionsMax + 1;
  listener.on("drop", () => {
    connections.closed.connections_max += 1;
  });
  listener.prependListener("connection", (socket: Socket) => {
    connections.accept(socket);
  });
  listener.on("connection", () => {
    connections.makeRoom();
  });
  listener.prependListener("session", (session: ServerHttp2Session) => {
    connections.begin(session);
  });
  listener.updateSettings({ maxHeaderListSize: parts.headBytesMax });
}

function guardCalls(listener: Http2Server, parts: ListenerGuards): void {
  const handlers = listener.listeners("stream") as ((...event: StreamEvent) => void)[];
  listener.removeAllListeners("stream");
  listener.on("stream", (...event: StreamEvent) => {
    const [stream, headers, , rawHeaders] = event;
    const connection = parts.connections.of(stream.session);
    const path = headers[":path"] ?? "";
    if (connection !== undefined) {
      const transfer = new Transfer(parts, { connection, caller: connection.owner }, stream);
      transfer.countRequest();
      if (!parts.isWatch(path)) transfer.countReply();
    }
    if (parts.refuse(stream, { path, rawHeaders })) return;
    for (const handler of handlers) handler(...event);
  });
}
