import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";

import { session } from "@coatcheck/client/express-session";
import type { Request } from "express";
import { Server } from "socket.io";
import { io as dial } from "socket.io-client";
import { expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { connect } from "../web/site.ts";
import { startApplication } from "./application.ts";
import { openShop } from "./shop.ts";

it.each(["polling", "websocket"])(
  "shares req.session with Socket.IO over %s",
  async (transport) => {
    const { authority, sessions, visitor, stored } = await openShop();
    await visitor.logIn(7);
    const middleware = session(connect(authority.address), { subject: "passport" });
    const server = await startApplication(middleware);
    const io = new Server(server);
    io.engine.use(middleware);
    // The socket must outlive its session, to show that a save cannot restore that.
    io.use((socket, next) => {
      (socket.request as Request).coatcheck.require({ follow: false }).then(() => {
        next();
      }, next);
    });
    io.on("connection", (socket) => {
      const request = socket.request as Request;
      socket.on("add", (cart: string, reply: (failure: string) => void) => {
        request.session.reload((failure?: Error) => {
          request.session.cart = cart;
          request.session.save((error?: Error) => {
            reply((failure ?? error)?.name ?? "saved");
          });
        });
      });
    });
    const client = dial(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
      transports: [transport],
      extraHeaders: {
        cookie: `__Host-session=${visitor.token ?? ""}`,
        "x-forwarded-proto": "https",
      },
    });
    onTestFinished(() => {
      client.close();
    });
    await new Promise<void>((resolve, reject) =>
      client.on("connect", resolve).on("connect_error", reject),
    );

    expect(await client.emitWithAck("add", "coat")).toBe("saved");
    await sessions.revokeSubject("7");
    expect(await client.emitWithAck("add", "hat")).toBe("SessionRefusal");

    expect((await stored()).attributes.get("cart")).toBe("coat");
    expect((await sessions.list("7")).sessions).toEqual([]);
  },
);

it("shows the user to express-socket.io-session, which saves a change and survives an outage", async () => {
  const { authority, visitor, stored } = await openShop();
  await visitor.logIn(7);
  const sessions = connect(authority.address);
  const server = await startApplication(session(sessions, { subject: "passport" }));
  const share = createRequire(import.meta.url)("express-socket.io-session") as (
    ...args: unknown[]
  ) => () => void;
  new Server(server)
    .use(share(session(sessions, { subject: "passport" }), { autoSave: true }))
    .on("connection", (socket) => {
      socket.on("add", (cart: string, reply: (passport: unknown) => void) => {
        const values = Reflect.get(socket.handshake, "session") as Record<string, unknown>;
        values["cart"] = cart;
        reply(values["passport"]);
      });
    });
  async function add(cart: string): Promise<unknown> {
    const client = dial(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
      extraHeaders: {
        cookie: `__Host-session=${visitor.token ?? ""}`,
        "x-forwarded-proto": "https",
      },
      forceNew: true,
    });
    onTestFinished(() => {
      client.close();
    });
    return await client.emitWithAck("add", cart);
  }

  expect(await add("coat")).toEqual({ user: 7 });
  await eventually(async () => (await stored()).attributes.get("cart") === "coat");

  await sessions.close();
  expect(await add("hat")).toBeNull();
});
