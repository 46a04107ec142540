import { sessionIdOf } from "@coatcheck/client";
import { session, type SessionOptions } from "@coatcheck/client/express-session";
import { startTestAuthority } from "@coatcheck/server/testing";
import type { RequestHandler } from "express";
import { onTestFinished } from "vitest";

import { connect } from "../web/site.js";
import { type Routes, startApplication } from "./application.js";
import { Visitor } from "./visitor.js";

/** Starts an authority and two instances of the application, each with its own client. */
export async function openShop(options: SessionOptions = {}, routes?: Routes) {
  const authority = await startTestAuthority({
    // With a short bound, a busy machine would make responses too old to be used.
    maxStalenessMs: 30_000,
    limits: { eventLoopDelayMaxMs: 0 },
  });
  onTestFinished(() => authority.close());
  async function start() {
    const middleware = session(connect(authority.address), {
      saveUninitialized: false,
      ...options,
    });
    return await startApplication(middleware, routes);
  }
  const visitor = new Visitor([await start(), await start()]);
  const sessions = connect(authority.address);
  /** Returns the visitor's session as the authority has it now. */
  async function stored(of = visitor) {
    return await sessions.get(sessionIdOf(of.token ?? "") ?? "");
  }
  return { authority, sessions, visitor, stored };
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
