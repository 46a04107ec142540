import { Socket } from "node:net";

import { Connections } from "#server/overload/limits/connections.js";
import { beforeEach, describe, expect, it } from "vitest";

let connections: Connections;
let ports: number;

beforeEach(() => {
  connections = new Connections({ connectionsMax: 4, connectionsPerCallerMax: 0 });
  ports = 0;
});

/** A connection from an address. One machine has only one that every system gives it. */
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

describe("a full replica", () => {
  it("closes those of the address that opens many, and not who is about to call", () => {
    const genuine = open("192.0.2.1");
    const flood = Array.from({ length: 20 }, () => open("198.51.100.7"));
    const another = open("192.0.2.2");

    expect([genuine, another].map(({ destroyed }) => destroyed)).toEqual([false, false]);
    // The newest two are left.
    expect(flood.findIndex(({ destroyed }) => !destroyed)).toBe(18);
    expect(connections.closed.connections_max).toBe(18);
  });

  it("closes the oldest where no address has more than another", () => {
    const opened = Array.from({ length: 6 }, (_, index) => open(`192.0.2.${index}`));

    expect(opened.findIndex(({ destroyed }) => !destroyed)).toBe(2);
    expect(opened.filter(({ destroyed }) => destroyed)).toHaveLength(2);
  });
});
