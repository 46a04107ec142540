import { type FailureReason, toSessionAuthorityError } from "../base/errors.js";
import { isCrossOrigin } from "./csrf.js";
import type { GateParts } from "./gate-parts.js";
import { SessionRefusal } from "./refusal.js";
import type { VisitState } from "./visit-state.js";

const SAFE_METHODS = new Set(["GET", "HEAD", "OPTIONS"]);

/** The gates that have told the process of a missing role. */
const warned = new WeakSet<object>();

/**
 * Does all that comes before a handler: origin, old cookie, validation, CSRF token, rotation.
 * A request without a valid session is let in; one that may not go on gets its refusal.
 */
export async function admit<Native>(
  state: VisitState<Native>,
): Promise<SessionRefusal | undefined> {
  const { request, parts, cookies } = state;
  const { csrf, whenUnavailable } = parts.options;
  // A handshake is a GET that opens a way to change things, and its answer takes no cookie along.
  const isHandshake = request.header("upgrade")?.toLowerCase() === "websocket";
  const isUnsafe = !SAFE_METHODS.has(request.method);
  const isForgeable =
    cookies !== undefined && (isUnsafe || isHandshake) && csrf?.exempt?.(request.native) !== true;
  if (isForgeable && isCrossOrigin(request.header, csrf?.trustedOrigins ?? [])) {
    return new SessionRefusal("cross-origin");
  }
  // The form is read first: a body that comes slowly must not age the validation.
  const needsToken = isForgeable && isUnsafe && parts.csrfTokens !== undefined;
  const submitted = needsToken ? await submittedCsrfToken(state) : undefined;

  const { importedId } = state;
  if (importedId !== undefined && !isHandshake) await exchange(state, importedId);
  if (state.token !== undefined) await state.validate();
  clearIfUnknown(state);

  const { session } = state;
  if (session !== undefined) {
    cookies?.renewCsrfToken(session);
    if (needsToken && !parts.csrfTokens.verify(session.sessionId, submitted)) {
      return new SessionRefusal("csrf-token");
    }
  }
  if (!isHandshake && claimRotation(state)) await rotate(state);
  const isUnknown = state.validation.kind === "unavailable";
  return isUnknown && whenUnavailable !== "continue" ? state.refuse() : undefined;
}

/** Clears a cookie that the authority does not know: with every image it would meet the limit of misses. */
function clearIfUnknown<Native>({ validation, token, cookies, parts }: VisitState<Native>): void {
  if (validation.kind !== "invalid" || validation.outcome !== "not-found") return;
  // An old store that is still in use needs its cookie.
  if (token !== undefined || parts.options.imported?.keep !== true) cookies?.clear();
}

async function submittedCsrfToken<Native>({ request }: VisitState<Native>): Promise<unknown> {
  const inHeader = request.header("x-csrf-token");
  if (inHeader !== undefined) return inHeader;
  const form = await request.form?.();
  return typeof form === "object" && form !== null ? Reflect.get(form, "_csrf") : undefined;
}

/** Exchanges the id of an imported session for its first token. */
async function exchange<Native>(state: VisitState<Native>, importedId: string): Promise<void> {
  try {
    const exchanged = await state.sessions.exchange(importedId);
    if (exchanged.kind === "invalid") {
      state.validation = exchanged;
      return;
    }
    state.adopt(exchanged);
    state.cookies?.onlyWhile(state.follow());
  } catch (thrown) {
    const { reason, retryAfterMs = 0 } = toSessionAuthorityError(thrown);
    state.validation =
      reason === "invalid-field" || importedId === ""
        ? { kind: "invalid", outcome: "malformed" }
        : { kind: "unavailable", reason, retryAfterMs };
    if (state.validation.kind === "unavailable")
      report(state.parts, "could not exchange an imported session's cookie for a token", reason);
  }
}

/** True if this request presents its token for a periodic rotation. */
function claimRotation<Native>(state: VisitState<Native>): boolean {
  const { token, validation, request } = state;
  const { schedule, options } = state.parts;
  if (schedule === undefined || token === undefined || state.cookies === undefined) return false;
  // A thief who rotates first leaves the owner a retired token. Presented late, it ends the session.
  if (validation.kind === "invalid") {
    return validation.outcome === "rotated" && schedule.claimRetired(token);
  }
  if (validation.kind !== "valid") return false;
  // The response with the successor may be lost, so each request in the grace is handed it.
  if (validation.superseded) return true;
  const isChosen = options.rotation?.when?.(request.native) ?? request.method === "GET";
  return isChosen && schedule.claim(token, validation.session);
}

async function rotate<Native>(state: VisitState<Native>): Promise<void> {
  try {
    const rotation = await state.sessions.rotate(state.token ?? "", { trigger: "periodic" });
    if (rotation.kind === "invalid") {
      state.validation = rotation;
      return;
    }
    state.adopt(rotation);
    state.cookies?.onlyWhile(state.follow());
  } catch (thrown) {
    report(
      state.parts,
      "could not rotate a session token on schedule",
      toSessionAuthorityError(thrown).reason,
    );
  }
}

/** Tells of a failure that no handler sees. A missing role lasts, so it is told without a logger too. */
function report<Native>(parts: GateParts<Native>, message: string, reason: FailureReason): void {
  parts.options.logger?.warn(message, { reason });
  if (reason !== "caller-not-allowed" || warned.has(parts)) return;
  warned.add(parts);
  process.emitWarning(
    `Coatcheck: ${message}, because the authority denied permission. Give this service the "issuer" role`,
  );
}
