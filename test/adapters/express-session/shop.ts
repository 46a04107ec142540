import { promisify } from "node:util";

import { sessionIdOf } from "@coatcheck/client";
import { session, SessionStore, type SessionOptions } from "@coatcheck/client/express-session";
import type { Request, RequestHandler } from "express";
import expressSession from "express-session";
import { onTestFinished, vi } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";
import { connect } from "../web/site.ts";
import { type Routes, startApplication } from "./application.ts";
import { Visitor } from "./visitor.ts";

/** Starts an authority and two instances of the application, each with its own client. */
export async function openShop(options: Partial<SessionOptions> = {}, routes?: Routes) {
  const clock = new ShiftedClock();
  const authority = await deployment.startAuthority({
    clock,
    policies: {
      bound: { binding: { deviceId: "enforce" } },
      strong: { minAal: 2 },
      recent: { maxAuthAgeMs: 300_000, idleTimeoutMs: 7_200_000 },
      secrets: { maxPrivateAttributeBytes: 1_024, idleTimeoutMs: 7_200_000 },
    },
  });
  /** Starts a further instance, such as one of a later deployment. */
  async function start(
    overrides: Partial<SessionOptions> = {},
    client = connect(authority.address, clock),
  ) {
    const middleware = session(client, {
      subject: "passport",
      saveUninitialized: false,
      clock,
      ...options,
      ...overrides,
    });
    return await startApplication(middleware, routes);
  }
  const visitor = new Visitor([await start(), await start()]);
  const sessions = connect(authority.address, clock);
  /** Returns the visitor's session as the authority has it now. */
  async function stored(of = visitor) {
    return await sessions.get(sessionIdOf(of.token ?? "") ?? "");
  }
  return { authority, clock, sessions, visitor, stored, start };
}

/** Starts the application with express-session and with its replacement, on one old store. */
export async function openMigration(
  overrides: Partial<SessionOptions> = {},
  routes?: Routes,
  oldStore: expressSession.Store = new expressSession.MemoryStore(),
) {
  const shop = await openShop({}, routes);
  const { cookie, name } = overrides;
  const options = { secret: "old", cookie, name, resave: false, saveUninitialized: false };
  const oldOptions = { ...options, store: oldStore } as expressSession.SessionOptions;
  const old = await startApplication(expressSession(oldOptions), routes);
  const store = new SessionStore(shop.sessions, { oldStore });
  const newOptions = { ...options, secret: ["new", "old"], store, ...overrides };
  const current = await shop.start(newOptions, shop.sessions);
  const { visitor } = shop;
  visitor.instances = [old];
  async function at(instance: typeof old, path = "/", browser = visitor) {
    browser.instances = [instance];
    return await browser.open(path);
  }
  return { ...shop, oldStore, store, newOptions, old, current, at };
}

/** Returns a route that changes the session and then redirects to the home page. */
export function changing(change: (request: Request) => unknown): RequestHandler {
  return async (request, response) => {
    await change(request);
    response.redirect("/");
  };
}

export async function call(request: Request, method: "save" | "reload" | "regenerate" | "destroy") {
  await promisify((done: (error?: Error) => void) => request.session[method](done))();
}

/** Regenerates the session and copies its data, as applications do against session fixation. */
export async function renew(request: Request) {
  const values = Object.fromEntries(Object.entries(request.session));
  await call(request, "regenerate");
  Object.assign(request.session, values);
}

export function userIdOf(values: Record<string, unknown>) {
  return values["userId"];
}

export function collectWarnings(): string[] {
  const warnings: string[] = [];
  const spy = vi.spyOn(process, "emitWarning").mockImplementation((text) => {
    warnings.push(String(text));
  });
  onTestFinished(() => {
    spy.mockRestore();
  });
  return warnings;
}

/** A middleware that holds one request until the test releases it. */
export function pause() {
  let release: () => void = () => undefined;
  let handler: RequestHandler = () => undefined;
  const reached = new Promise<void>((resolve) => {
    handler = (_request, _response, next) => {
      release = next;
      resolve();
    };
  });
  return {
    handler,
    reached,
    release: () => {
      release();
    },
  };
}
