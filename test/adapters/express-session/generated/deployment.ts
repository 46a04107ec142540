// Turns a program's options into the two instances of an application.

import type { SessionActions } from "#client/web/session-actions.ts";
import type { SessionClient } from "@coatcheck/client";
import type { RequestSession } from "@coatcheck/client/express";
import type { LoginDetails } from "@coatcheck/client/express-session";
import expressSession from "express-session";

import type { SharedContext } from "./context.ts";
import type { Exchange, Listener, User, View } from "./exchange.ts";
import type { OldStore } from "./old-store.ts";
import { servePlain } from "./plain-application.ts";
import { MINUTE, type Options, type Program } from "./program.ts";
import { checksCredential, serveSession, userIn } from "./session-application.ts";

export const SECRET = "a secret of the application";
/** The application reports it only in a program that revokes a device. */
export const DEVICE_ID = "laptop";

export interface RunContext {
  readonly shared: SharedContext;
  readonly program: Program;
  readonly oldStore: OldStore;
  /** Chooses the ids of express-session. */
  readonly genid?: () => string;
  /** Returns what the application reports about a user's login. */
  readonly termsOf: (user: User | undefined) => LoginDetails | undefined;
}

/** One instance, as the browser and the operator use it. */
export interface AppInstance {
  listener(exchange: Exchange): Promise<Listener> | Listener;
  /** Calls `destroy` on the store that the application passes to its middleware. */
  readonly destroy?: (sessionID: string) => Promise<unknown>;
}

function sharedOptions({ adapter, name }: Program, { rolling, saveUninitialized, unset }: Options) {
  const oldName = adapter === "express-session" ? name : "connect.sid";
  return { secret: SECRET, name: oldName, resave: false, rolling, saveUninitialized, unset };
}

/** express-session. Before a move, its cookie has express-session's default attributes. */
export function deployOriginal(context: RunContext, options: Options): AppInstance {
  const { program, oldStore, genid } = context;
  const { sameSite, userKey } = program;
  const cookie = {
    ...(options.maxAge !== null && { maxAge: options.maxAge }),
    ...(program.oldStore === "none" && { secure: true, sameSite }),
  };
  const middleware = expressSession({
    ...sharedOptions(program, options),
    cookie,
    store: oldStore,
    ...(genid && { genid }),
  });
  return {
    listener: (exchange) => serveSession(exchange, { middleware, userKey, inspect: () => ({}) }),
    destroy: (sessionID) => oldStore.destroy(sessionID),
  };
}

export function deployCoatcheck(
  context: RunContext,
  options: Options,
  sessions: SessionClient,
): AppInstance {
  const { shared, program, termsOf } = context;
  const { adapter, sameSite, userKey } = program;
  const { sdk, clock } = shared;
  const oldStore = program.oldStore === "none" ? undefined : context.oldStore;
  const common = { clock, ...(options.rotates && { rotation: { everyMs: MINUTE } }) };
  function inspect(coatcheck: RequestSession): Partial<View> {
    const { session, validation } = coatcheck;
    // `forwardingHeaders` would throw between a handler's change of the user and its save.
    const actions = coatcheck.constructor as typeof SessionActions;
    return { session, validation, token: session && actions.stateOf(coatcheck).token };
  }
  if (adapter !== "express-session") {
    const imported = {
      ...sdk.express.expressSessionCookie(SECRET),
      keep: program.oldStore === "full",
    };
    const gate = { ...common, cookie: { sameSite }, ...(oldStore && { imported }) };
    const instance = { adapter, sessions, options: gate, termsOf, inspect };
    return { listener: (exchange) => servePlain(shared, exchange, instance) };
  }
  // A release without `SessionStore` takes the old store itself.
  const { SessionStore } = sdk.replacement as Partial<typeof sdk.replacement>;
  const store = SessionStore
    ? new SessionStore(sessions, { ...(oldStore && { oldStore }) })
    : oldStore;
  const hasDevice = program.steps.some(
    (step) => step.do === "request" && step.revocation?.scope.endsWith("device") === true,
  );
  const middleware = sdk.replacement.session(sessions, {
    ...sharedOptions(program, options),
    ...common,
    store,
    cookie: { maxAge: options.maxAge, secure: true, sameSite },
    // The cross-site requests stand for callbacks, which an application exempts from the origin check.
    csrf: { exempt: ({ headers }) => headers["sec-fetch-site"] === "cross-site" },
    login: (values) => termsOf(userIn(values, userKey)),
    ...(program.oldStore === "disable-touch" && { acknowledgeDropped: ["disableTouch" as const] }),
    ...(hasDevice && { binding: () => ({ deviceId: DEVICE_ID }) }),
    ...(options.guardsLogin && { guardLogin: checksCredential }),
    subject: options.hasSubject ? (values) => userIn(values, userKey)?.id : "passport",
  });
  return {
    listener: (exchange) => serveSession(exchange, { middleware, userKey, inspect }),
    ...(store && { destroy: (sessionID: string) => store.destroy(sessionID) }),
  };
}

/** Copies the old store's logins to the authority, as `coatcheck import` does for a plain adapter. */
export async function importSessions({ shared, program, oldStore }: RunContext): Promise<void> {
  for (const [id, record] of await oldStore.records()) {
    const user = userIn(record, program.userKey);
    if (user === undefined) continue;
    const attributes = { user: JSON.stringify(user) };
    await shared.clients[0].importSession(id, {
      subject: String(user.id),
      policy: "long",
      attributes,
    });
  }
}
