import { Socket } from "node:net";

import { Connections } from "#server/overload/limits/connections.ts";
import { beforeEach, describe, expect, it } from "vitest";

let connections: Connections;
let ports: number;

beforeEach(() => {
  connections = new Connections({ connectionsMax: 4, connectionsPerCallerMax: 0 });
  ports = 0;
});

/** Fakes a connection, because 127.0.0.1 is the only source address that every system has. */
function open(remoteAddress: string): Socket {
  const socket = new Socket();
  ports += 1;
  Object.defineProperties(socket, {
    remoteAddress: { value: remoteAddress },
    remotePort: { value: ports },
  });
  connections.accept(socket);
  connections.enforceLimit();
  return socket;
}

describe("an instance at its connection limit", () => {
  it("closes the connections of a flooding address, and keeps the others", () => {
    const genuine = open("192.0.2.1");
    const flood = Array.from({ length: 20 }, () => open("198.51.100.7"));
    const another = open("192.0.2.2");

    expect([genuine, another].map(({ destroyed }) => destroyed)).toEqual([false, false]);
    // The newest two are left.
    expect(flood.findIndex(({ destroyed }) => !destroyed)).toBe(18);
    expect(connections.closed.connections_max).toBe(18);
  });

  it("closes the oldest connections if all addresses have equally many", () => {
    const opened = Array.from({ length: 6 }, (_, index) => open(`192.0.2.${index}`));

    expect(opened.findIndex(({ destroyed }) => !destroyed)).toBe(2);
    expect(opened.filter(({ destroyed }) => destroyed)).toHaveLength(2);
  });
});
