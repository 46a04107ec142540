// The application that runs on express-session and on the replacement.

import { IncomingMessage, type ServerResponse } from "node:http";
import { Socket } from "node:net";
import { Readable } from "node:stream";

import type { RequestSession } from "@coatcheck/client/express";
import express, {
  type NextFunction,
  type Request,
  type RequestHandler,
  type Response,
} from "express";
import cloneDeep from "lodash/cloneDeep.js";
import passports from "passport";

import type { Exchange, Handle, Listener, Profile, User, View } from "./exchange.ts";
import type { Operation, Program } from "./program.ts";

/** One instance's session middleware, and what its handlers need to know. */
interface Instance {
  readonly middleware: RequestHandler;
  readonly userKey: Program["userKey"];
  readonly inspect: (coatcheck: RequestSession) => Partial<View>;
}

const PLANNED = new Error("planned");
/** A socket cannot set a cookie, so its handler only changes the data of a logged-in user. */
const SOCKET_OPERATIONS = ["write", "push", "delete", "count-visit", "grant", "reload"];

const COPIES: Record<Extract<Operation, { do: "copy" }>["via"], (session: object) => unknown> = {
  data: dataOf,
  spread: (session) => ({ ...session }),
  json: (session): unknown => JSON.parse(JSON.stringify(session)),
  "structured-clone": (session) => structuredClone({ ...session }),
  lodash: cloneDeep,
};

const served = new WeakMap<IncomingMessage, readonly [Exchange, Instance]>();

const passport = new passports.Passport();
passport.serializeUser((user, done) => {
  done(null, user);
});

const app = express()
  .set("trust proxy", true)
  .set("etag", false)
  .use((request, response, next) => {
    void served.get(request)?.[1].middleware(request, response, next);
  })
  .use(passport.initialize() as RequestHandler)
  .use(async (request, response) => {
    const [exchange, instance] = served.get(request) ?? [];
    if (exchange === undefined || instance === undefined) return;
    await exchange.handle(handleOf(request, instance, exchange));
    await respond(exchange, response);
    continueAfterResponse(exchange, request, response);
  })
  // eslint-disable-next-line max-params, @typescript-eslint/no-unused-vars -- Express knows an error middleware by its four parameters
  .use((error: Error, request: Request, response: Response, _next: NextFunction) => {
    showError(error, request, response);
  });

function showError(error: unknown, request: IncomingMessage, response: ServerResponse): void {
  const [exchange] = served.get(request) ?? [];
  if (exchange !== undefined && error !== PLANNED) exchange.failure ??= error;
  if (response.headersSent) return;
  response.statusCode = (error as { status?: number }).status ?? 500;
  response.end();
}

export function checksCredential(request: IncomingMessage): boolean {
  return served.get(request)?.[0].checksCredential === true;
}

export function serveSession(exchange: Exchange, instance: Instance): Listener {
  if (exchange.step.transport !== "http") {
    return {
      connect: () =>
        serveSocket(exchange, instance).catch((error: unknown) => {
          exchange.failure ??= error;
        }),
    };
  }
  return (request: IncomingMessage, response: ServerResponse): void => {
    served.set(request, [exchange, instance]);
    // If the error page's own save fails, the error reaches Express's final handler.
    app(request as Request, response as Response, (error: unknown) => {
      showError(error, request, response);
    });
  };
}

/** Returns the request and the response that a WebSocket library passes to the middleware. */
function handshakeOf({ step, headers: sent, address }: Exchange): readonly [object, object] {
  const headers = { ...sent, host: "shop.example", upgrade: "websocket" };
  function ignore(): void {
    // The library writes the response itself.
  }
  if (step.transport === "socket.io-session")
    return [{ headers, address, url: "/", secure: true }, { end: ignore }];
  const socket = Object.defineProperty(new Socket(), "remoteAddress", { value: address });
  const request = Object.assign(new IncomingMessage(socket), { method: "GET", url: "/", headers });
  if (step.transport === "ws") return [request, {}];
  const methods = ["setHeader", "getHeader", "removeHeader", "write", "writeHead", "end"];
  const response = Object.fromEntries(methods.map((name) => [name, ignore]));
  return [Object.assign(request, { _query: {} }), { ...response, req: request, socket }];
}

async function serveSocket(exchange: Exchange, instance: Instance): Promise<void> {
  const [request, response] = handshakeOf(exchange) as readonly [Request, Response];
  await call(instance, "middleware", request, response);
  exchange.follow = (request as Partial<Request>).coatcheck?.follow();
  await exchange.handle(handleOf(request, instance, exchange));
  if (exchange.performed.length > 0) await call(request.session, "save");
}

export function userIn(data: object | undefined, userKey: Program["userKey"]): User | undefined {
  return (data as Partial<Record<string, { user?: User }>> | undefined)?.[userKey]?.user;
}

/** Copies a session's data in the form that a store would return. */
export function dataOf(session: object | null | undefined): Record<string, unknown> | undefined {
  if (session === undefined || session === null) return undefined;
  const entries = Object.entries(session).filter(([key]) => key !== "cookie");
  return JSON.parse(JSON.stringify(Object.fromEntries(entries))) as Record<string, unknown>;
}

function handleOf(request: Request, { userKey, inspect }: Instance, exchange: Exchange): Handle {
  const optional = request as Partial<Request>;
  return {
    view: () => {
      const data = dataOf(optional.session);
      return {
        data,
        user: userIn(data, userKey),
        sessionID: request.sessionID,
        maxAge: optional.session?.cookie.originalMaxAge,
        ...(optional.coatcheck && inspect(optional.coatcheck)),
      };
    },
    supports: (operation) => {
      if (exchange.step.transport !== "http")
        return SOCKET_OPERATIONS.includes(operation.do) && exchange.first?.user !== undefined;
      if ("user" in operation && operation.user === "same" && !userIn(optional.session, userKey))
        return false;
      // Two changes of the user before a save can cancel out, which would not be a new login.
      if (operation.do === "assign-user" && exchange.did("assign-user", "delete-user"))
        return false;
      // No store promises that a read sees a save which has not called back.
      if (
        operation.do === "store-get" &&
        exchange.performed.some((each) => "waits" in each && !each.waits)
      )
        return false;
      // An application rotates the token of a user whom it has already authenticated.
      const isKnown =
        exchange.first?.user !== undefined &&
        !exchange.did("regenerate", "copy", "logout", "store-destroy");
      if (operation.do === "rotate" && !isKnown) return false;
      return Boolean(optional.session);
    },
    apply: (operation, user) => apply(request, operation, { user, userKey, exchange }),
  };
}

/** Calls a method that takes a callback. */
async function call(target: object, method: string, ...args: unknown[]): Promise<unknown> {
  const run = Reflect.get(target, method) as (...all: unknown[]) => void;
  return await new Promise((resolve, reject) => {
    run.call(target, ...args, (error?: Error | null, result?: unknown) => {
      if (error) reject(error);
      else resolve(result ?? undefined);
    });
  });
}

async function apply(
  request: Request,
  operation: Operation,
  {
    user,
    userKey,
    exchange,
  }: Pick<Instance, "userKey"> & { user: User | undefined; exchange: Exchange },
): Promise<unknown> {
  const { session } = request;
  const values = session as unknown as Record<string, unknown>;
  async function regenerate(data: object): Promise<boolean> {
    await call(session, "regenerate");
    return Object.assign(request.session, data) !== session;
  }
  function profile(role: string): Profile {
    return { role, source: `request ${exchange.number}`, activity: { visits: 0 } };
  }
  switch (operation.do) {
    case "grant":
      return Reflect.set(values, "profile", profile("admin"));
    case "count-visit":
      return (((values["profile"] ??= profile("guest")) as Profile).activity.visits += 1);
    case "write":
      return Reflect.set(values, operation.key, structuredClone(operation.value));
    case "push":
      return ((values["list"] ??= []) as number[]).push(1);
    case "delete":
      return Reflect.deleteProperty(values, operation.key);
    case "save":
      if (operation.waits) return await call(session, "save");
      session.save();
      return undefined;
    case "reload":
    case "regenerate":
    case "destroy":
      return await call(session, operation.do);
    case "touch":
      session.touch();
      return undefined;
    case "copy":
      return await regenerate(
        Object.assign(COPIES[operation.via](session) as object, user && { [userKey]: { user } }),
      );
    case "unset":
      return Reflect.set(request, "session", null);
    case "login":
      if (userKey === "passport")
        return await call(request, "login", user, { keepSessionInfo: operation.keepsData });
      await regenerate({ ...(operation.keepsData && dataOf(session)), [userKey]: { user } });
      return await call(request.session, "save");
    case "logout":
      if (userKey === "passport")
        return await call(request, "logout", { keepSessionInfo: operation.keepsData });
      return await regenerate({ ...(operation.keepsData && dataOf(session)), [userKey]: {} });
    case "assign-user":
      return Reflect.set(values, userKey, { user });
    case "delete-user":
      return Reflect.deleteProperty(values, userKey);
    case "rotate":
      await (request as Partial<Request>).coatcheck?.rotate({ trigger: operation.trigger });
      return undefined;
    case "max-age":
      return operation.asDate && operation.ms !== null
        ? Reflect.set(session.cookie, "expires", new Date(Date.now() + operation.ms))
        : Reflect.set(session.cookie, "maxAge", operation.ms);
    case "store-get":
      return dataOf((await call(request.sessionStore, "get", request.sessionID)) as object | null);
    case "store-destroy":
      return await call(request.sessionStore, "destroy", request.sessionID);
  }
}

async function respond(exchange: Exchange, response: Response): Promise<void> {
  const responders: Record<Exchange["step"]["respond"], () => unknown> = {
    json: () => response.json({ ok: true }),
    end: () => response.cookie("own", "1").end("ZW5k", "base64"),
    redirect: () => {
      response.redirect(303, "/next");
    },
    "write-head": () => response.writeHead(201, "Made", { "x-own": "1" }).end(Buffer.from("made")),
    chunks: async () => {
      await call(response, "write", "one");
      response.write("two");
      response.end("three");
    },
    pipe: () => Readable.from(["a", "b".repeat(20_000), "c"]).pipe(response),
    flush: async () => {
      response.writeHead(200).flushHeaders();
      await Promise.race([
        exchange.headersArrived(),
        new Promise((end) => response.once("close", end)),
      ]);
      response.end("event");
    },
    "no-content": () => response.sendStatus(204),
    error: () => Promise.reject(PLANNED),
  };
  const pending = responders[exchange.step.respond]();
  if (pending instanceof Promise) await pending;
}

function continueAfterResponse(
  { step, results }: Exchange,
  request: Request,
  response: Response,
): void {
  // A pipe has not begun to write yet.
  if (step.respond === "pipe") return;
  results.push({ headersSent: response.headersSent });
  if (step.afterwards === "throw") throw PLANNED;
  if (step.afterwards === "end") response.end();
  if (step.afterwards === "write") Object.assign(Object(request.session) as object, { late: 1 });
  if (step.afterwards !== "header") return;
  try {
    response.setHeader("x-own", "late");
  } catch (error) {
    results.push(Reflect.get(error as Error, "code"));
  }
}
