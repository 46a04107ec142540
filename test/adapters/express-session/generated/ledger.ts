// What the program has done to each login. Nothing here asks the SDK whether a session is live.

import type { LoginDetails } from "@coatcheck/client/express-session";

import type { User } from "./exchange.ts";
import { Authentication, Privileges } from "./privileges.ts";
import { DAY, HOUR, MINUTE, type Options, type Scope } from "./program.ts";

/** The policy's `rotation_grace`. */
export const GRACE_MS = 30_000;
/** The policy's `touch_interval`: an idle timeout can end a session this much early or late. */
const IDLE_PRECISION_MS = MINUTE;

export class Login {
  readonly user: User;
  /** What the `login` option returned for it. */
  reported: LoginDetails | undefined;
  /** `reported`, and the limits that it keeps from the same user's previous login. */
  terms: LoginDetails | undefined;
  authentication = new Authentication();
  /** These two are shared with the logins that continue this one. */
  privileges = new Privileges();
  refreshToken: { newest: string } | undefined;
  /** The source of each `updateSubject` that may have reached it. */
  readonly updates = new Set<string>();
  isElsewhere = false;
  /** False if the application had no `subject` option, so that the session is anonymous. */
  hasSubject = true;
  /** True until it is saved in Coatcheck or moved there. */
  isPending = true;
  /** True if it was made on express-session, before the switch to the replacement. */
  isFromOldStore = false;
  /** The cause, once the session must be refused. */
  endedBy: string | undefined;
  /** Everything that has tried to end it. From the first attempt on, it may be refused. */
  readonly attempts: string[] = [];
  /** True if its subject was revoked while its session was anonymous. */
  isRevokedAnonymously = false;
  /** True if a socket has imported it before the `subject` option, without getting a token. */
  isImportedAnonymously = false;
  replacedBy: Login | undefined;
  /** The logins whose sessions it has replaced, directly or not. */
  predecessors: readonly Login[] = [];
  /** The same user's login from which its request has derived it, without a logout in between. */
  source: Login | undefined;
  /** Set once a revocation between two calls covers it, even if it had been replaced by then. */
  revokedBy: Scope | undefined;
  sessionId: string | undefined;
  absoluteExpiresAtMs: number | undefined;
  usedAtMs = Date.now();
  /** Every idle timeout of its session, and the latest response that may have changed it. */
  idle = { timeouts: new Set<number>(), changedAtMs: 0 };
  /** The `Cookie` headers with which it was accepted. */
  readonly cookies = new Set<string>();
  token: string | undefined;
  /** The tokens since the last rotation by a handler, if there was one. */
  validTokens: Set<string | undefined> | undefined;
  /** Set while the browser has not been sent the latest token. */
  undelivered: { readonly sinceMs: number; readonly hasGrace: boolean } | undefined;

  constructor(user: User) {
    this.user = user;
  }

  get mayHaveEnded(): boolean {
    const idleMs = Math.min(...this.idle.timeouts, this.terms?.idleTimeoutMs ?? Infinity);
    const deadlineMs = Math.min(
      this.usedAtMs + idleMs - IDLE_PRECISION_MS,
      this.terms?.notAfterMs ?? Infinity,
    );
    return this.attempts.length > 0 || Date.now() >= deadlineMs;
  }

  get expiredBy(): string | undefined {
    const idleMs = Math.min(Math.max(...this.idle.timeouts), this.terms?.idleTimeoutMs ?? Infinity);
    if (Date.now() > (this.terms?.notAfterMs ?? Infinity)) return "its absolute deadline";
    const sinceMs = Math.max(this.usedAtMs, this.idle.changedAtMs);
    return Date.now() > sinceMs + idleMs + IDLE_PRECISION_MS ? "its idle timeout" : undefined;
  }

  get providerSessionId(): string | undefined {
    return this.reported?.provider?.sessionId ?? this.source?.providerSessionId;
  }

  /** Also true for the login itself. */
  derivesFrom(other: Login): boolean {
    return this === other || this.source?.derivesFrom(other) === true;
  }

  deriveFrom(source: Login): void {
    this.source = source;
    const { revokedBy, providerSessionId } = source;
    // A provider's logout does not cover a new login at that provider.
    if (revokedBy === "provider" && providerSessionId !== this.providerSessionId) return;
    if (revokedBy !== undefined) this.revoke(revokedBy);
  }

  revoke(scope: Scope): void {
    this.revokedBy ??= scope;
    this.end("a revocation between two calls");
  }

  end(cause: string): void {
    if (this.attempts.length === 0) this.attempts.push(cause);
    this.endedBy ??= cause;
  }

  /** `maxAge` is undefined on the plain adapters, whose policy has a long timeout. */
  hadMaxAge(maxAge: number | null | undefined): void {
    this.idle.timeouts.add(maxAge === undefined ? 400 * DAY : (maxAge ?? DAY));
  }
}

export class Ledger {
  readonly all: Login[] = [];
  readonly users: { readonly ada: string; readonly numeric: number };
  /** Every token in the order of issue, with its login if it has one. */
  readonly tokens = new Map<string, Login | undefined>();

  constructor(users: Ledger["users"]) {
    this.users = users;
  }

  find(user: User | undefined): Login | undefined {
    return user && this.all[user.login];
  }

  add(id: User["id"]): Login {
    const login = new Login({ id, login: this.all.length });
    this.all.push(login);
    return login;
  }

  /** Records a token if it is new. The previous one stays valid for a while if `hasGrace`. */
  sawToken(token: string | undefined, login: Login | undefined, hasGrace: boolean): void {
    if (token === undefined || this.tokens.has(token)) return;
    this.tokens.set(token, login);
    if (login === undefined) return;
    login.token = token;
    login.validTokens?.add(token);
    const earlier = login.undelivered ?? { sinceMs: Date.now(), hasGrace };
    login.undelivered = { sinceMs: earlier.sinceMs, hasGrace: hasGrace && earlier.hasGrace };
  }
}

/** What the `login` option returns for `req.login(req.user)`. */
export function refreshTermsFor({ login }: Options): LoginDetails | undefined {
  return login === "step-down" ? { aal: 1 } : undefined;
}

export function termsFor({ login }: Options, user: User): LoginDetails | undefined {
  return {
    none: undefined,
    deadline: { notAfterMs: Date.now() + 15 * MINUTE, aal: 2 },
    bound: { policy: "bound" },
    idle: { idleTimeoutMs: 8 * MINUTE },
    "step-down": { aal: 2, amr: ["otp"] },
    provider: {
      provider: {
        issuer: "https://id.example",
        clientId: "shop",
        sessionId: `${user.id}/${user.login}`,
        issuedAtMs: Date.now(),
      },
      policy: "private",
      privateAttributes: { refresh: `login ${user.login}` },
      authenticatedAtMs: Date.now() - HOUR,
      aal: 2,
      amr: ["otp"],
    },
  }[login];
}
