import type { Server as HttpServer } from "node:http";
import type { AddressInfo } from "node:net";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/express";
import { session, type SessionOptions } from "@coatcheck/client/express-session";
import type { Request, RequestHandler } from "express";
import { Server } from "socket.io";
import { io as dial } from "socket.io-client";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { connect } from "../web/site.ts";
import { startApplication } from "./application.ts";
import { collectWarnings, openMigration, openShop } from "./shop.ts";
import type { Visitor } from "./visitor.ts";

/** Serves sockets that save their session at each message, after the method that it names. */
async function serveSockets(middleware: RequestHandler): Promise<HttpServer> {
  const server = await startApplication(middleware);
  const io = new Server(server);
  io.engine.use(middleware);
  io.on("connection", (socket) => {
    socket.on(
      "save",
      (method: "touch" | "resetMaxAge" | "maxAge" | "", reply: (result: string) => void) => {
        const { session: values } = socket.request as Request;
        if (method === "maxAge") values.cookie.maxAge = 600_000;
        else if (method !== "") values[method]();
        values.save((error?: Error) => {
          reply(error?.message ?? "saved");
        });
      },
    );
  });
  return server;
}

function open(server: HttpServer, visitor?: Visitor, transport = "websocket") {
  const cookie = visitor?.jar.getCookieStringSync("https://shop.example") ?? "";
  const client = dial(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
    transports: [transport],
    extraHeaders: { cookie, "x-forwarded-proto": "https" },
    forceNew: true,
  });
  onTestFinished(() => {
    client.close();
  });
  return client;
}

describe("a user who works only over a WebSocket", () => {
  const cookie = { maxAge: 600_000 };

  it.each<[string, string, Partial<SessionOptions>]>([
    ["stays logged in", "touch", {}],
    ["stays logged in", "resetMaxAge", {}],
    ["stays logged in", "maxAge", {}],
    ["is logged out", "", {}],
    ["is logged out", "touch", { passive: () => true }],
  ])("%s if each message uses %j and save, with %o", async (result, method, options) => {
    const { visitor, clock, sessions } = await openShop({ cookie });
    await visitor.logIn(7);
    const server = await serveSockets(
      session(sessions, { subject: "passport", cookie, clock, ...options }),
    );
    const client = open(server, visitor);
    expect(await client.emitWithAck("save", method)).toBe("saved");

    clock.shiftMs += 400_000;
    expect(await client.emitWithAck("save", method)).toBe("saved");
    // Closing reports the pending touches.
    await eventually(() => sessions.status().inFlight === 0);
    await sessions.close();
    clock.shiftMs += 300_000;

    const { user } = await visitor.open();
    expect(user === undefined ? "is logged out" : "stays logged in").toBe(result);
  });

  it("keeps a guest's session alive too", async () => {
    const { visitor, clock, sessions } = await openShop({ cookie, saveUninitialized: true });
    await visitor.open();
    const client = open(
      await serveSockets(session(sessions, { subject: "passport", cookie, clock })),
      visitor,
    );
    await client.emitWithAck("save", "");
    const validate = vi.spyOn(sessions, "validate");

    expect(await client.emitWithAck("save", "touch")).toBe("saved");

    expect(validate.mock.results).toHaveLength(1);
    expect(await validate.mock.results[0]?.value).toMatchObject({
      kind: "valid",
      session: { subject: "" },
    });
  });

  it("sends one report at a time, and saves although the report fails or hangs", async () => {
    const { visitor, sessions } = await openShop();
    await visitor.logIn(7);
    const client = open(await serveSockets(session(sessions, { subject: "passport" })), visitor);
    await client.emitWithAck("save", "");
    const validate = vi
      .spyOn(sessions, "validate")
      .mockRejectedValueOnce(new Error("Broken"))
      .mockReturnValueOnce(new Promise<never>(() => undefined));

    // The last two touches find a report in flight.
    for (const method of ["touch", "", "touch", "", "touch", "touch"])
      expect(await client.emitWithAck("save", method)).toBe("saved");

    expect(validate).toHaveBeenCalledTimes(2);
  });

  it("is the cause of one warning once the socket's token has been replaced", async () => {
    const { visitor, sessions, clock } = await openShop();
    await visitor.logIn(7);
    const logger = { info: vi.fn(), warn: vi.fn() };
    const client = open(
      await serveSockets(session(sessions, { subject: "passport", logger, clock })),
      visitor,
    );
    await client.emitWithAck("save", "");
    collectWarnings();
    await sessions.rotate(visitor.token ?? "", { trigger: "privilege-change" });

    for (const method of ["touch", "touch"])
      expect(await client.emitWithAck("save", method)).toBe("saved");

    await eventually(() => logger.warn.mock.calls.length > 0);
    expect(logger.warn.mock.calls).toEqual([
      [expect.stringContaining("has been replaced"), expect.anything()],
    ]);
  });

  it("keeps the old record of a moved session alive", async () => {
    const { visitor, sessions, newOptions, oldStore, at, current } = await openMigration();
    await visitor.logIn(7);
    await at(current);
    const client = open(
      await serveSockets(session(sessions, { subject: "passport", ...newOptions })),
      visitor,
    );
    await client.emitWithAck("save", "");
    const touch = vi.spyOn(oldStore, "touch");

    expect(await client.emitWithAck("save", "touch")).toBe("saved");

    await expect.poll(() => touch.mock.calls, { timeout: 10_000 }).toHaveLength(1);
  });
});

it.each(["websocket", "polling"])(
  "warns once if 30 guests save over %s, with advice for a socket",
  async (transport) => {
    const { sessions } = await openShop();
    const logger = { info: vi.fn(), warn: vi.fn() };
    const warnings = collectWarnings();
    const advice: unknown = expect.stringMatching(/from a socket\. .* HTTP request/);

    for (const options of [{}, { logger }]) {
      const server = await serveSockets(session(sessions, { subject: "passport", ...options }));
      const guests = Array.from({ length: 30 }, () => open(server, undefined, transport));
      const results = await Promise.all(guests.map((guest) => guest.emitWithAck("save", "")));
      expect([...new Set(results)]).toEqual([advice]);
    }

    expect(warnings).toEqual([advice, advice]);
    expect(logger.warn.mock.calls).toEqual([[expect.any(String), { cause: advice }]]);
  },
);

it.each([
  ["the replacement", (sessions: SessionClient) => session(sessions, { subject: false })],
  ["the Express adapter", coatcheck],
])("names the response that a WebSocket lacks, in %s", async (_, create) => {
  const middleware = create(connect("127.0.0.1:1")) as RequestHandler;
  const server = await startApplication(middleware);
  new Server(server).use(({ request }, next) => {
    middleware(request as Request, (request as Request).res as never, next as never);
  });

  const error = await new Promise<Error>((resolve) => open(server).on("connect_error", resolve));

  expect(error.message).toMatch(/^Invalid response: .*io\.engine\.use.*received undefined/);
});

it("explains that io.use passes no response", () => {
  const middleware = session(connect("127.0.0.1:1"), { subject: false }) as (
    ...input: unknown[]
  ) => void;

  expect(() => {
    middleware({ handshake: {} }, () => undefined);
  }).toThrow(/^Invalid response: .*io\.engine\.use.*received a function/);
});
