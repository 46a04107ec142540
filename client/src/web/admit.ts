import { andThen, type Awaitable } from "../base/awaitable.ts";
import { type FailureReason, toSessionAuthorityError } from "../base/errors.ts";
import { countOn } from "../validation/validation-counters.ts";
import { isSocket } from "./cookie-reach.ts";
import { isCrossOrigin, isSafeMethod } from "./csrf.ts";
import type { GateContext } from "./gate-context.ts";
import { SessionRefusal } from "./refusal.ts";
import { NO_TOKEN, type VisitState } from "./visit-state.ts";

/**
 * Runs the steps before a handler: origin check, log position, exchange of an imported cookie,
 * validation, CSRF token check and periodic rotation. Returns a refusal if the request must stop. A
 * request without a valid session is let through, because each route decides whether it needs one.
 */
export function admit<Native>(state: VisitState<Native>): Awaitable<SessionRefusal | undefined> {
  const { request, context, cookies } = state;
  const { csrf } = context.options;
  // A WebSocket handshake is a GET that can lead to state changes, and its response cannot set
  // cookies.
  const isHandshake = cookies !== undefined && isSocket(request);
  const isUnsafe = request.isTransport !== true && !isSafeMethod(request.method);
  const isForgeable =
    cookies !== undefined && (isUnsafe || isHandshake) && csrf?.exempt?.(request.native) !== true;
  if (isForgeable && isCrossOrigin(request.header, csrf?.trustedOrigins ?? [])) {
    return new SessionRefusal("cross-origin");
  }
  const csrfTokens = isForgeable && isUnsafe ? context.csrfTokens : undefined;
  if (!csrfTokens) return andThen(identify(state, isHandshake), () => proceed(state, isHandshake));
  // Read the form before validating, so that a slow body cannot outlast the validation.
  return andThen(submittedCsrfToken(state), (submitted) =>
    andThen(identify(state, isHandshake), () => {
      const { session } = state;
      if (session && !csrfTokens.verify(session.sessionId, submitted)) {
        return new SessionRefusal("csrf-token");
      }
      return proceed(state, isHandshake);
    }),
  );
}

/** Finds the request's session. */
function identify<Native>(state: VisitState<Native>, isHandshake: boolean): Awaitable<void> {
  const marked = andThen(state.arrival ?? state.context.arrivals?.arrive(), (arrival) => {
    state.arrival = arrival;
    // Any truthy value selects the request, such as the result of `match`.
    const isLogin = Boolean(state.context.options.guardLogin?.(state.request.native));
    return isLogin ? takeMarker(state) : undefined;
  });
  const exchanged = andThen(marked, () => {
    const { importedId } = state;
    return importedId === undefined || isHandshake ? undefined : exchange(state, importedId);
  });
  return andThen(exchanged, () => (state.token === undefined ? undefined : state.validate()));
}

/** Records an invalid cookie, and rotates the token if that is due. */
function proceed<Native>(
  state: VisitState<Native>,
  isHandshake: boolean,
): Awaitable<SessionRefusal | undefined> {
  const { token, validation, cookies, context } = state;
  // Keep an unknown imported cookie if the old store is still in use.
  const ownsCookie = token !== undefined || context.options.imported?.keep !== true;
  if (validation.kind === "invalid" && ownsCookie) cookies?.recordInvalid(state.validation);
  if (isHandshake || !claimRotation(state)) return refuseIfUnknown(state);
  return rotate(state).then(() => refuseIfUnknown(state));
}

function refuseIfUnknown<Native>(state: VisitState<Native>): SessionRefusal | undefined {
  const { whenUnavailable } = state.context.options;
  const isUnknown = state.validation.kind === "unavailable";
  return isUnknown && whenUnavailable !== "continue" ? state.refuse() : undefined;
}

function submittedCsrfToken<Native>({ request }: VisitState<Native>): Awaitable<unknown> {
  return (
    request.header("x-csrf-token") ??
    Promise.resolve(request.form?.()).then((form): unknown =>
      typeof form === "object" && form !== null ? Reflect.get(form, "_csrf") : undefined,
    )
  );
}

/** If this fails, the handler still runs, and only its login is refused. */
async function takeMarker<Native>(state: VisitState<Native>): Promise<void> {
  await state.beginLogin().catch((refusal: unknown) => {
    const { reason } = toSessionAuthorityError((refusal as SessionRefusal).cause);
    report(state.context, "could not take a login marker", reason);
  });
}

/**
 * Exchanges the id of an imported session for its first token. The authority treats a late exchange
 * as theft, which is wrong if the browser may have the token and not have sent it.
 */
async function exchange<Native>(state: VisitState<Native>, importedId: string): Promise<void> {
  const { reach, sessions, cookies } = state;
  try {
    // A token that the browser rejects would make the user's next request a late exchange.
    const exchanged =
      reach === "neither"
        ? undefined
        : await sessions.exchange(importedId, reach === "both" ? {} : { harmlessIfLate: true });
    if (exchanged !== undefined && exchanged.kind !== "invalid") {
      state.adopt(exchanged, "shared");
      cookies?.recordExchanged();
    } else if (exchanged === undefined || (exchanged.outcome === "rotated" && reach !== "both")) {
      state.validation = NO_TOKEN;
      if (cookies !== undefined) cookies.hasHiddenSession = reach !== "elsewhere";
      countOn(sessions, "withheldCookies");
      state.warnIfPlainHttp();
    } else {
      state.validation = exchanged;
    }
  } catch (thrown) {
    const { reason, retryAfterMs = 0 } = toSessionAuthorityError(thrown);
    state.validation =
      reason === "invalid-field" || importedId === ""
        ? { kind: "invalid", outcome: "malformed" }
        : { kind: "unavailable", reason, retryAfterMs };
    if (state.validation.kind === "unavailable")
      report(state.context, "could not exchange an imported session's cookie for a token", reason);
  }
}

/** True if this request should perform a periodic rotation of its token. */
function claimRotation<Native>(state: VisitState<Native>): boolean {
  const { token, validation, request } = state;
  const { schedule, options } = state.context;
  if (schedule === undefined || token === undefined || state.cookies === undefined) return false;
  // If a thief rotated first, the real user has a retired token. Rotating with it makes the
  // authority detect the reuse and revoke the session.
  if (validation.kind === "invalid") {
    return validation.outcome === "rotated" && schedule.claimRetired(token);
  }
  if (validation.kind !== "valid") return false;
  // The response with the new token may have been lost, so every request in the grace period
  // fetches it.
  if (validation.superseded) return true;
  const isChosen = options.rotation?.when?.(request.native) ?? request.method === "GET";
  return isChosen && !state.isPassive && schedule.claim(token, validation.session);
}

async function rotate<Native>(state: VisitState<Native>): Promise<void> {
  try {
    const rotation = await state.sessions.rotate(state.token ?? "", { trigger: "periodic" });
    if (rotation.kind === "invalid") {
      state.validation = rotation;
      state.cookies?.recordInvalid(rotation);
      return;
    }
    state.adopt(rotation, "shared");
  } catch (thrown) {
    report(
      state.context,
      "could not rotate a session token on schedule",
      toSessionAuthorityError(thrown).reason,
    );
  }
}

/**
 * Logs a failure that no handler sees. A missing role is permanent, so each `message` is also
 * emitted once as a process warning.
 */
function report<Native>(
  context: GateContext<Native>,
  message: string,
  reason: FailureReason,
): void {
  context.reporter.log(message, { reason });
  if (reason !== "caller-not-allowed") return;
  context.reporter.warnProcess(
    `${message}, because the authority denied permission. Give this service the "issuer" role`,
  );
}
