import type { Http2Server } from "node:http2";
import { Server as NetServer } from "node:net";

import type { Server as GrpcServer } from "@grpc/grpc-js";

/*
 * Reaches the HTTP/2 listeners of a grpc-js server through its private fields, because it has no API
 * for them. A missing field of grpc-js throws, so that no limit is disabled silently.
 */

/** Returns the listeners that a server has bound. */
export function listenersOf(server: GrpcServer): readonly Http2Server[] {
  const listeners: unknown = Reflect.get(server, "http2Servers");
  const found = listeners instanceof Map ? [...listeners.keys()] : [];
  const servers = found.filter((listener) => listener instanceof NetServer);
  if (servers.length === 0) throw notFound("listeners");
  return servers as unknown as Http2Server[];
}

/** Adds options of Node's `http2.createServer` for the listeners that a server binds later. */
export function setHttp2Options(server: GrpcServer, options: object): void {
  const common: unknown = Reflect.get(server, "commonServerOptions");
  if (typeof common !== "object" || common === null) throw notFound("options");
  Object.assign(common, options);
}

/** Resizes the kernel's accept queue of a bound listener, by calling listen(2) again. */
export function setBacklog(listener: NetServer, backlog: number): void {
  (Reflect.get(listener, "_handle") as { listen?(size: number): void } | null)?.listen?.(backlog);
}

function notFound(member: string): Error {
  return new Error(
    `Cannot enforce connection limits: the HTTP/2 ${member} of @grpc/grpc-js were not ` +
      "found. Install a version of that package that Coatcheck supports",
  );
}
