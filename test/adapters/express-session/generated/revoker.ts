/*
 * Revokes between two calls of a request, and checks that no derived session escapes.
 *
 * With `"afterCalls":3`, a separate client revokes before the request's fourth SDK call. Cache hits
 * count. On the replacement, a session derives from its predecessor if `req.login` or `regenerate`
 * keeps the user.
 *
 * The successor must fail if the revocation covered its predecessor, with the exceptions of
 * docs/reference/express-session.md. Otherwise it must survive, unless its request checks a
 * credential. `sweep.ts` tries every position.
 */

import type { Session, SessionClient } from "@coatcheck/client";

import { DEVICE_ID, type RunContext } from "./deployment.ts";
import type { Exchange, User } from "./exchange.ts";
import type { Login } from "./ledger.ts";
import type { Oracle } from "./oracle.ts";
import type { Scope } from "./program.ts";

const OTHER_DEVICE_ID = "phone";

export class Revoker {
  /** The scope of each revocation that was sent. */
  readonly placed: Scope[] = [];
  readonly #context: RunContext;
  readonly #oracle: Oracle;
  readonly #client: SessionClient;

  constructor(context: RunContext, oracle: Oracle) {
    this.#context = context;
    this.#oracle = oracle;
    this.#client = context.shared.otherCaller;
  }

  /** Aims at the session that the request has loaded, or else at the browser's latest login. */
  async interrupt(exchange: Exchange, scope: Scope): Promise<void> {
    const { ledger, lastSeen } = this.#oracle;
    const { user, session } = (exchange.first?.user ? exchange.first : lastSeen) ?? {};
    const login = ledger.find(user);
    if (scope === "session" || scope === "provider" || scope === "except-current") {
      if (login === undefined || session === undefined || session.subject === "") return;
      if (scope === "session") await this.#revokeSession(login, session);
      else if (scope === "except-current") await this.#revokeOthers(login, session);
      else if (session.provider === undefined) return;
      else await this.#revokeProvider(login, session.provider);
    } else if (scope === "tenant") await this.#revokeTenant();
    else await this.#revokeSubject(user?.id ?? ledger.users.ada, scope, exchange);
    this.placed.push(scope);
    await this.#context.shared.propagate();
  }

  /** Asks the authority, so that it also finds a session whose cookie no browser has received. */
  async check(): Promise<void> {
    const derived = this.#oracle.ledger.all.filter(
      (each) => each.source !== undefined && each.revokedBy !== undefined,
    );
    for (const id of new Set(derived.map(({ user }) => user.id))) {
      const { sessions } = await this.#client.list(String(id));
      const values = sessions.flatMap(({ attributes }) => [...attributes.values()]);
      for (const { user, revokedBy = "" } of derived) {
        if (values.includes(JSON.stringify({ user })))
          this.#oracle.report(`7: a session derived from a revoked one is valid (${revokedBy})`);
      }
    }
  }

  async #revokeSubject(id: User["id"], scope: Scope, { step }: Exchange): Promise<void> {
    const { shared, program } = this.#context;
    const subject = String(id);
    if (scope === "except-other" || scope === "other-device") {
      const device = { id: OTHER_DEVICE_ID };
      const { session } = await this.#client.create({ subject, policy: "long", device });
      if (scope === "other-device") {
        await this.#client.revokeSubject(subject, { deviceId: device.id });
        return;
      }
      await this.#client.revokeSubject(subject, { exceptSessionId: session.sessionId });
    } else {
      const client = scope === "own-client" ? shared.clients[step.instance] : this.#client;
      const hasDevice = scope === "device" && program.adapter === "express-session";
      await client.revokeSubject(subject, hasDevice ? { deviceId: DEVICE_ID } : {});
    }
    this.#oracle.revokedSubject(id);
    this.#record(scope, this.#loginsOf(id));
  }

  async #revokeOthers(current: Login, { subject, sessionId }: Session): Promise<void> {
    try {
      await this.#client.revokeSubject(subject, { exceptSessionId: sessionId });
    } catch (error) {
      if (Reflect.get(error as Error, "reason") === "except-session-not-live") return;
      throw error;
    }
    const others = this.#loginsOf(current.user.id).filter((each) => !each.derivesFrom(current));
    this.#record("except-current", others);
  }

  async #revokeSession(login: Login, { sessionId }: Session): Promise<void> {
    const { found, alreadyRevoked } = await this.#client.revoke({ sessionId });
    if (!found || alreadyRevoked) return;
    const lineage = this.#loginsOf(login.user.id).filter((each) => each.derivesFrom(login));
    this.#record("session", lineage);
  }

  async #revokeProvider(login: Login, provider: NonNullable<Session["provider"]>): Promise<void> {
    await this.#client.revokeProviderSessions({ ...provider, issuedAtMs: Date.now() });
    const logins = this.#loginsOf(login.user.id);
    const { sessionId } = provider;
    // Whether a login inherits the provider's session after a logout is unspecified.
    for (const each of logins)
      if (each.providerSessionId === undefined) each.attempts.push("provider");
    this.#record(
      "provider",
      logins.filter((each) => each.providerSessionId === sessionId),
    );
  }

  async #revokeTenant(): Promise<void> {
    await this.#client.revokeTenant();
    const { all } = this.#oracle.ledger;
    this.#record("tenant", all);
    for (const login of all) if (!login.isPending) login.end("revokeTenant");
  }

  #loginsOf(id: User["id"]): Login[] {
    return this.#oracle.ledger.all.filter(({ user }) => user.id === id);
  }

  /** A login that is not yet saved must fail only if it derives from a revoked one. */
  #record(scope: Scope, covered: readonly Login[]): void {
    for (const login of covered) {
      login.attempts.push(scope);
      if (login.isPending ? login.source?.revokedBy !== undefined : login.hasSubject)
        login.revoke(scope);
    }
  }
}
