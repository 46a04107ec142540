import assert from "node:assert/strict";
import { randomBytes, subtle, type webcrypto } from "node:crypto";

import { createSessionClient, type SessionClientOptions } from "@coatcheck/client";
import * as web from "@coatcheck/client/express";
import * as rpc from "@coatcheck/client/grpc";
import { type Metadata, type ServerInterceptor, status } from "@grpc/grpc-js";
import { parseCookie } from "cookie";
import type { Request, RequestHandler, Response } from "express";
import { importPKCS8, importSPKI, jwtVerify, SignJWT } from "jose";
import { createClient } from "redis";

import { attributesOf } from "../attributes.ts";
import { onWait } from "./on-wait.ts";

/* The only code that differs between the variants of the chain. */

export interface GuardOptions {
  readonly sdk: Pick<SessionClientOptions, "target" | "credentials" | "clientName">;
  readonly redisUrl: string;
  readonly jwtSecret: string;
  /** A P-256 key pair in PEM. */
  readonly jwtKeys: Readonly<Record<"privateKey" | "publicKey", string>>;
  /** The timeout of a call to the authority or to Redis. */
  readonly timeoutMs: number;
}

/** A request's user, and the headers that identify the user to the next service. */
interface Caller {
  readonly user: string | undefined;
  readonly headers: () => Record<string, string>;
}

/** The calls to the authority or to Redis that requests have waited for, without logins and logouts. */
export interface RoundTrips {
  readonly reads: number;
  readonly exchanges: number;
  readonly changes: number;
}

export interface Guard {
  /** Returns the gateway's middleware for all routes, and for those that need a user. */
  readonly middleware?: () => Record<"all" | "required", RequestHandler[]>;
  readonly interceptor?: () => ServerInterceptor;
  login(request: Request, response: Response, user: string): Promise<unknown>;
  logout(request: Request, response: Response): Promise<unknown>;
  /** Sets a role in all sessions of a user. */
  setRole?(user: string, role: string): Promise<unknown>;
  /** Changes an attribute of the request's session. */
  change?(request: Request): Promise<unknown>;
  roundTrips(): RoundTrips;
  /** Returns the headers for the gateway's call to the first service. */
  headersOf(request: Request): Promise<Record<string, string>>;
  callerOf(call: { readonly metadata: Metadata }): Caller | Promise<Caller>;
}

/** A credential that is the cookie's value and, unchanged, the services' bearer token. */
interface Tokens {
  issue(user: string): string | Promise<string>;
  /** Returns the user, or undefined if the token is invalid. */
  check(token: string): string | undefined | Promise<string | undefined>;
  /** True if `check` reads a store. */
  readonly isRemote?: boolean;
  revoke?(token: string): Promise<unknown>;
}

const COOKIE = "__Host-session";
const COOKIE_OPTIONS = { httpOnly: true, secure: true, sameSite: "lax" } as const;
const IDLE_SECONDS = 1_800;

export const GUARDS = {
  none: () => tokenGuard({ issue: (user) => user, check: (token) => token }),

  coatcheck: coatcheckGuard,
  /** The same code, with an authority that issues no signed sessions. */
  unsigned: coatcheckGuard,

  async redis({ redisUrl: url, timeoutMs: timeout }): Promise<Guard> {
    // Without `rejectInFlight`, the timeout ends when the command is sent.
    const redis = createClient({ url, commandOptions: { timeout, rejectInFlight: true } });
    await redis.on("error", console.error).connect();
    const expiration = { type: "EX", value: IDLE_SECONDS } as const;
    return tokenGuard({
      async issue(user) {
        const id = randomBytes(24).toString("base64url");
        await redis.set(`sess:${id}`, JSON.stringify({ user }), { expiration });
        return id;
      },
      async check(id) {
        const json = await redis.getEx(`sess:${id}`, expiration);
        return json === null ? undefined : (JSON.parse(json) as { user: string }).user;
      },
      isRemote: true,
      revoke: (id) => redis.del(`sess:${id}`),
    });
  },

  async jwt({ jwtSecret }): Promise<Guard> {
    const [bytes, hmac] = [Buffer.from(jwtSecret, "hex"), { name: "HMAC", hash: "SHA-256" }];
    const key = await subtle.importKey("raw", bytes, hmac, false, ["sign", "verify"]);
    return jwtGuard("HS256", key, key);
  },

  async es256({ jwtKeys: { privateKey, publicKey } }): Promise<Guard> {
    const alg = "ES256";
    return jwtGuard(alg, await importPKCS8(privateKey, alg), await importSPKI(publicKey, alg));
  },
} satisfies Record<string, (options: GuardOptions) => Guard | Promise<Guard>>;

export type Variant = keyof typeof GUARDS;

export const LABELS: Readonly<Record<Variant, string>> = {
  none: "No check",
  coatcheck: "Coatcheck",
  unsigned: "Coatcheck without signed sessions",
  redis: "Redis at each hop",
  es256: "JWT, ES256",
  jwt: "JWT, HS256",
};

async function coatcheckGuard({ sdk, timeoutMs }: GuardOptions): Promise<Guard> {
  const sessions = createSessionClient({ ...sdk, tenantId: "acme", deadlineMs: timeoutMs });
  await sessions.ready();
  const options = { maxStaleOnErrorMs: 60_000 };
  const terms = { audience: ["orders", "billing"] };
  let [exchanges, changes] = [0, 0];
  return {
    middleware() {
      const auth = web.coatcheck(sessions, options);
      return { all: [auth], required: [auth.require()] };
    },
    interceptor: () => rpc.coatcheck(sessions, { ...options, acceptDelegation: true }),
    login: (request, _response, subject) =>
      request.coatcheck.login({
        subject,
        attributes: attributesOf(Number(request.query["bytes"])),
      }),
    logout: (request) => request.coatcheck.logout(),
    setRole: (user, role) => sessions.updateSubject(user, { set: { role } }),
    change: (request) => request.coatcheck.update({ set: { cart: String((changes += 1)) } }),
    // The SDK has no counter of exchanges. A token that came with a read or a change needs no wait.
    headersOf: (request) =>
      onWait(web.delegationHeaders(request.coatcheck, terms), () => (exchanges += 1)),
    callerOf(call) {
      const caller = rpc.coatcheckOf(call);
      return { user: caller.session?.subject, headers: () => rpc.forwardingHeaders(caller) };
    },
    roundTrips() {
      const { misses, discarded } = sessions.status().counters;
      // The SDK repeats the call after a response that it discards.
      const reads = Object.values(discarded).reduce((sum, count) => sum + count, misses);
      return { reads, exchanges, changes };
    },
  };
}

function jwtGuard(
  alg: string,
  signingKey: webcrypto.CryptoKey,
  verifyingKey: webcrypto.CryptoKey,
): Guard {
  return tokenGuard({
    issue: (sub) =>
      new SignJWT({ sub }).setProtectedHeader({ alg }).setExpirationTime("15m").sign(signingKey),
    check: (token) =>
      jwtVerify(token, verifyingKey, { algorithms: [alg] }).then(
        ({ payload }) => payload.sub,
        () => undefined,
      ),
  });
}

function tokenGuard(tokens: Tokens): Guard {
  let reads = 0;
  function cookieOf(request: Request): string {
    return parseCookie(request.headers.cookie ?? "")[COOKIE] ?? "";
  }
  async function admit(token: string): Promise<Caller> {
    if (tokens.isRemote === true) reads += 1;
    const user = await tokens.check(token);
    if (user === undefined)
      throw Object.assign(new Error("No session"), { status: 401, code: status.UNAUTHENTICATED });
    return { user, headers: () => ({ authorization: `Bearer ${token}` }) };
  }
  return {
    login: async (_request, response, user) =>
      response.cookie(COOKIE, await tokens.issue(user), COOKIE_OPTIONS),
    async logout(request, response) {
      await tokens.revoke?.(cookieOf(request));
      response.clearCookie(COOKIE, COOKIE_OPTIONS);
    },
    roundTrips: () => ({ reads, exchanges: 0, changes: 0 }),
    headersOf: async (request) => (await admit(cookieOf(request))).headers(),
    callerOf({ metadata }) {
      const [header] = metadata.get("authorization");
      assert(typeof header === "string");
      return admit(header.slice("Bearer ".length));
    },
  };
}
