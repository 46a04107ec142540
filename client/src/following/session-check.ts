import { SessionAuthorityError } from "../base/errors.js";
import type { Revision } from "../base/revision.js";
import type { Session } from "../base/session.js";
import type { Token } from "../base/token.js";
import type { Followed } from "../validating/validation-input.js";
import type { ValidationResult } from "../validating/validation-result.js";
import type { Validation } from "../validating/validation.js";

/** The ways to ask about a session. None of them counts as a use. */
export interface SessionQueries {
  /** Answers a follower's token from memory; undefined if the authority has to be asked. */
  recall(follower: FollowerState): ValidationResult | undefined;
  /** Asks the authority about a token. */
  ask(follower: FollowerState): Promise<ValidationResult>;
  /** Asks the authority about a session and its token family. */
  askFollowed(followed: Followed, minRevision: Revision | undefined): Promise<ValidationResult>;
  /** Reads a session by its id. */
  read(follower: FollowerState): Promise<Session>;
}

/** The knowledge of one follower that a request is made of. */
export interface FollowerState {
  readonly tenantId: string;
  readonly token: Token;
  readonly sessionId: string;
  /** The session as it was last shown; undefined before the first answer. */
  readonly session: Session | undefined;
  /** The family of the followed token; undefined where the authority did not tell it. */
  readonly tokenFamily: Revision | undefined;
  /** The kind of rotation of the token that was heard of. */
  readonly rotation: "none" | "periodic" | "defensive";
  /** The revision that the last reset led to. */
  readonly minRevision: Revision | undefined;
}

/**
 * Asks if a followed session goes on.
 *
 * Memory is asked by the token, then the authority by the token family: that is a name which
 * no PERIODIC rotation takes away, and any other rotation does. An authority of before tells
 * no family, and a session of before has none. Then the token itself is asked about, and where
 * nothing but a PERIODIC rotation retired it, the session is read by its id.
 */
export class SessionCheck {
  readonly #queries: SessionQueries;
  /** False once the authority said that this service may not read: it would say so each time. */
  #mayRead = true;

  constructor(queries: SessionQueries) {
    this.#queries = queries;
  }

  /** Asks once. Rejects for nothing that a caller could expect. */
  async run(follower: FollowerState): Promise<ValidationResult> {
    const { session, tokenFamily, minRevision } = follower;
    const known = this.#queries.recall(follower);
    if (known !== undefined) return known;
    if (session === undefined || tokenFamily === undefined) return await this.#byToken(follower);
    const answer = await this.#queries.askFollowed({ session, tokenFamily }, minRevision);
    if (!isFamilyUnknown(answer.validation)) return answer;
    const byToken = await this.#byToken(follower);
    // The session is there: only its oldest tokens are forgotten.
    const isForgotten = isRotated(answer.validation) && isNotFound(byToken.validation);
    return isForgotten ? answer : byToken;
  }

  async #byToken(follower: FollowerState): Promise<ValidationResult> {
    const answer = await this.#queries.ask(follower);
    const { validation } = answer;
    // A token that was valid and is not found any more was retired long ago, or its session is gone.
    const mayBeRetired =
      isRotated(validation) || (isNotFound(validation) && follower.session !== undefined);
    if (!mayBeRetired || follower.rotation !== "periodic") return answer;
    return { validation: await this.#read(follower, validation) };
  }

  async #read(follower: FollowerState, answer: Validation): Promise<Validation> {
    if (!this.#mayRead) return { kind: "unavailable", reason: "caller-not-allowed" };
    try {
      const session = await this.#queries.read(follower);
      if (session.state !== "active") return answer;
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
      return reason === "session-not-found" ? answer : { kind: "unavailable", reason };
    }
  }
}

/**
 * True if the answer is not about the family: ROTATED without an end also stands for a family
 * that the record does not tell, and an authority of before reads the request as one without
 * a token, which is malformed.
 */
function isFamilyUnknown(answer: Validation): boolean {
  return isRotated(answer) || (answer.kind === "invalid" && answer.outcome === "malformed");
}

function isNotFound(answer: Validation): boolean {
  return answer.kind === "invalid" && answer.outcome === "not-found";
}

function isRotated(answer: Validation): boolean {
  return answer.kind === "invalid" && answer.outcome === "rotated" && answer.ended === undefined;
}
