import { SessionAuthorityError } from "../base/errors.ts";
import type { Revision } from "../base/revision.ts";
import type { Session } from "../base/session.ts";
import type { Token } from "../base/token.ts";
import type { FollowTarget } from "../validation/validation-input.ts";
import type { Validation, ValidationResult } from "../validation/validation.ts";
import type { AttributeListener } from "./attribute-listener.ts";

/** The ways to check a followed session. None of them counts as activity. */
export interface SessionQueries {
  /** Validates the follower's token from the cache; undefined on a cache miss. */
  fromCache(follower: FollowerState): ValidationResult | undefined;
  /** Asks the authority about a token. */
  fromAuthority(follower: FollowerState): Promise<ValidationResult>;
  /** Asks the authority about a session and its token family. */
  validateFollowed(
    followed: FollowTarget,
    minRevision: Revision | undefined,
  ): Promise<ValidationResult>;
  read(follower: FollowerState): Promise<Session>;
}

/** The follower's state that a check needs. */
export interface FollowerState {
  readonly tenantId: string;
  readonly token: Token;
  readonly isDelegated: boolean;
  readonly sessionId: string;
  /** The session as it was last returned; undefined before the first response. */
  readonly session: Session | undefined;
  /** The followed token's family; undefined if the session has none, or before a response. */
  readonly tokenFamily: Revision | undefined;
  /** The kind of rotation seen since the token was last confirmed. */
  readonly rotation: "none" | "periodic" | "defensive";
  /** The revision of the partition's last reset, or of a later change that `listener` awaits. */
  readonly minRevision: Revision | undefined;
  readonly listener: AttributeListener | undefined;
}

/** The result of a check. If it is `isByFamily`, a valid session is the follower's earlier copy. */
type CheckResult = ValidationResult & { readonly isByFamily?: true };

/**
 * Checks whether a followed session is still valid. It looks up the token in the cache, and then
 * asks the authority about the token family, which survives periodic rotations but no other
 * rotation.
 *
 * A session that was stored by a release without token families has none. In that case the
 * token itself is validated, and if only a periodic rotation retired the token, the session is read
 * by its id.
 */
export class SessionCheck {
  readonly #queries: SessionQueries;
  /**
   * False once the authority has denied this service permission to read sessions, to avoid
   * repeating the call.
   */
  #mayRead = true;

  constructor(queries: SessionQueries) {
    this.#queries = queries;
  }

  /** Runs one check. Expected failures are returned as results, so it rejects only on a bug. */
  async run(follower: FollowerState): Promise<CheckResult> {
    const { session, tokenFamily, minRevision, listener } = follower;
    const cached = this.#queries.fromCache(follower);
    if (cached !== undefined) return cached;
    // A check by family would outlast the delegation token (P-152).
    if (follower.isDelegated) return await this.#queries.fromAuthority(follower);
    if (session === undefined || tokenFamily === undefined) return await this.#byToken(follower);
    // Only the holder of a valid token gets the session data.
    if (listener?.isOutdated === true && !listener.isTokenRetired) {
      const withData = await this.#queries.fromAuthority(follower);
      if (withData.validation.kind !== "invalid") return withData;
      listener.isTokenRetired = true;
    }
    const result = await this.#queries.validateFollowed({ session, tokenFamily }, minRevision);
    // The authority also returns ROTATED without an end if the record has no family.
    if (!isRotated(result.validation)) return { ...result, isByFamily: true };
    const byToken = await this.#byToken(follower);
    // The session still exists, but the authority remembers only its most recent retired tokens.
    return isNotFound(byToken.validation) ? result : byToken;
  }

  async #byToken(follower: FollowerState): Promise<ValidationResult> {
    const result = await this.#queries.fromAuthority(follower);
    const { validation } = result;
    // If a once valid token is not found, it was retired long ago or its session was deleted.
    const mayBeRetired =
      isRotated(validation) || (isNotFound(validation) && follower.session !== undefined);
    if (!mayBeRetired || follower.rotation !== "periodic") return result;
    return { validation: await this.#read(follower, validation) };
  }

  async #read(follower: FollowerState, result: Validation): Promise<Validation> {
    if (!this.#mayRead) return { kind: "unavailable", reason: "caller-not-allowed" };
    try {
      const session = await this.#queries.read(follower);
      if (session.state !== "active") return result;
      return {
        kind: "valid",
        session,
        source: "authority",
        ageMs: 0,
        holdsForMs: 0,
        superseded: true,
        bindingWarnings: [],
      };
    } catch (thrown) {
      const reason = thrown instanceof SessionAuthorityError ? thrown.reason : "internal";
      this.#mayRead &&= reason !== "caller-not-allowed";
      return reason === "session-not-found" ? result : { kind: "unavailable", reason };
    }
  }
}

function isNotFound(result: Validation): boolean {
  return result.kind === "invalid" && result.outcome === "not-found";
}

function isRotated(result: Validation): boolean {
  return result.kind === "invalid" && result.outcome === "rotated" && result.ended === undefined;
}
