// The same applications run on a release's adapters and on the current ones. For each visitor and
// action, whether the handler returns or throws, the current result must contain the release's.

import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { promisify } from "node:util";

import type { CreateOptions, SessionClient } from "@coatcheck/client";
import type * as Cookies from "@coatcheck/client/cookies";
import type * as ForExpressSession from "@coatcheck/client/express-session";
import type * as ForGrpc from "@coatcheck/client/grpc";
import type { RequestSession } from "@coatcheck/client/http";
import * as grpc from "@grpc/grpc-js";
import express, { type Request } from "express";
import { describe, expect, it, onTestFinished } from "vitest";

import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { listenDuringTest } from "../kit/network/listen.ts";
import { type Application, SITES } from "./support/applications.ts";
import { Build, CURRENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const SECRETS = ["s".repeat(32)];
const OPTIONS = { cookie: { recoveryPath: "/recover" }, csrf: { secrets: SECRETS } };

/** A well-formed token that no authority has issued. */
const UNKNOWN = "cc1_00000000000000000000000000000000000000000000000000000000000000000002XUhAM";

/** In 0.6.0, `ensure` and `session` did what `ensureAnySession` and `anySession` do. */
type AnyRelease = RequestSession & { readonly ensure?: RequestSession["ensureAnySession"] };

const ACTIONS: Record<string, (coatcheck: RequestSession) => unknown> = {
  read: () => undefined,
  "require more": (coatcheck) => coatcheck.require({ minAal: 2 }),
  ensure: (coatcheck: AnyRelease) => coatcheck.ensure?.() ?? coatcheck.ensureAnySession(),
  login: (coatcheck) => coatcheck.login({ subject: "bob" }),
  update: (coatcheck) => coatcheck.update({ set: { theme: "dark" } }),
  rotate: (coatcheck) => coatcheck.rotate({ trigger: "privilege-change" }),
  recover: (coatcheck) => coatcheck.recover(),
  logout: (coatcheck) => coatcheck.logout(),
};

/** The actions that each visitor tries, besides `read`. */
const VISITOR_ACTIONS: Record<string, readonly string[]> = {
  "no cookie": ["ensure", "login", "recover"],
  anonymous: ["login"],
  user: Object.keys(ACTIONS),
  bearer: ["update", "logout"],
};

const SESSION_ACTIONS: Record<string, (session: Request["session"]) => unknown> = {
  read: () => undefined,
  write: (session) => Object.assign(session, { cart: [7] }),
  login: (session) => Object.assign(session, { passport: { user: "bob" } }),
  lengthen: (session) => (session.cookie.maxAge = 7_200_000),
  regenerate: (session) => promisify(session.regenerate.bind(session))(),
  destroy: (session) => promisify(session.destroy.bind(session))(),
};

type Results = Map<string, object>;
type HeaderValues = Record<string, string>;

const authority = await CURRENT.serve(suiteDeployment());

describe.each([
  ...Object.keys(SITES).map((name) => ({ name, run: visitSite })),
  { name: "grpc", run: callService },
  { name: "express-session", run: useExpressSession },
])("the adapter $name", { timeout: 600_000 }, ({ name: adapter, run }) => {
  let current: Results | undefined;

  it.each(SUPPORTED)("behaves as in release $name", async ({ name }) => {
    const before = await run(new Build(name), adapter);
    current ??= await run(CURRENT, adapter);

    expect(new Set([...before.values()].map((each) => JSON.stringify(each))).size).toBeGreaterThan(
      5,
    );
    for (const [title, result] of before) {
      expect.soft(current.get(title), title).toMatchObject(result);
    }
  });
});

async function visitSite(build: Build, adapter: string): Promise<Results> {
  const client = await build.connect(deployment, authority);
  const { CsrfTokens } = await build.loadAdapter<typeof Cookies>("cookies");
  let handle: Application["handle"];
  const send = await serve(
    await SITES[adapter]?.({ build, client, options: OPTIONS, handle: (each) => handle(each) }),
  );

  const results: Results = new Map();
  for (const [visitor, headers] of Object.entries(visitorsOf(client, new CsrfTokens(SECRETS)))) {
    for (const [title, act] of actionsOf(visitor)) {
      handle = (coatcheck) => act(coatcheck).then(() => describeSession(coatcheck));
      results.set(`${visitor}, ${title}`, (await send("/", await headers())).result);
      if (title !== "read and return") continue;
      results.set(`${visitor}, guarded route`, (await send("/guarded", await headers())).result);
    }
  }
  return results;
}

async function callService(build: Build): Promise<Results> {
  const client = await build.connect(deployment, authority);
  const { CsrfTokens } = await build.loadAdapter<typeof Cookies>("cookies");
  const { coatcheck, coatcheckOf, toStatus } = await build.loadAdapter<typeof ForGrpc>("grpc");
  const rules = { "/Shop/Open": "optional" } as const;
  const server = new grpc.Server({ interceptors: [coatcheck(client, { ...OPTIONS, rules })] });
  const actions = new Map(withReturnAndThrow(ACTIONS));
  const handler: grpc.handleUnaryCall<string, string> = (call, respond) => {
    actions
      .get(call.request)?.(coatcheckOf(call))
      .then(
        () => {
          respond(null, describeSession(coatcheckOf(call)));
        },
        (error: unknown) => {
          respond(toStatus(error));
        },
      );
  };
  for (const path of ["/Shop/Open", "/Shop/Guarded"]) {
    server.register(path, handler, encode, String, "unary");
  }
  const bind = promisify(server.bindAsync.bind(server));
  const port = await bind("127.0.0.1:0", grpc.ServerCredentials.createInsecure());
  const caller = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
  onTestFinished(() => {
    caller.close();
    server.forceShutdown();
  });

  async function send(path: string, title: string, headers: HeaderValues) {
    const metadata = grpc.Metadata.fromHttp2Headers(headers);
    let body: string | undefined;
    const call = caller.makeUnaryRequest(path, encode, String, title, metadata, (_, response) => {
      body = response;
    });
    const cookies: string[] = [];
    call.on("metadata", (first: grpc.Metadata) =>
      cookies.push(...first.get("set-cookie").map(String)),
    );
    const [{ code, metadata: last }] = (await once(call, "status")) as [grpc.StatusObject];
    cookies.push(...last.get("set-cookie").map(String));
    return {
      code,
      body,
      refusal: last.get("coatcheck-refusal"),
      cookies: describeCookies(cookies),
    };
  }
  const results: Results = new Map();
  for (const [visitor, headers] of Object.entries(visitorsOf(client, new CsrfTokens(SECRETS)))) {
    for (const [title] of actionsOf(visitor)) {
      results.set(`${visitor}, ${title}`, await send("/Shop/Open", title, await headers()));
    }
    results.set(
      `${visitor}, guarded`,
      await send("/Shop/Guarded", "read and return", await headers()),
    );
  }
  return results;
}

async function useExpressSession(build: Build): Promise<Results> {
  const client = await build.connect(deployment, authority);
  const { session } = await build.loadAdapter<typeof ForExpressSession>("express-session");
  const actions = new Map(withReturnAndThrow(SESSION_ACTIONS));
  const app = express()
    .set("etag", false)
    .use(
      session(client, {
        ...build.passportSubject,
        saveUninitialized: false,
        cookie: { maxAge: 3_600_000, secure: true },
      }),
    )
    .use(async (request, response) => {
      const { cookie, ...values } = request.session;
      await actions
        .get(request.header("x-action") ?? "")?.(request.session)
        .catch(() => response.status(500));
      response.send(
        JSON.stringify([values, cookie.originalMaxAge, describeSession(request.coatcheck)]),
      );
    });
  const send = await serve(app);

  const results: Results = new Map();
  for (const earlier of ["read", "login"]) {
    for (const title of actions.keys()) {
      const first = await send("/", { "x-action": `${earlier} and return` });
      const second = await send("/", { "x-action": title, cookie: first.cookie });
      const { result: next } = await send("/", { cookie: `${second.cookie}; ${first.cookie}` });
      results.set(`${earlier}, then ${title}`, { ...second.result, next });
    }
  }
  return results;
}

/** The request headers of each kind of visitor. Every call makes a new session. */
function visitorsOf(
  client: SessionClient,
  csrfTokens: Cookies.CsrfTokens,
): Record<string, () => HeaderValues | Promise<HeaderValues>> {
  async function browserOf(owner: CreateOptions, isRevoked = false) {
    const { token, session } = await client.create(owner);
    if (isRevoked) await client.revoke({ token });
    const csrf = csrfTokens.issue(session.sessionId);
    const cookie = `__Host-session=${token.reveal()}; __Host-session-csrf=${csrf}`;
    return { cookie, "x-csrf-token": csrf };
  }
  const user = { subject: "ada" };
  return {
    "no cookie": () => ({}),
    "unknown token": () => ({ cookie: `__Host-session=${UNKNOWN}` }),
    anonymous: () => browserOf({ anonymous: true }),
    user: () => browserOf(user),
    revoked: () => browserOf(user, true),
    "no CSRF token": async () => ({ cookie: (await browserOf(user)).cookie }),
    "other origin": async () => ({ ...(await browserOf(user)), origin: "https://other.example" }),
    bearer: async () => ({ authorization: `Bearer ${(await client.create(user)).token.reveal()}` }),
  };
}

function actionsOf(visitor: string) {
  const names = ["read", ...(VISITOR_ACTIONS[visitor] ?? [])];
  return withReturnAndThrow(ACTIONS).filter(([title]) =>
    names.some((name) => title.startsWith(name)),
  );
}

/** Each action twice: followed by a return, and followed by an exception. */
function withReturnAndThrow<Target>(actions: Record<string, (target: Target) => unknown>) {
  return Object.entries(actions).flatMap(([name, act]) =>
    ["return", "throw"].map((ending) => {
      async function run(target: Target): Promise<void> {
        await act(target);
        if (ending === "throw") throw new Error("The handler failed");
      }
      return [[name, ending].join(" and "), run] as const;
    }),
  );
}

/** Serves a site, and returns a function that posts to it. */
async function serve(site: RequestListener | undefined) {
  const origin = `http://127.0.0.1:${await listenDuringTest(createServer(site))}`;

  return async (path: string, sent: HeaderValues) => {
    const response = await fetch(origin + path, { method: "POST", headers: sent });
    const cookies = response.headers.getSetCookie();
    const headers = [...response.headers].filter(
      ([name]) => !["date", "content-length", "set-cookie"].includes(name),
    );
    const result = {
      status: response.status,
      headers: Object.fromEntries(headers),
      cookies: describeCookies(cookies),
      // A refusal's message may be reworded.
      body: (await response.text()).replace(/"message":"[^"]*"/, ""),
    };
    return { result, cookie: cookies.map((line) => line.split(";")[0]).join("; ") };
  };
}

function encode(text: string): Buffer {
  return Buffer.from(text);
}

function describeSession({ anySession, session, validation }: RequestSession): string {
  const { subject, policy, attributes } = anySession ?? session ?? {};
  // The upgrade step for guests also changes their `validation`.
  const kind = subject === "" ? "guest" : validation.kind;
  return JSON.stringify([kind, subject, policy, attributes?.get("theme")]);
}

/** The cookies by name, without their random values and with their lifetimes in whole hours. */
function describeCookies(lines: readonly string[]): Record<string, string> {
  const entries = lines.map((line) => [
    line.slice(0, line.indexOf("=")),
    line
      .replace(/^[^;]*=[^;]+/, "<value>")
      .replace(/(?<=Max-Age=)\d{4,}/, (seconds) => `${Math.round(Number(seconds) / 3_600)} h`)
      .replace(
        /(?<=Expires=)[^;]+/,
        (date) => `${Math.round((Date.parse(date) - Date.now()) / 3_600_000)} h`,
      ),
  ]);
  return Object.fromEntries(entries) as Record<string, string>;
}
