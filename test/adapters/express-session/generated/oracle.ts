/*
 * Checks these invariants. A violation starts with its number:
 *
 * 1. An ended session is never accepted, and a socket that follows it is notified.
 * 2. No operation extends an absolute deadline, or weakens a policy or loses a private attribute
 *    that the login set.
 * 3. Only a logout, a revocation or an expiry logs a user out, unless a rule in `exemptions.ts`
 *    applies.
 * 4. No request raises privileges, the AAL or the authentication time, unless its handler set them
 *    or its login counts as an authentication.
 * 5. No save undoes an earlier `updateSubject` that its request did not see.
 * 6. An expired write does not replace one that was acknowledged later.
 * 7. No session that derives from a revoked one is valid, even if no browser has its cookie.
 *
 * Under `guardLogin`, invariants 2 and 4 also require a successor without a marker to keep the
 * exact absolute deadline, to accept a lower AAL and to ignore a higher one.
 */

import pick from "lodash/pick.js";

import { type Exchange, type Observer, profileIn, type User, type View } from "./exchange.ts";
import { isNewTokenMissing, isPastGrace, OVERWRITES } from "./exemptions.ts";
import { type Jar, tokenIn } from "./jar.ts";
import { Ledger, type Login, refreshTermsFor, termsFor } from "./ledger.ts";
import { Authentication, type Update } from "./privileges.ts";
import type { Operation, Options, Program } from "./program.ts";

/** The operations that end the request's session before they call back. */
const ENDING: readonly Operation["do"][] = ["regenerate", "copy", "destroy", "login", "logout"];
/** The operations with which a user asks to be logged out. */
const LOGOUTS: readonly Operation["do"][] = [
  "regenerate",
  "destroy",
  "logout",
  "unset",
  "delete-user",
  "store-destroy",
];
const HARMLESS: readonly Operation["do"][] = [
  "write",
  "push",
  "count-visit",
  "grant",
  "delete",
  "save",
  "touch",
  "max-age",
];

interface RequestState {
  readonly isReplay: boolean;
  /** The browser's login and token when it sent the request. */
  readonly expected: Login | undefined;
  readonly jarToken: string | undefined;
  /** The logins that the request has presented or made. */
  readonly held: Set<Login>;
  made?: Login;
  /** The number of `updateSubject` calls that preceded the request's read of its session. */
  updatesSeen?: number;
  /** The logins that had not ended when the request stalled before its handler. */
  liveAtStall?: ReadonlySet<Login>;
  /** The number of tokens that had been issued by then. */
  tokensAtStall?: number;
  /** The token that this request should fetch again, because its first response is missing. */
  refetches?: string | undefined;
  tokensAtResponse?: number;
}

export class Oracle implements Observer {
  readonly ledger: Ledger;
  readonly violations = new Set<string>();
  readonly exemptions: string[] = [];
  /** The latest view of a logged-in session, whose id the operator knows. */
  lastSeen: View | undefined;
  readonly #program: Program;
  readonly #jar: Jar;
  readonly #requests = new Map<Exchange, RequestState>();
  /** For each token, the first token of the chain of requests that led to it. */
  readonly #origins = new Map<string | undefined, string>();
  /** The sources of the profiles that requests have loaded, and of those in anonymous sessions. */
  readonly #loadedSources = new Set<string | undefined>();
  readonly #anonymousSources = new Set<string | undefined>();
  #updateCount = 0;
  #isOriginal = false;
  #hasSubject = true;
  /** The login that the browser should have, and the response that has since changed its token. */
  #expected: Login | undefined;
  #overwrittenBy = "";

  constructor(program: Program, jar: Jar, users: Ledger["users"]) {
    this.ledger = new Ledger(users);
    this.#program = program;
    this.#jar = jar;
  }

  report(violation: string): void {
    if (!this.#isOriginal) this.violations.add(violation);
  }

  deployed({ hasSubject }: Options, isOriginal: boolean): void {
    if (this.#isOriginal && !isOriginal && !this.#isPlain)
      for (const login of this.ledger.all) login.isFromOldStore = true;
    this.#isOriginal = isOriginal;
    this.#hasSubject = hasSubject || this.#program.userKey === "passport" || this.#isPlain;
    for (const login of this.#hasSubject ? this.ledger.all : []) {
      if (this.#isPlain && !isOriginal && login.token === undefined) {
        login.isPending = false;
        login.hadMaxAge(undefined);
      }
      if (login.isPending ? !login.isImportedAnonymously : login.hasSubject) continue;
      login.attempts.push("a new subject option");
      if (login.isRevokedAnonymously) login.end("revokeSubject before the subject option");
    }
  }

  revokedSubject(id: User["id"]): void {
    for (const login of this.ledger.all.filter(({ user }) => user.id === id)) {
      login.attempts.push("revokeSubject");
      if (login.isPending && login.isFromOldStore && this.#hasSubject)
        login.end("revokeSubject before the move");
      if (login.isPending) continue;
      if (login.hasSubject) login.end("revokeSubject");
      else if (this.#hasSubject) login.end("revokeSubject after the subject option was added");
      else login.isRevokedAnonymously = true;
    }
  }

  updatedSubject({ id, profile }: Update): void {
    this.#updateCount += 1;
    for (const login of this.ledger.all.filter(({ user }) => user.id === id)) {
      if (profile !== undefined) login.updates.add(profile.source);
      if (login.isPending && login.isFromOldStore)
        login.attempts.push("updateSubject before the move");
      if (login.isPending || !login.hasSubject) continue;
      login.privileges.updated(this.#updateCount, profile, this.#loadedSources);
    }
  }

  /** Checks that a socket has noticed the end of its session, and closes it. */
  closeSockets(): void {
    for (const { follow, first, step } of this.#requests.keys()) {
      const cause = this.ledger.find(first?.user)?.endedBy;
      // A new `subject` option ends a session only at its next request.
      if (follow?.signal.aborted === false && cause?.includes("subject option") === false)
        this.report(`1: a socket outlives its session (${step.transport})`);
      follow?.close();
    }
  }

  destroyedInStore({ user, sessionID }: View, hasSucceeded: boolean): void {
    const login = this.ledger.find(user);
    if (hasSucceeded) login?.end("store.destroy");
    else if (login?.mayHaveEnded === false) this.report("store.destroy fails for a live session");
    this.#mayDestroyLogins(sessionID);
  }

  /** A login without `regenerate` keeps the id, so `store.destroy` can end another request's login. */
  #mayDestroyLogins(sessionID: View["sessionID"], caller?: Exchange): void {
    for (const [exchange, { held }] of this.#requests) {
      if (exchange !== caller && exchange.last?.sessionID === sessionID)
        for (const login of held) login.attempts.push("store.destroy");
    }
  }

  sent(exchange: Exchange, isBrowser: boolean): void {
    if ((this.#jar.expiresAtMs ?? Infinity) <= Date.now()) {
      this.#expected?.attempts.push("the cookie's expiry");
    }
    this.#requests.set(exchange, {
      isReplay: !isBrowser,
      expected: this.#expected,
      jarToken: this.#jar.token,
      held: new Set(),
    });
  }

  stalled(exchange: Exchange): void {
    const state = this.#stateOf(exchange);
    state.updatesSeen ??= this.#updateCount;
    state.tokensAtStall ??= this.ledger.tokens.size;
    state.liveAtStall ??= new Set(
      this.ledger.all.filter((login) => endOf(login, exchange) === undefined),
    );
  }

  entered(exchange: Exchange, view: View): void {
    const state = this.#stateOf(exchange);
    const login = this.ledger.find(view.user);
    const presented = this.ledger.tokens.get(exchange.token ?? "");
    // Only a current token ends its session from another address.
    if (presented && isMismatch(presented, exchange) && outcomeOf(view) !== "rotated")
      state.held.add(presented);
    if (!state.isReplay) this.#checkStillLoggedIn(exchange, view);
    this.ledger.sawToken(view.token, login, true);
    this.#checkPrivileges(exchange, view);
    if (exchange.step.transport !== "http" && (view.token ?? exchange.token) !== exchange.token)
      this.report(`3: a socket's handshake replaces the token (${exchange.step.transport})`);
    if (
      exchange.step.transport !== "http" &&
      !this.#hasSubject &&
      state.expected?.isPending === true
    )
      state.expected.isImportedAnonymously = true;
    if (login === undefined) return;
    if (login.isPending && view.session !== undefined) {
      login.isPending = false;
      if (login.terms === undefined) login.hasSubject = this.#hasSubject;
    }
    this.#checkAccepted(login, exchange);
    this.#checkTerms(login, view);
    state.held.add(login);
    login.usedAtMs = Date.now();
    login.hadMaxAge(view.maxAge);
    if (state.isReplay) return;
    login.cookies.add(exchange.headers.cookie);
    this.lastSeen = view;
    if (state.jarToken === this.#jar.token && state.expected === this.#expected)
      this.#expect(login);
  }

  starting(exchange: Exchange, operation: Operation, view: View): User | undefined {
    const state = this.#stateOf(exchange);
    const current = this.ledger.find(view.user);
    const ids = { ...this.ledger.users, same: current?.user.id };
    const id = "user" in operation ? ids[operation.user] : undefined;
    if (operation.do === "assign-user" && !this.#isPlain && current?.user.id === id)
      return view.user;
    if (isLogout(operation) || id !== undefined || operation.do === "copy") {
      // A request that was refused its session can still end it, by its token or its old cookie.
      for (const login of new Set([...state.held, state.expected]))
        login?.attempts.push(operation.do);
    }
    const copied = operation.do === "copy" ? current : undefined;
    const userId = id ?? copied?.user.id;
    if (userId === undefined) return undefined;
    const made = (state.made = this.ledger.add(userId));
    made.predecessors = [...state.held].flatMap((held) => [held, ...held.predecessors]);
    made.hasSubject = this.#hasSubject;
    made.isElsewhere = exchange.step.isElsewhere;
    // Without `regenerate`, another user's login stays in the same anonymous session.
    if (operation.do === "assign-user" && !this.#hasSubject && current) made.idle = current.idle;
    if (this.#hasSubject && !this.#isOriginal) {
      const hasCredential = "user" in operation && operation.user !== "same";
      const repeated = copied ? copied.reported : refreshTermsFor(exchange.options);
      made.reported = hasCredential ? termsFor(exchange.options, made.user) : repeated;
      this.#continueLogin(exchange, made, view);
    }
    if (copied?.hasSubject === true && !copied.isPending) {
      const isRetired = copied.validTokens?.has(view.token) === false;
      const cause = copied.endedBy ?? (isRetired ? "a rotation" : undefined);
      if (cause !== undefined) made.end(`${cause}, and copied afterwards`);
    }
    return made.user;
  }

  succeeded(exchange: Exchange, operation: Operation, view: View): void {
    const { held, made } = this.#stateOf(exchange);
    const login = this.ledger.find(view.user);
    const isLogin = operation.do === "login" || (this.#isPlain && operation.do === "assign-user");
    if (ENDING.includes(operation.do) || isLogin) {
      for (const earlier of held) {
        // On a plain adapter, only a logout acts on a token that the request could not use.
        if (this.#isPlain && isLogin && isMismatch(earlier, exchange)) continue;
        // A retired token cannot regenerate an anonymous session, and its response must then fail.
        const { user, token } = exchange.first ?? {};
        const isRetired = earlier === this.ledger.find(user) && earlier.token !== token;
        if (!earlier.hasSubject && isRetired && !exchange.did("destroy", "rotate")) continue;
        if (isLogin && earlier.endedBy === undefined) earlier.replacedBy = made;
        earlier.end(
          isMismatch(earlier, exchange) ? `${operation.do} from another address` : operation.do,
        );
      }
    }
    this.#logOutSuccessors(exchange);
    this.#recordProfile(exchange, operation, view);
    if (operation.do === "store-destroy") this.#mayDestroyLogins(view.sessionID, exchange);
    if (operation.do === "store-destroy" && exchange.first?.sessionID === view.sessionID) {
      this.ledger.find(exchange.first?.user)?.end("req.sessionStore.destroy");
    }
    if (login !== undefined) {
      held.add(login);
      login.hadMaxAge(view.maxAge);
      if (isLogin && !this.#isOriginal) login.isPending = false;
      if (isLogin) this.#checkTerms(login, view);
      if (operation.do === "rotate" && !login.isPending) {
        login.validTokens = new Set();
        login.usedAtMs = Date.now();
      }
    }
    // On an anonymous session, another user's login is only a write, which `reload` can reveal.
    if (!this.#isOriginal) this.ledger.sawToken(view.token, login, false);
  }

  responded(exchange: Exchange): void {
    const state = this.#stateOf(exchange);
    const { last, failure, reply, options } = exchange;
    const login = this.ledger.find(last?.user);
    this.#logOutSuccessors(exchange);
    if (login !== undefined && exchange.did("max-age")) login.idle.changedAtMs = Date.now();
    if (exchange.isStuck) this.report(`the response is stuck (${exchange.step.respond})`);
    const token = tokenIn(reply?.cookies ?? []);
    this.ledger.sawToken(token, last?.data === undefined ? state.made : login, false);
    if (token !== undefined && !this.#origins.has(token)) {
      const { session, token: loaded = token } = exchange.first ?? {};
      const origin = session && (this.#origins.get(exchange.token) ?? this.#origins.get(loaded));
      this.#origins.set(token, origin ?? loaded);
    }
    state.tokensAtResponse = this.ledger.tokens.size;
    if (failure !== undefined) this.#checkRefusal(exchange);
    if (failure !== undefined || last === undefined || this.#isOriginal) return;
    if (login !== undefined && login === state.made) {
      if (login.isPending) login.usedAtMs = Date.now();
      login.isPending = false;
    }
    for (const held of state.held) {
      if (isMismatch(held, exchange)) continue;
      if (last.data === undefined) {
        if (options.unset === "destroy") held.end("unset");
      } else if (last.maxAge === 0) held.end("a maxAge of 0");
      else if (held !== login && held.hasSubject && !this.#isPlain)
        held.end("a change of the user");
      else if (held === this.ledger.find(exchange.first?.user) && exchange.did(...ENDING))
        held.end("a regenerate that succeeded");
    }
  }

  /** Gives a response to the browser. */
  deliver(exchange: Exchange): void {
    const state = this.#stateOf(exchange);
    const cookies = exchange.reply?.cookies ?? [];
    const token = tokenIn(cookies);
    const before = this.#jar.token;
    this.#jar.store(cookies, exchange.step.context);
    for (const offered of [token, state.refetches]) {
      const login = this.ledger.tokens.get(offered ?? "");
      // A handler's rotation in a request that cannot set the cookie is like a lost response.
      const isDropped = exchange.did("rotate") && this.#jar.token !== offered;
      if (login !== undefined && login.token === offered && !isDropped)
        login.undelivered = undefined;
    }
    const after = this.#jar.token;
    const owner = this.ledger.tokens.get(after ?? "");
    if (this.#isOriginal) this.#expect(state.made);
    if (after === before) return;
    if (owner !== undefined && owner === state.made) this.#expect(owner);
    else if (exchange.performed.some(isLogout)) this.#expect(undefined);
    else if (this.#expected !== undefined && after !== this.#expected.token) {
      const overwrite = {
        exchange,
        isOvertaken:
          [...this.ledger.tokens.keys()].indexOf(before ?? "") >= (state.tokensAtResponse ?? 0),
        isAnonymous: after !== undefined && owner === undefined,
        renewsUnrelated:
          after !== undefined &&
          after === exchange.token &&
          this.#origins.get(after) !== this.#origins.get(before),
        lacksSession: exchange.first?.session === undefined && !this.#isOvertakenInStall(exchange),
        isSentBeforeLogin: state.jarToken !== before,
        hasMovedCookie:
          exchange.token === undefined &&
          exchange.headers.cookie.includes("=s%3A") &&
          this.#expected === this.ledger.all[0] &&
          ![undefined, "visitor"].includes(this.#program.firstUser),
      };
      const [exemption] =
        Object.entries(OVERWRITES).find(([, applies]) => applies(overwrite)) ?? [];
      const effect =
        after === undefined
          ? "cleared the cookie"
          : `set ${owner ? "a replaced" : "an anonymous"} token`;
      const cause = outcomeOf(exchange.first);
      this.#overwrittenBy = ` after a response (${cause}, ${exchange.step.context}) ${effect}`;
      if (exemption !== undefined) this.#exempt(exemption);
    }
  }

  get #isPlain(): boolean {
    return this.#program.adapter !== "express-session";
  }

  #stateOf(exchange: Exchange): RequestState {
    const state = this.#requests.get(exchange);
    if (state === undefined) throw new Error("The request was not sent");
    return state;
  }

  /** A logout also applies to the session with which a concurrent request has replaced its own. */
  #logOutSuccessors(exchange: Exchange): void {
    if (this.#isPlain || !exchange.performed.some(isLogout)) return;
    const { held, made } = this.#stateOf(exchange);
    for (const login of this.ledger.all) {
      if (login !== made && login.predecessors.some((earlier) => held.has(earlier)))
        login.attempts.push("a concurrent logout");
    }
  }

  /** True if the browser's login has replaced the very session that a stalled request carried. */
  #isOvertakenInStall(exchange: Exchange): boolean {
    const { headers, address, step } = exchange;
    const [login] = [...this.#requests].find(([, { made }]) => made === this.#expected) ?? [];
    return (
      step.gates.some((gate) => gate.startsWith("old-store")) &&
      !step.gates.includes("arrival") &&
      login?.first?.session !== undefined &&
      login.headers.cookie === headers.cookie &&
      login.address === address
    );
  }

  #expect(login: Login | undefined): void {
    if (login !== this.#expected) this.#overwrittenBy = "";
    this.#expected = login;
  }

  #exempt(name: string): void {
    this.exemptions.push(name);
    this.#expected?.attempts.push(name);
    this.#expect(undefined);
  }

  #checkAccepted(login: Login, exchange: Exchange): void {
    const cause =
      this.#stateOf(exchange).liveAtStall?.has(login) === true ? undefined : endOf(login, exchange);
    if (cause !== undefined) this.report(`1: a session is accepted that was ended by ${cause}`);
    if (isMismatch(login, exchange))
      this.report("2: a bound session is accepted from another address");
  }

  /** Works out what a new login keeps of the same user's previous one. */
  #continueLogin(exchange: Exchange, made: Login, view: View): void {
    const { reported } = made;
    const sameUser = [...this.#stateOf(exchange).held]
      .filter(
        (held) =>
          !this.#isPlain && held.hasSubject && !held.isPending && !isMismatch(held, exchange),
      )
      .slice(-1)
      .find((held) => held.user.id === made.user.id);
    const limits = pick(sameUser?.terms, "policy", "notAfterMs", "idleTimeoutMs");
    made.terms = (reported ?? sameUser?.terms) && { ...limits, ...reported };

    const current = this.ledger.find(view.user);
    const previous = current?.privileges === sameUser?.privileges ? current : undefined;
    const source = exchange.did("regenerate") ? sameUser : current;
    if (!this.#isPlain && source?.hasSubject === true && source.user.id === made.user.id)
      made.deriveFrom(source);
    // Without `guardLogin`, a reported time or AAL can stand in for the marker.
    const lacksMarker = exchange.options.guardsLogin
      ? !exchange.checksCredential
      : (reported?.aal ?? reported?.authenticatedAtMs) === undefined;
    // Without a marker, a higher AAL is ignored.
    if (lacksMarker && sameUser && reported?.aal !== undefined)
      made.terms = { ...made.terms, aal: Math.min(reported.aal, sameUser.terms?.aal ?? 0) };
    const inheritsPolicy = limits.policy !== undefined && reported?.policy === undefined;
    made.authentication = new Authentication({
      reported,
      previous: exchange.did("logout") ? undefined : sameUser?.authentication,
      policySource: inheritsPolicy ? sameUser?.authentication : undefined,
      isDirect: previous === sameUser,
      lacksMarker,
    });
    if (previous !== undefined) made.privileges = previous.privileges;
    const refresh = refreshTokenIn(reported);
    if (refresh !== undefined && refresh !== refreshTokenIn(previous?.reported))
      made.refreshToken = { newest: refresh };
    else if (made.terms?.policy === "private") made.refreshToken = previous?.refreshToken;
  }

  #checkPrivileges(exchange: Exchange, { user, data }: View): void {
    const state = this.#stateOf(exchange);
    const login = this.ledger.find(user);
    const { source, role } = profileIn(data) ?? {};
    if (source !== undefined) this.#loadedSources.add(source);
    if (login === undefined || this.#isPlain || login.privileges.permits(source))
      state.updatesSeen = this.#updateCount;
    else if (login.privileges.isSeenAfter(state.updatesSeen ?? this.#updateCount))
      this.report(
        `5: an updateSubject is undone (${source === undefined ? "no" : "older"} profile)`,
      );
    if (login === undefined || role !== "admin" || source?.startsWith("update") !== true) return;
    const isReached = [login, ...login.predecessors].some(({ updates }) => updates.has(source));
    if (!isReached && !this.#anonymousSources.has(source))
      this.report("4: a session has a role that neither a handler nor a new updateSubject gave it");
  }

  #recordProfile(exchange: Exchange, operation: Operation, view: View): void {
    const state = this.#stateOf(exchange);
    const { privileges } = this.ledger.find(view.user) ?? {};
    const source = profileIn(view.data)?.source;
    if (operation.do === "reload") state.updatesSeen = this.#updateCount;
    // A logout with `keepSessionInfo` passes the profile on to a later login.
    if (privileges === undefined || view.session?.subject === "")
      this.#anonymousSources.add(source);
    if (privileges?.isSeenAfter(state.updatesSeen ?? 0) === true) privileges.changed(source);
  }

  #checkTerms(login: Login, { session }: View): void {
    if (session === undefined) return;
    const {
      notAfterMs = Infinity,
      idleTimeoutMs = Infinity,
      policy = session.policy,
      aal = 0,
    } = login.terms ?? {};
    for (const violation of login.authentication.check(session)) this.report(violation);
    login.sessionId = session.sessionId;
    login.absoluteExpiresAtMs ??= session.absoluteExpiresAtMs;
    const { absoluteExpiresAtMs, idleExpiresAtMs = Infinity } = session;
    if (absoluteExpiresAtMs > notAfterMs) this.report("2: the deadline that login set is extended");
    else if (absoluteExpiresAtMs > login.absoluteExpiresAtMs)
      this.report("2: an absolute deadline is extended");
    if (idleExpiresAtMs > Date.now() + idleTimeoutMs)
      this.report("2: the idle timeout that login set is extended");
    if (session.policy !== policy || session.aal < aal)
      this.report("2: the policy that login set is replaced");
  }

  #checkStillLoggedIn(exchange: Exchange, view: View): void {
    const state = this.#stateOf(exchange);
    const login = this.#expected;
    if (login === undefined || login.mayHaveEnded) return;
    if (isNewTokenMissing(login)) {
      // After the grace period, the authority may take the old token for a stolen one.
      if (login.undelivered && isPastGrace(login.undelivered))
        this.#exempt("the response with a new token is lost");
      return;
    }
    const isCurrent = state.expected === login && state.jarToken === this.#jar.token;
    const isWithheld = exchange.token === undefined && exchange.step.context !== "same-origin";
    if (!isCurrent || isWithheld || isMismatch(login, exchange)) return;
    // A socket finds its session only after an HTTP request has moved it.
    if (exchange.step.transport !== "http" && exchange.token === undefined) return;
    // A request that was validated before a rotation cannot know of the new token.
    const known = [...this.ledger.tokens.keys()].slice(0, state.tokensAtStall);
    const mayRefetch = exchange.step.transport === "http" && known.includes(login.token ?? "");
    if (exchange.options.rotates && login.undelivered && mayRefetch) state.refetches = login.token;
    if (view.user !== undefined) return;
    this.report(`3: a user is logged out (${outcomeOf(view)})${this.#overwrittenBy}`);
    this.#expect(undefined);
  }

  /** A request is refused only if something has ended its session or replaced its token. */
  #checkRefusal(exchange: Exchange): void {
    const { first, performed, failure } = exchange;
    const login = this.ledger.find(first?.user);
    const error = String(failure).slice(0, 60);
    if (failure instanceof TypeError) this.report(`a handler fails: ${error}`);
    if (login === undefined) return;
    const mayRotate = login.validTokens !== undefined || exchange.options.rotates;
    if (mayRotate && login.token !== first?.token) return;
    if (!login.mayHaveEnded && performed.every((operation) => HARMLESS.includes(operation.do))) {
      this.report(`3: a write to a live session is refused: ${error}`);
    }
    const sibling = login.replacedBy;
    const { made } = this.#stateOf(exchange);
    const isOnlyLogins =
      login.attempts.every((attempt) => attempt === "login") && performed.length === 1;
    // An `updateSubject` refuses only a login that has checked a credential.
    const isContinued =
      login.hasSubject &&
      performed.length === 1 &&
      made?.user.id === login.user.id &&
      !exchange.checksCredential;
    // On the plain adapters, even another device's revocation refuses any login in progress (P-170).
    const isInterrupted = this.#isPlain && exchange.step.revocation?.scope === "other-device";
    const isUndisturbed =
      login.attempts.length === 1 && exchange.sentAtMs === Date.now() && !isInterrupted;
    if (isContinued && isUndisturbed && exchange.isRefused)
      this.report("3: a request cannot continue its own login in a new session");
    const isSameUser = sibling?.user.id === login.user.id && made?.user.id === login.user.id;
    if (
      isOnlyLogins &&
      isSameUser &&
      sibling !== made &&
      !sibling.mayHaveEnded &&
      exchange.did("login")
    ) {
      this.report("3: a login is refused because a sibling logged the same user in");
    }
  }
}

function isLogout(operation: Operation): boolean {
  return LOGOUTS.includes(operation.do) || (operation.do === "max-age" && operation.ms === 0);
}

/** Returns the reason why a login must not accept a request, if there is one. */
function endOf(login: Login, { token }: Exchange): string | undefined {
  const isRetired = login.validTokens?.has(token) === false;
  return login.endedBy ?? login.expiredBy ?? (isRetired ? "a rotation" : undefined);
}

function refreshTokenIn(reported: Login["reported"]): string | undefined {
  return (reported?.privateAttributes as { refresh?: string } | undefined)?.refresh;
}

function isMismatch({ terms, isElsewhere }: Login, { step }: Exchange): boolean {
  return terms?.policy === "bound" && isElsewhere !== step.isElsewhere;
}

function outcomeOf({ validation }: Partial<View> = {}): string {
  if (validation?.kind !== "invalid") return validation?.kind ?? "refused";
  return [validation.outcome, validation.ended?.reason].filter(Boolean).join(": ");
}
