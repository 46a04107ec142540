import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";

import { coatcheck, type ExpressOptions } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import type { Request } from "express";
import { Server } from "socket.io";
import { io, type ManagerOptions, type Socket } from "socket.io-client";
import { describe, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { openSite } from "./site.ts";

type Transports = NonNullable<ManagerOptions["transports"]>;

const TRANSPORTS: [string, string[]][] = [
  ["the default transports", ["polling", "websocket"]],
  ["long polling", ["polling"]],
  ["WebSocket", ["websocket"]],
];

async function start({
  use = "required",
  ...options
}: ExpressOptions & { use?: "required" | "optional" | "replacement" }) {
  const { sessions, clock } = await openSite(onNode);
  const auth = coatcheck(sessions, { clock, ...options });
  const replacement = session(sessions, {
    subject: "passport",
    policy: "default",
    cookie: { secure: true },
  });
  const server = createServer();
  const sockets = new Server(server);
  sockets.engine.use({ required: auth.require(), optional: auth, replacement }[use]);
  for (const namespace of ["/", "/chat"]) {
    sockets.of(namespace).on("connection", (socket) => {
      socket.on("who", (reply: (who: string) => void) => {
        reply((socket.request as Request).coatcheck.session?.subject ?? "nobody");
      });
    });
  }
  const { port } = await serve(server);
  onTestFinished(async () => {
    server.closeAllConnections();
    await sockets.close();
  });
  function open(transports: Transports, extraHeaders: Record<string, string>, path = "/"): Socket {
    const socket = io(`http://127.0.0.1:${port}${path}`, {
      transports,
      extraHeaders,
      reconnectionDelay: 50,
      forceNew: true,
    });
    onTestFinished(() => {
      socket.close();
    });
    return socket;
  }
  const { token } = await sessions.create({ subject: "ada" });
  return {
    sessions,
    clock,
    server,
    sockets,
    port,
    open,
    cookie: `__Host-session=${token.reveal()}`,
  };
}

function next(socket: Socket, event: "connect" | "disconnect" | "connect_error"): Promise<unknown> {
  return new Promise((resolve) => socket.once(event, resolve));
}

describe.for(TRANSPORTS)("Socket.IO over %s", ([, transports]) => {
  it("connects, never replaces the token, and disconnects at a revocation", async () => {
    const { sessions, clock, open, cookie } = await start({
      csrf: { secrets: ["s".repeat(32)] },
      rotation: { everyMs: 60_000 },
    });
    clock.shiftMs += 61_000;
    const socket = open(transports, { cookie });
    expect(await socket.emitWithAck("who")).toBe("ada");
    await eventually(() => socket.io.engine.transport.name === transports.at(-1));
    const [stored] = (await sessions.list("ada")).sessions;
    expect(stored?.updatedAtMs).toBe(stored?.createdAtMs);
    expect(sessions.status().followers).toBe(1);
    const disconnected = next(socket, "disconnect");

    await sessions.revokeSubject("ada");

    await disconnected;
    expect(sessions.status().followers).toBe(0);
  });

  it("refuses an ended session and another origin, also with onRefusal", async () => {
    const { sessions, open, cookie } = await start({
      onRefusal: (_refusal, _request, response) => response.send("Please log in"),
    });
    const foreign = open(transports, { cookie, origin: "https://evil.example" });
    await next(foreign, "connect_error");
    await sessions.revokeSubject("ada");
    const ended = open(transports, { cookie });
    await next(ended, "connect_error");

    expect([foreign.connected, ended.connected]).toEqual([false, false]);
  });

  it("connects without a session if none is required, whatever the cookie holds", async () => {
    const { open } = await start({ use: "optional" });
    const { browser: elsewhere } = await openSite(onNode);
    await elsewhere.logIn();

    for (const value of ["junk", "%", elsewhere.token]) {
      const socket = open(transports, { cookie: `__Host-session=${value}` });
      expect(await socket.emitWithAck("who")).toBe("nobody");
    }
  });
});

describe.for(TRANSPORTS)("a second Socket.IO namespace over %s", ([, transports]) => {
  async function join(use: "required" | "optional" | "replacement") {
    const started = await start({ use });
    const socket = started.open(transports, { cookie: started.cookie }, "/chat");
    expect(await socket.emitWithAck("who")).toBe("ada");
    await eventually(() => socket.io.engine.transport.name === transports.at(-1));
    return { ...started, socket };
  }

  it("disconnects at a revocation, and refuses each attempt to reconnect", async () => {
    const { sessions, sockets, socket } = await join("required");
    const refused = next(socket, "connect_error");

    await sessions.revokeSubject("ada");

    await refused;
    await next(socket, "connect_error");
    expect(socket.connected).toBe(false);
    expect(sockets.of("/chat").sockets.size).toBe(0);
    expect(sessions.status().followers).toBe(0);
  });

  it.for(["optional", "replacement"] as const)(
    "reconnects a revoked user as a visitor with the %s middleware",
    async (use) => {
      const { sessions, socket } = await join(use);
      const reconnected = next(socket, "connect");

      await sessions.revokeSubject("ada");

      await reconnected;
      expect(await socket.emitWithAck("who")).toBe("nobody");
    },
  );

  it("stops following the session when the client leaves", async () => {
    const { sessions, socket } = await join("required");
    expect(sessions.status().followers).toBe(1);

    socket.close();

    await eventually(() => sessions.status().followers === 0);
  });
});

it("survives a Socket.IO handshake that is reset during its validation", async () => {
  const { server, port, open, cookie } = await start({});
  const raw = connect(port, "127.0.0.1");
  const closed = new Promise((resolve) => {
    server.once("upgrade", (_request, socket) => {
      socket.once("close", resolve);
      raw.resetAndDestroy();
    });
  });
  await once(raw, "connect");

  raw.write(
    "GET /socket.io/?EIO=4&transport=websocket HTTP/1.1\r\nhost: shop\r\n" +
      `connection: upgrade\r\nupgrade: websocket\r\ncookie: ${cookie}\r\n\r\n`,
  );

  await closed;
  expect(await open(["websocket"], { cookie }).emitWithAck("who")).toBe("ada");
});
