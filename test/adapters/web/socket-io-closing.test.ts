// The middleware closes a user's Socket.IO connection, of which it sees only the requests (P-169).

import { createServer } from "node:http";
import { createRequire } from "node:module";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import type { Request, Response } from "express";
import { Server, type ServerOptions, type Socket } from "socket.io";
import { io, type ManagerOptions } from "socket.io-client";
import { afterEach, describe, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { keepSending, listen, startUser, stopSending } from "./long-lived.ts";

type Transports = NonNullable<ManagerOptions["transports"]>;
type Mount = (sessions: SessionClient) => Parameters<Server["engine"]["use"]>[0];

const TRANSPORTS: [string, string[]][] = [
  ["the default transports", ["polling", "websocket"]],
  ["long polling", ["polling"]],
  ["WebSocket", ["websocket"]],
];

const MOUNTS = {
  "auth.require()": (sessions) => coatcheck(sessions).require(),
  auth: (sessions) => coatcheck(sessions),
  "the replacement": (sessions) =>
    session(sessions, { subject: "passport", cookie: { secure: true } }),
  "a middleware for handshakes only": (sessions) => {
    const auth = coatcheck(sessions).require();
    return (request: Request, response: Response, next: () => void) => {
      if (request.url.includes("sid=")) next();
      else auth(request, response, next);
    };
  },
} satisfies Record<string, Mount>;

afterEach(stopSending);

async function start(mount: Mount, options?: Partial<ServerOptions>) {
  const user = await startUser();
  const server = createServer();
  const sockets = new Server(server, options);
  sockets.engine.use(mount(user.sessions));
  const origin = `http://127.0.0.1:${await listen(server)}`;
  onTestFinished(() => {
    sockets.engine.close();
  });
  return { ...user, sockets, origin };
}

function dial(site: { origin: string; headers: Record<string, string> }, transports: Transports) {
  const client = io(site.origin, {
    transports,
    extraHeaders: site.headers,
    reconnection: false,
    forceNew: true,
  });
  onTestFinished(() => {
    client.close();
  });
  return client;
}

function passOn(_request: unknown, _response: unknown, next: () => void): void {
  next();
}

async function connect(mount: Mount, transports: Transports) {
  const site = await start(mount);
  const accepted = new Promise<Socket>((resolve) => site.sockets.on("connection", resolve));
  const client = dial(site, transports);
  const socket = await accepted;
  await eventually(() => client.connected && socket.conn.transport.name === transports.at(-1));
  return { ...site, client, socket };
}

describe.for(TRANSPORTS)("over %s", ([, transports]) => {
  it.for(Object.entries(MOUNTS))("%s disconnects a plain handler at a ban", async ([, mount]) => {
    const { client, socket, ban, followers } = await connect(mount, transports);
    let ticks = 0;
    client.on("tick", () => ticks++);
    keepSending(() => socket.emit("tick"));
    await eventually(() => ticks > 10);
    expect(followers()).toBe(1);

    await ban();

    await eventually(() => !client.connected && !socket.connected);
    expect(followers()).toBe(0);
  });

  it.for([true, false])(
    "warns of express-socket.io-session unless the engine has the middleware: %s",
    async (isOnEngine) => {
      const warnings: string[] = [];
      const logger = { info: () => undefined, warn: (message: string) => warnings.push(message) };
      const site = await start(isOnEngine ? MOUNTS["the replacement"] : () => passOn);
      const share = createRequire(import.meta.url)("express-socket.io-session") as (
        middleware: unknown,
      ) => () => void;
      site.sockets.use(
        share(session(site.sessions, { subject: "passport", cookie: { secure: true }, logger })),
      );

      const client = dial(site, transports);
      await eventually(() => client.connected);

      expect([warnings, site.followers()]).toEqual(
        isOnEngine ? [[], 1] : [["cannot close a Socket.IO connection when its session ends"], 0],
      );
    },
  );

  it("delivers the last message of a handler that follows the session itself", async () => {
    const { client, socket, ban, followers } = await connect(MOUNTS.auth, transports);
    const follow = (socket.request as Request).coatcheck.follow();
    socket.conn.on("close", () => {
      follow.close();
    });
    follow.signal.addEventListener("abort", () => {
      socket.emit("bye");
      socket.conn.close(true);
    });
    const bye = new Promise((resolve) =>
      client.on("bye", () => {
        resolve("bye");
      }),
    );
    await eventually(() => socket.conn.transport.writable);
    expect(followers()).toBe(1);

    await ban();

    expect(await bye).toBe("bye");
  });

  it("disconnects a handler that follows the session but only says goodbye", async () => {
    const { client, socket, ban } = await connect(MOUNTS.auth, transports);
    const seen: string[] = [];
    (socket.request as Request).coatcheck
      .follow()
      .signal.addEventListener("abort", () => socket.emit("bye"));
    socket.on("reply", () => seen.push("reply"));
    client.on("bye", () => {
      seen.push("bye");
      client.emit("reply");
    });

    await ban();

    await eventually(() => !client.connected && !socket.connected);
    expect(seen).toEqual(["bye"]);
  });

  it.for(["client", "server", "network"] as const)(
    "stops following when the %s ends the connection",
    async (side) => {
      const { client, socket, sockets, followers } = await connect(MOUNTS.auth, transports);
      await eventually(() => socket.conn.transport.writable);

      if (side === "client") client.close();
      else if (side === "server") socket.disconnect(true);
      else if (transports.at(-1) === "polling")
        (sockets.httpServer as ReturnType<typeof createServer>).closeAllConnections();
      else (Reflect.get(socket.conn.transport, "socket") as { terminate(): void }).terminate();

      // Without a sign of the end, the follower would remain for Engine.IO's 45 s.
      expect(await eventually(() => followers() === 0, { timeoutMs: 30_000 })).toBe(true);
    },
  );

  it("keeps a connection whose handler has opted out", async () => {
    const user = await connect(MOUNTS["the replacement"], transports);
    user.socket.on("ping", (reply: (text: string) => void) => {
      reply("pong");
    });
    await (user.socket.request as Request).coatcheck.require({ follow: false });
    expect(user.followers()).toBe(0);

    await user.banAndWait();

    expect(await user.client.emitWithAck("ping")).toBe("pong");
  });
});

describe("a client that polls by hand", () => {
  async function handshake(query: string, options?: Partial<ServerOptions>) {
    const site = await start(MOUNTS.auth, {
      allowEIO3: true,
      httpCompression: { threshold: 0 },
      ...options,
    });
    const url = `${site.origin}/socket.io/?transport=polling&${query}`;
    const received: unknown[] = [];
    let sid = "";
    site.sockets.engine.on("connection", (connection: Socket["conn"]) => {
      sid = Reflect.get(connection, "id") as string;
      connection.on("message", (message) => received.push(message));
    });
    await (await fetch(url, { headers: site.headers })).text();
    return { ...site, received, url: `${url}&sid=${sid}` };
  }

  it.for(["EIO=4", "EIO=3", "EIO=4&j=0"])(
    "with %s is disconnected between two polls, and cannot continue without its cookie",
    async (query) => {
      const { url, sockets, received, ban, followers } = await handshake(query);
      expect(followers()).toBe(1);

      await ban();

      await eventually(() => sockets.engine.clientsCount === 0, { timeoutMs: 30_000 });
      await expect(fetch(url, { method: "POST", body: "40" })).rejects.toThrow("fetch failed");
      expect(received).toEqual([]);
    },
  );

  it("cannot continue through a router that passes it to Engine.IO later", async () => {
    const { sockets, headers, ban } = await start(MOUNTS.auth);
    const router = createServer((request, response) => {
      setImmediate(() => {
        sockets.engine.handleRequest(request, response);
      });
    });
    const url = `http://127.0.0.1:${await listen(router)}/?transport=polling&EIO=4`;
    const open = await (await fetch(url, { headers })).text();
    const { sid } = JSON.parse(open.slice(1)) as { sid: string };

    await ban();

    await eventually(() => sockets.engine.clientsCount === 0, { timeoutMs: 30_000 });
    await expect(fetch(`${url}&sid=${sid}`)).rejects.toThrow("fetch failed");
  });

  it("leaves no follower if it never returns", async () => {
    const { followers } = await handshake("EIO=4", { pingInterval: 100, pingTimeout: 100 });

    expect(await eventually(() => followers() === 0)).toBe(true);
  });

  it("leaves no follower if Engine.IO refuses its handshake", async () => {
    const { followers } = await handshake("EIO=3", { allowEIO3: false });

    expect(await eventually(() => followers() === 0, { timeoutMs: 30_000 })).toBe(true);
  });
});
