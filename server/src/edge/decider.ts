import { type Session, SessionAuthorityError } from "@coatcheck/client";
import {
  type GateRequest,
  type RequestSession,
  type SessionGate,
  SessionRefusal,
  type Visit,
} from "@coatcheck/client/http";
import type { Counter } from "@opentelemetry/api";

import type { Clock } from "../base/clock.js";
import { traceOf } from "../base/error-trace.js";
import type { Log } from "../base/log.js";
import { type Identity, identityOf } from "./identity.js";
import type { EdgeRule, EdgeSettings } from "./settings.js";

/** A client's request as the proxy describes it, over either forward-auth or ext_authz. */
export interface ProxyRequest extends Pick<GateRequest<unknown>, "header" | "ipAddress"> {
  /** The name of the rule, chosen by the proxy. The edge never derives it from the request path. */
  readonly rule: string;
  /** The client's HTTP method, or an empty string if the proxy did not send it. */
  readonly method: string;
  /**
   * `pass` returns the identity for a service, with an assertion if the rule has an audience.
   * `show` returns it for the user, without an assertion. `logout` revokes the session.
   */
  readonly action: "pass" | "show" | "logout";
}

/** The result of a check. The request is allowed if there is no refusal. */
export interface Decision {
  readonly refusal?: SessionRefusal;
  readonly identity?: Identity;
  readonly assertion?: string;
  /** The values of `Set-Cookie` for the user. */
  readonly cookies: readonly string[];
  /** The headers that keep every cache from storing a response with these cookies. */
  readonly cacheHeaders: readonly (readonly [name: string, value: string])[];
}

type Verdict = Omit<Decision, "cookies" | "cacheHeaders">;

/** The settings from one version of the file, with the gate built from them. */
export interface Gated extends EdgeSettings {
  readonly gate: SessionGate<EdgeRule>;
}

interface DeciderParts {
  readonly settings: { readonly current: Gated };
  readonly clock: Clock;
  readonly log: Log;
  readonly decisions: Counter;
}

/**
 * The minimum time between two log lines about one cause, in ms, because it can affect every
 * request.
 */
const WARN_EVERY_MS = 10_000;
/**
 * The longest remaining lease, in ms, that the edge lets expire instead of signing an assertion
 * with it.
 */
const REST_MAX_MS = 250;
/** Hints to log for errors from the authority that only an operator can fix. */
const HINTS = new Map([
  [
    "caller-unknown",
    "the authority does not recognize the edge; restart the edge with a service key in COATCHECK_SERVICE_KEY_FILE, or with --cert and --key",
  ],
  [
    "caller-not-allowed",
    "in the authority's configuration, grant the edge's caller every tenant in the edge's file and the role validator; logout also needs the role revoker, and token rotation or cookie exchange needs issuer",
  ],
]);

/** Allows or refuses requests. The HTTP and gRPC listeners share it. */
export class Decider {
  readonly #parts: DeciderParts;
  readonly #warnedAtMs = new Map<string, number>();

  constructor(parts: DeciderParts) {
    this.#parts = parts;
  }

  /** Checks a request. Any unexpected error becomes a refusal with status 503. */
  async decide(request: ProxyRequest): Promise<Decision> {
    const settings = this.#parts.settings.current;
    const rule = settings.rules.get(request.rule);
    let visit: Visit | undefined;
    let verdict: Verdict;
    try {
      if (rule === undefined)
        throw unavailable(
          "the proxy requested a rule that is not in the edge's configuration file",
        );
      if (request.method === "")
        throw unavailable("the proxy did not send the X-Forwarded-Method header");
      // `onEnd` is unused, because the visit ends at `writeHeaders`. Spreads come last in these
      // object literals, because V8 is slow to add properties after a spread.
      visit = await settings.gate.open({ native: rule, onEnd: ignore, ...request });
      if (visit.refusal !== undefined) throw visit.refusal;
      verdict = await this.#judge(visit.coatcheck, request, { signer: settings.signer, ...rule });
    } catch (error) {
      const refusal = error instanceof SessionRefusal ? error : unavailable(error);
      if (refusal.status === 503) this.#warn(refusal.cause, request.rule);
      verdict = { refusal };
    }
    const cookies: string[] = [];
    const cacheHeaders: [string, string][] = [];
    visit?.writeHeaders({
      // The edge never sees the service's response, which may have any header.
      has: () => true,
      set: (name, value) => cacheHeaders.push([name, value]),
      append: (_, value) => cookies.push(value),
    });
    this.#parts.decisions.add(1, {
      rule: rule === undefined ? "" : request.rule,
      code: verdict.refusal?.code ?? "ok",
    });
    return { cookies, cacheHeaders, ...verdict };
  }

  async #judge(
    coatcheck: RequestSession,
    { action, rule }: ProxyRequest,
    { isOptional, demands, attributes, audience, signer }: EdgeRule & Pick<Gated, "signer">,
  ): Promise<Verdict> {
    if (action === "logout") {
      await coatcheck.logout();
      return {};
    }
    if (isOptional && coatcheck.session === undefined) return {};
    if (action === "show" || audience === undefined || signer === undefined) {
      return { identity: identityOf(await coatcheck.require(demands), attributes) };
    }
    const { session, ...times } = await this.#prove(coatcheck, demands);
    const identity = identityOf(session, attributes);
    return {
      identity,
      assertion: await signer.sign(session, { rule, audience, identity, ...times }),
    };
  }

  /**
   * Requires a valid session, and returns the time until which a cache could accept it (S-63). The
   * clock is read before the validation, so a pause can make that time earlier but never later.
   */
  async #prove(
    coatcheck: RequestSession,
    demands: EdgeRule["demands"],
    mayWait = true,
  ): Promise<{ session: Session; issuedAtMs: number; expiresAtMs: number }> {
    const { clock } = this.#parts;
    const issuedAtMs = clock.wallMs();
    const session = await coatcheck.require(demands);
    const { validation } = coatcheck;
    if (validation.kind !== "valid")
      throw unavailable("the session's validation result changed before the assertion was signed");
    const { holdsForMs, ageMs, source } = validation;
    // If Syncs fail, the lease runs out. An assertion signed in its last moments would expire in
    // transit, so wait and validate again.
    if (mayWait && source === "cache" && holdsForMs < Math.min(REST_MAX_MS, ageMs / 8)) {
      await new Promise<void>((resolve) => clock.setTimer(holdsForMs + 2, resolve));
      return await this.#prove(coatcheck, demands, false);
    }
    if (holdsForMs === 0)
      throw unavailable(
        "cannot sign an assertion: the session's validation result is not cacheable, so the assertion would expire immediately; check whether incident mode has turned caching off",
      );
    return { session, issuedAtMs, expiresAtMs: issuedAtMs + holdsForMs };
  }

  #warn(cause: unknown, rule: string): void {
    const { clock, log } = this.#parts;
    const reason = cause instanceof SessionAuthorityError ? cause.reason : cause;
    const why = typeof reason === "string" ? reason : "internal error in the edge";
    if (clock.monotonicMs() < (this.#warnedAtMs.get(why) ?? -Infinity) + WARN_EVERY_MS) return;
    this.#warnedAtMs.set(why, clock.monotonicMs());
    const trace = reason instanceof Error ? traceOf(reason) : undefined;
    log.warn(
      { why, hint: HINTS.get(why), rule: rule.slice(0, 64), trace },
      "the edge could not check a request and responded with 503; the why field has the cause",
    );
  }
}

function unavailable(cause: unknown): SessionRefusal {
  return new SessionRefusal("unavailable", { cause });
}

function ignore(): void {
  // The edge never sees the end of the service's response.
}
