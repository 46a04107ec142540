import { andThen, type Awaitable } from "../base/awaitable.ts";
import { SessionAuthorityError } from "../base/errors.ts";
import type { Session } from "../base/session.ts";
import { sessionIdOfRecoveryToken, sessionIdOf } from "../base/token.ts";
import type { FollowOptions } from "../follow/attribute-listener.ts";
import type { Follow } from "../follow/followers.ts";
import type {
  CreateOptions,
  DeviceOptions,
  RevocationOptions,
  UpdateOptions,
} from "../mutations/mutation-options.ts";
import type { UpdatedSession } from "../mutations/mutation-results.ts";
import { ROTATE, SESSION_DATA, UPDATE } from "../mutations/mutation-schemas.ts";
import { toMap } from "../mutations/session-data.ts";
import { name } from "../options/option-validators.ts";
import { readArgument, readOptions, type Schema } from "../options/read-options.ts";
import {
  PRESENTED_TOKEN,
  type Requirements,
  REQUIREMENTS,
} from "../validation/validate-options.ts";
import type { Validation } from "../validation/validation.ts";
import { withChanges } from "./attribute-changes.ts";
import { Baseline, type BaselineSource } from "./baseline.ts";
import { isSocket } from "./cookie-reach.ts";
import { readRule, type Rule } from "./gate-options.ts";
import { explainRefusal, loginCheck } from "./login-check.ts";
import { abortedFollow, followToken, setFollowed } from "./request-follower.ts";
import type {
  Issued,
  LoginOptions,
  RenewOptions,
  RequestSession,
  StartOptions,
} from "./request-session.ts";
import { type VisitState, orUnavailable } from "./visit-state.ts";

const LOGIN: Schema<LoginOptions> = {
  subject: name,
  policy: ROTATE.policy,
  device: ROTATE.device,
  aal: ROTATE.aal,
  amr: ROTATE.amr,
  authenticatedAtMs: ROTATE.authenticatedAtMs,
  idleTimeoutMs: ROTATE.idleTimeoutMs,
  maxIdleTimeoutMs: ROTATE.maxIdleTimeoutMs,
  absoluteTimeoutMs: ROTATE.absoluteTimeoutMs,
  notAfterMs: ROTATE.notAfterMs,
  ...SESSION_DATA,
  removeAttributes: ROTATE.removeAttributes,
};

const HIDDEN_GUEST: Validation = { kind: "invalid", outcome: "anonymous" };

/** A session's authentication, whose time may be unknown. */
export type Authentication = Pick<Session, "authenticatedAtMs" | "aal" | "amr">;

/** What an adapter passes on from the request's previous session to that of a login. */
interface CarriedOver extends Pick<CreateOptions, "predecessor"> {
  /** Further attributes, for the case that no anonymous session passes them on. */
  readonly attributes: ReadonlyMap<string, string>;
  /** Set if the login is no new authentication. */
  readonly authentication?: Authentication | undefined;
}

/** Runs a request's handler, so that its own revocations do not refuse its login (P-171). */
export function runHandler<Args extends unknown[], Result>(
  coatcheck: RequestSession,
  handler: (...args: Args) => Result,
  ...args: Args
): Result {
  return SessionActions.stateOf(coatcheck).ownCalls.run(handler, ...args);
}

/**
 * The `RequestSession` implementation of all adapters. Its state is private, so logging a request
 * shows no token.
 */
export class SessionActions<Native> implements RequestSession {
  readonly #state: VisitState<Native>;
  #lastChange: Promise<unknown> | undefined;
  /** By session id. A request needs none until it updates its session or sees a second version. */
  #baselines: Map<string, Baseline> | undefined;

  constructor(state: VisitState<Native>) {
    this.#state = state;
  }

  /**
   * True if `require(rule)` would succeed without learning anything from its validation. Only the
   * client evaluates authentication requirements, so a rule that has one always needs `require`.
   */
  static isKnownToSatisfy(coatcheck: RequestSession, rule: Rule): boolean {
    if (rule.follow !== undefined) return false;
    const session = #state in coatcheck ? coatcheck.#state.justValidated : undefined;
    return (
      session !== undefined && !hasRequirements(rule) && mismatchOf(session, rule) === undefined
    );
  }

  /** Returns the implementation, for an adapter that needs more than `RequestSession` offers. */
  static of<Native>(coatcheck: RequestSession): SessionActions<Native> {
    if (coatcheck instanceof SessionActions) return coatcheck as SessionActions<Native>;
    throw new TypeError("Expected the `coatcheck` object of a request");
  }

  static stateOf<Native>(coatcheck: RequestSession): VisitState<Native> {
    return SessionActions.of<Native>(coatcheck).#state;
  }

  get session(): Session | undefined {
    return this.#hideGuest() ? undefined : this.#state.session;
  }

  get anySession(): Session | undefined {
    this.#state.hasReadAnySession = true;
    return this.#state.session;
  }

  get validation(): Validation {
    return this.#hideGuest() ? HIDDEN_GUEST : this.#state.validation;
  }

  /** Returns true if the request has a guest whom the handler must not see, and records that. */
  #hideGuest(): boolean {
    const state = this.#state;
    const isHidden = !state.showsGuest && state.session?.subject === "";
    if (isHidden) state.missedGuest = state.session;
    return isHidden;
  }

  async require(given?: Rule): Promise<Session> {
    const rule = readRule(given);
    this.#state.showGuestIfAllowed(rule);
    return await this.check(rule);
  }

  /**
   * Like `require`, but a cache hit does not wait, and a guest stays hidden. `rule` must come from
   * `readRule`.
   */
  check(rule: Rule): Awaitable<Session> {
    if (rule.follow !== undefined) setFollowed(this.#state.request, rule.follow);
    const mismatch = mismatchOf(this.#validSession(), rule);
    if (mismatch !== undefined) throw this.#state.refusal(mismatch);
    if (!hasRequirements(rule)) return this.#revalidate({}, rule.allowStale ?? true);
    const requirements = Object.entries(rule).filter(([key]) => key in REQUIREMENTS);
    return this.#revalidate(Object.fromEntries(requirements), false);
  }

  async ensureAnySession(options: StartOptions = {}): Promise<Session> {
    const state = this.#state;
    state.hasReadAnySession = true;
    if (state.validation.kind === "stale" || state.isDelegated) return this.#validSession();
    return await this.#change(async ({ validation }) => {
      if (validation.kind === "valid") return validation.session;
      // Do not create a session here, because its cookie would replace the one that a login has
      // just set.
      if (validation.kind === "invalid" && validation.outcome === "rotated")
        throw this.#state.refuse();
      this.#expectNoResponse();
      const device = this.#deviceOf(options);
      const details = { policy: "anonymous", ...this.#label(), ...options, device };
      return (await this.#create({ ...details, anonymous: true })).session;
    });
  }

  async beginLogin(): Promise<string> {
    return await this.#state.beginLogin({ isExplicit: true });
  }

  continueLogin(loginMarker: string): void {
    this.#state.login = { marker: Promise.resolve(readArgument(loginMarker, "loginMarker", name)) };
  }

  async login(options: LoginOptions, carried?: CarriedOver): Promise<Issued> {
    // Validate the options first, so that an invalid login never revokes the current session.
    const checked = readOptions(options, LOGIN);
    readArgument(checked.subject, "subject", name);
    return await this.#change((state) =>
      this.#logIn(checked, carried).catch(async (error: unknown) => {
        throw await explainRefusal(state, error);
      }),
    );
  }

  async #logIn(options: LoginOptions, carried: CarriedOver | undefined): Promise<Issued> {
    const { subject, removeAttributes = [], ...input } = options;
    const { attributes: unchanged, authentication, predecessor } = carried ?? {};
    const { sessions, session, token = "", context } = this.#state;
    this.#expectNoResponse();
    const details = {
      authenticatedAtMs: context.clock.wallMs(),
      ...this.#label(),
      ...(await loginCheck(this.#state, subject)),
      ...input,
      ...authentication,
      device: this.#deviceOf(input),
    };
    const createOptions = {
      ...details,
      ...(unchanged && { attributes: new Map([...unchanged, ...entriesOf(input.attributes)]) }),
      ...(predecessor && { predecessor }),
      subject,
    };
    if (session === undefined) return await this.#create(createOptions);
    let mayHaveNewerCookie = false;
    // A session keeps its client id, so only carry over an anonymous session of this adapter's
    // client.
    if (session.subject === "" && session.clientId === (context.options.clientId ?? "")) {
      this.#state.expectGuestSeen([...toMap(input.attributes).keys()]);
      const bound = await sessions.rotate(token, {
        ...details,
        trigger: "login",
        bindSubject: subject,
        removeAttributes,
      });
      if (bound.kind === "rotated") return this.#adopt(bound);
      // A revoked session's data, such as a half-finished login, must not reach a new session.
      if (unchanged !== undefined && bound.outcome === "revoked") throw this.#state.refuse(bound);
    } else {
      // The reason `replaced` keeps requests in flight with the old token from clearing the new
      // cookie.
      const { alreadyRevoked } = await sessions.revoke({ token }, { reason: "replaced" });
      mayHaveNewerCookie = alreadyRevoked;
      // A revocation by the old id must reach the new session (P-177). It inherits nothing else.
      if (session.subject === subject && !alreadyRevoked) createOptions.predecessor ??= { token };
    }
    try {
      return await this.#create(createOptions);
    } catch (error) {
      // The old token is revoked but validates as `rotated`, which never clears a cookie, so
      // clear it here, unless another request's login may have replaced it first.
      if (mayHaveNewerCookie) this.#state.detach();
      else this.#state.forget();
      throw error;
    }
  }

  async logout(options: RevocationOptions = {}): Promise<void> {
    await this.#change(async (state) => {
      const { token, importedId, sessions } = state;
      const reason = { reason: "user-logout", initiatingEntity: "user", ...options } as const;
      if (token !== undefined && sessionIdOf(token) !== undefined)
        await sessions.revoke({ token }, reason);
      if (importedId !== undefined) await sessions.revokeImported(importedId);
      this.#state.forget();
    });
  }

  async rotate(given: RenewOptions): Promise<Issued> {
    // If a JavaScript caller passes nothing, the client's error then names the missing option.
    const options = { ...given };
    return await this.#change(async ({ sessions, token = "", context }) => {
      const session = this.#validSession();
      this.#expectNoResponse();
      // If the token was replaced during a slow request, the authority would take it for stolen.
      await this.#revalidate();
      const rotation = await sessions.rotate(token, {
        ...(options.trigger === "reauthentication" && {
          authenticatedAtMs: context.clock.wallMs(),
        }),
        ...options,
      });
      if (rotation.kind === "invalid") throw this.#state.refuse(rotation);
      this.#recordRead(session, rotation.session);
      // The report of this request's activity may still be pending, and names the replaced token.
      const touched = sessions.validate(rotation.token, {
        allowAnonymous: true,
        binding: false,
        touch: !this.#state.isPassive,
      });
      const issued = this.#adopt(rotation, "shared");
      await touched;
      return issued;
    });
  }

  async update(options: UpdateOptions): Promise<Session> {
    const updated = await this.#changeAttributes((session) => {
      const input = readOptions<UpdateOptions>({ ...options }, UPDATE);
      this.#state.expectGuestSeen([...toMap(input.set).keys()]);
      const hasVersion = input.expectedVersion !== undefined || input.baseVersion !== undefined;
      return hasVersion ? this.#write(session, input) : this.#writeFromBaseline(session, input);
    });
    return updated.session;
  }

  /** Like `update`, for a caller that has its own baseline: it adds no `baseVersion`. */
  updateWithResult(options: UpdateOptions): Promise<UpdatedSession> {
    return this.#changeAttributes((session) => this.#write(session, options));
  }

  /** Makes `update` refuse these keys, which the session's predecessor had to keep. */
  keep(keys: ReadonlySet<string>): void {
    const { session } = this.#state;
    if (session !== undefined) this.#baselineOf(session).keep(keys);
  }

  #changeAttributes(write: (session: Session) => Promise<UpdatedSession>): Promise<UpdatedSession> {
    return this.#change(async (state) => {
      this.#validSession();
      state.expectGuestSeen();
      // The update names only the session id, so first check that a rotation has not invalidated
      // this token.
      const session = state.justValidated ?? (await this.#revalidate());
      try {
        return await write(session);
      } catch (error) {
        const reason = error instanceof SessionAuthorityError ? error.reason : undefined;
        if (reason !== "session-not-live" && reason !== "session-not-found") throw error;
        throw state.refusal("not-found", { cause: error });
      }
    });
  }

  /** Writes the keys that `updateSubject` has not changed, and then refuses the others (P-142). */
  #writeFromBaseline(session: Session, options: UpdateOptions): Promise<UpdatedSession> {
    const baseline = this.#baselineOf(session);
    const changes = { set: new Map(toMap(options.set)), remove: [...(options.remove ?? [])] };
    const source: BaselineSource = {
      session,
      sessions: this.#state.sessions,
      valuesOf: ({ attributes }) => attributes,
      onDropped: () => {
        throw this.#state.refusal("conflict");
      },
    };
    return baseline.update(changes, source, async (allowed) => {
      try {
        return await this.#write(session, { ...options, ...allowed });
      } catch (error) {
        // A demotion may undo this write before the handler repeats it.
        if (error instanceof SessionAuthorityError && error.applied === "unknown")
          baseline.recordRead(withChanges(session.attributes, allowed));
        throw error;
      }
    });
  }

  async #write(session: Session, options: UpdateOptions): Promise<UpdatedSession> {
    const state = this.#state;
    const changes: UpdateOptions = { invalidateCaches: "any-change", ...options };
    // It is not enumerable, so that a wrapper of the client cannot log the token.
    Object.defineProperty(changes, PRESENTED_TOKEN, { value: state.token });
    const updated = await state.sessions.update(session.sessionId, changes);
    this.#recordRead(session, updated.session);
    state.validation = validationOf(updated.session);
    state.cookies?.recordUpdate(updated.session);
    return updated;
  }

  /** Returns a session's baseline, which starts at the version that is first passed here. */
  #baselineOf(session: Session): Baseline {
    this.#baselines ??= new Map();
    const baseline =
      this.#baselines.get(session.sessionId) ?? new Baseline().start(session, session.attributes);
    this.#baselines.set(session.sessionId, baseline);
    return baseline;
  }

  /** Call this before the handler gets `next`, so that its updates stay based on the first version. */
  #recordRead(previous: Session | undefined, next: Session): void {
    if (previous !== undefined && previous.version !== next.version)
      this.#baselineOf(previous).recordRead(next.attributes);
  }

  async recover(): Promise<Session> {
    return await this.#change(async (state) => {
      if (state.session !== undefined) return state.session;
      this.#expectNoResponse();
      const presented =
        state.context.cookies.read(state.request.header("cookie"), "recovery") ?? "";
      if (state.cookies === undefined || sessionIdOfRecoveryToken(presented) === undefined)
        throw state.refuse();
      const recovery = await state.sessions.recover(presented);
      if (recovery.kind === "live") throw state.refuse();
      if (recovery.kind === "invalid") throw state.refuse(recovery);
      state.adopt(recovery);
      // Validate the new token, because a recovery does not check the binding.
      await state.validate();
      return this.#validSession();
    });
  }

  follow(options?: FollowOptions): Follow {
    // `follow` does not check the binding, so do not follow a token that this request's validation
    // rejected.
    if (this.#state.session !== undefined) return followToken(this.#state, options);
    return abortedFollow(this.#state.validation);
  }

  csrfToken(): string {
    const { session, context } = this.#state;
    return session === undefined ? "" : (context.csrfTokens?.issue(session.sessionId) ?? "");
  }

  /** Runs changes one at a time, and refuses them if the token could not be checked. */
  #change<Result>(change: (state: VisitState<Native>) => Promise<Result>): Promise<Result> {
    const run = (): Promise<Result> => {
      this.#state.expectOwnToken();
      this.#state.expectChecked();
      const result = orUnavailable(change(this.#state));
      this.#state.closer?.awaitChange(result);
      return result;
    };
    return (this.#lastChange = Promise.resolve(this.#lastChange).then(run, run));
  }

  #validSession(): Session {
    const { session } = this.#state;
    if (session === undefined) throw this.#state.refuse();
    return session;
  }

  /** Validates again, because a slow request body may have arrived since the first validation. */
  #revalidate(requirements: Requirements = {}, allowsStale = false): Awaitable<Session> {
    const state = this.#state;
    const { validation, session } = state;
    return andThen(state.revalidate(requirements, allowsStale), (result) => {
      const isAccepted = result.kind === "valid" || (result.kind === "stale" && allowsStale);
      if (!isAccepted) {
        if (result.kind === "invalid" && result.outcome === "authentication-too-old")
          state.onAuthenticationTooOld?.(state, requirements.maxAuthAgeMs ?? 0);
        throw state.refuse(result);
      }
      // The cache may still hold an older version than the one that this request has reread.
      const isOlder =
        validation.kind === "valid" && result.session.version < validation.session.version;
      const latest = isOlder ? { ...result, session: validation.session } : result;
      this.#recordRead(session, latest.session);
      // Do not overwrite the result of a change that the handler made in the meantime.
      if (state.validation === validation) state.validation = latest;
      return latest.session;
    });
  }

  #expectNoResponse(): void {
    if (!this.#state.hasResponded) return;
    throw new Error(
      isSocket(this.#state.request)
        ? "Cannot set the session cookie from a socket. Start or replace the session in an HTTP request, and save in a socket only if coatcheck.session is set"
        : "Cannot set the session cookie: the response headers were already sent. Await this call before responding",
    );
  }

  /** A session whose application has chosen an unusable label is created without one. */
  #label(): Pick<StartOptions, "label"> {
    const { label = "" } = this.#state;
    return label !== "" && Buffer.byteLength(label) <= 1_024 ? { label } : {};
  }

  #deviceOf({ device }: Pick<StartOptions, "device">): DeviceOptions {
    const { deviceId: id = null, ...presented } = this.#state.binding;
    return { id, ...presented, ...device };
  }

  async #create(options: CreateOptions): Promise<Issued> {
    const { sessions, context } = this.#state;
    const { clientId = "" } = context.options;
    return this.#adopt(await sessions.create({ clientId, ...options }));
  }

  #adopt({ session, token, recoveryToken }: Issued, kind?: "shared"): Issued {
    const issued = { session, token, recoveryToken };
    this.#state.adopt(issued, kind);
    this.#state.validation = validationOf(session);
    return issued;
  }
}

function hasRequirements(rule: Rule): boolean {
  for (const key in rule) if (key in REQUIREMENTS) return true;
  return false;
}

/** Checks the parts of a rule that depend only on the session's subject and client id. */
function mismatchOf(
  { subject, clientId }: Session,
  { allowAnonymous, audienceClientIds }: Rule,
): "anonymous" | "wrong-client" | undefined {
  if (subject === "" && allowAnonymous !== true) return "anonymous";
  return audienceClientIds?.includes(clientId) === false ? "wrong-client" : undefined;
}

function entriesOf(attributes: object = {}): Iterable<[string, string]> {
  return attributes instanceof Map
    ? (attributes as Map<string, string>)
    : Object.entries(attributes);
}

/** Builds a valid result for a session that the authority has just returned. */
function validationOf(session: Session): Validation {
  return {
    kind: "valid",
    session,
    source: "authority",
    ageMs: 0,
    holdsForMs: 0,
    superseded: false,
    bindingWarnings: [],
  };
}
