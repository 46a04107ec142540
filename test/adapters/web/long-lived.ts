import { once } from "node:events";
import type { Server } from "node:http";
import type { Http2Server } from "node:http2";
import type { AddressInfo, Socket } from "node:net";

import { onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { onNode } from "./frameworks/http.ts";
import { connect, openSite } from "./site.ts";

/** Logs a user in. The ban comes from another service, so it reaches `sessions` only as an event. */
export async function startUser() {
  const { authority, sessions } = await openSite(onNode);
  const admin = connect(authority.address);
  const { token } = await admin.create({ subject: "ada" });
  await sessions.ready();
  return {
    sessions,
    admin,
    headers: { cookie: `__Host-session=${token.reveal()}` },
    ban: () => admin.revokeSubject("ada"),
    followers: () => sessions.status().followers,
    /** Bans the user, and waits until the application's client has seen it. */
    async banAndWait() {
      await admin.revokeSubject("ada");
      await eventually(async () => (await sessions.validate(token)).kind === "invalid");
    },
  };
}

/** Listens on a free port until the test ends, and then also closes the upgraded sockets. */
export async function listen(server: Server | Http2Server): Promise<number> {
  const sockets: Socket[] = [];
  server.on("connection", (socket: Socket) => sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return (server.address() as AddressInfo).port;
}

const timers = new Set<NodeJS.Timeout>();

/** Calls `send` every few ms until `stopSending`, as a handler does that never cleans up. */
export function keepSending(send: () => unknown): void {
  timers.add(setInterval(send, 5));
}

export function stopSending(): void {
  for (const timer of timers) clearInterval(timer);
  timers.clear();
}
