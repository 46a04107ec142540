import { type Session, SessionAuthorityError, type SessionClient } from "@coatcheck/client";
import { readBearerToken, SessionCookies } from "@coatcheck/client/cookies";
import {
  type RequestSession,
  type SessionGate,
  SessionRefusal,
  type Visit,
} from "@coatcheck/client/http";
import type { Counter } from "@opentelemetry/api";

import type { Clock } from "../base/clock.ts";
import { safeStackTrace } from "../base/error-trace.ts";
import type { Log } from "../base/log.ts";
import { corsHeaders, isPreflight } from "./cors.ts";
import { type Identity, identityOf } from "./identity.ts";
import { loginUrlFor } from "./login-redirect.ts";
import type { HeaderReader, ProxyRequest } from "./proxy-request.ts";
import type { EdgeRule, EdgeSettings } from "./settings.ts";
import { type Credentials, credentialsOf, hasUncheckedDelegationToken } from "./strip-token.ts";

/** The result of a check. The request is allowed if there is no refusal. */
export interface Decision {
  readonly refusal?: SessionRefusal;
  readonly identity?: Identity;
  readonly assertion?: string;
  /** The values of `Set-Cookie` for the user. */
  readonly cookies: readonly string[];
  /** The headers that keep every cache from storing a response with these cookies. */
  readonly cacheHeaders: readonly (readonly [name: string, value: string])[];
  /** The CORS headers for a response that the edge makes itself, and not the service. */
  readonly corsHeaders: Readonly<Record<string, string>>;
  /** The URL to redirect to instead of sending the refusal. */
  readonly loginUrl: string | undefined;
  /** The credentials that the service receives instead of the client's, if the token is stripped. */
  readonly credentials: Credentials | undefined;
}

type Verdict = Pick<Decision, "refusal" | "identity" | "assertion">;

/** The settings from one version of the file, with the gate built from them. */
export interface GatedSettings extends EdgeSettings {
  readonly gate: SessionGate<EdgeRule>;
  readonly sessions: SessionClient;
}

type NamedRule = EdgeRule & Pick<GatedSettings, "signer"> & { readonly name: string };

interface DeciderContext {
  readonly settings: { readonly current: GatedSettings };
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
const SHORT_LEASE_MS = 250;
/** Hints to log for errors from the authority that only an operator can fix. */
const HINTS = new Map([
  [
    "client-certificate-refused",
    "the certificate in --cert has expired, or the authority does not trust its CA",
  ],
  [
    "caller-unknown",
    "the authority does not recognize the edge; check that the key in COATCHECK_SERVICE_KEY_FILE, or the certificate in --cert, belongs to a caller",
  ],
  [
    "caller-not-allowed",
    "in the authority's configuration, grant the edge's caller every tenant in the edge's file and the role validator; logout also needs the role revoker, and token rotation or cookie exchange needs issuer",
  ],
]);

const NO_RULE = "the proxy did not name a rule, and proxy.default_rule is not set";
const UNKNOWN_RULE = "the proxy requested a rule that is not in the edge's configuration file";
const NO_ADDRESS =
  "the session is bound to an IP address, but the proxy did not send the client's address; check proxy.address_header";

/** Allows or refuses requests. The HTTP and gRPC listeners share it. */
export class Decider {
  readonly #context: DeciderContext;
  readonly #warnedAtMs = new Map<string, number>();

  constructor(context: DeciderContext) {
    this.#context = context;
  }

  get settings(): EdgeSettings {
    return this.#context.settings.current;
  }

  /** Checks a request. Any unexpected error becomes a refusal with status 503. */
  async decide(request: ProxyRequest): Promise<Decision> {
    const settings = this.#context.settings.current;
    const name = request.rule === "" ? (settings.proxy.defaultRule ?? "") : request.rule;
    const rule = settings.rules.get(name);
    let visit: Visit | undefined;
    let verdict: Verdict = {};
    try {
      if (rule === undefined) throw unavailable(name === "" ? NO_RULE : UNKNOWN_RULE);
      if (request.method === "") throw unavailable(missingHeaders(settings));
      const isChecked = !isPreflight(settings.corsOrigins, request.method, request.header);
      const validatesToken = isChecked && rule.acceptsDelegation;
      if (rule.refusesDelegation && hasUncheckedDelegationToken(request, validatesToken))
        throw new SessionRefusal("wrong-client", { isBearer: true });
      if (isChecked) {
        // `onEnd` is unused, because the visit ends at `writeHeaders`. Spreads come last in these
        // object literals, because V8 is slow to add properties after a spread.
        visit = await settings.gate.open({ native: rule, onEnd: ignore, ...request });
        if (visit.refusal !== undefined) throw visit.refusal;
        const isUndecidable =
          request.ipAddress === undefined &&
          request.action !== "logout" &&
          visit.coatcheck.anySession === undefined &&
          (await needsAddress(visit.coatcheck, request.header, {
            tenantId: rule.tenantId,
            ...settings,
          }));
        if (isUndecidable) throw unavailable(NO_ADDRESS);
        const namedRule = { name, signer: settings.signer, ...rule };
        verdict = await this.#authorize(visit.coatcheck, request, namedRule);
      }
    } catch (error) {
      const refusal = error instanceof SessionRefusal ? error : unavailable(error);
      if (refusal.status === 503) this.#warn(refusal.cause, name);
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
    this.#context.decisions.add(1, {
      rule: rule === undefined ? "" : name,
      code: verdict.refusal?.code ?? "ok",
    });
    const { login, stripper, corsOrigins } = settings;
    const isStripped = verdict.refusal === undefined && (rule?.stripsToken ?? false);
    return {
      cookies,
      cacheHeaders,
      corsHeaders: corsHeaders(corsOrigins, request.header),
      loginUrl: login && verdict.refusal?.status === 401 ? loginUrlFor(login, request) : undefined,
      credentials: isStripped ? stripper.strip(credentialsOf(request.header)) : undefined,
      ...verdict,
    };
  }

  async #authorize(
    coatcheck: RequestSession,
    { action }: ProxyRequest,
    { name, isOptional, requirements, attributes, audience, signer }: NamedRule,
  ): Promise<Verdict> {
    if (action === "logout") {
      await coatcheck.logout();
      return {};
    }
    if (isOptional && coatcheck.anySession === undefined) return {};
    if (action === "show" || audience === undefined || signer === undefined) {
      const shown = identityOf(await coatcheck.require(requirements), attributes);
      return {
        identity: coatcheck.validation.kind === "stale" ? { stale: true, ...shown } : shown,
      };
    }
    const { session, ...times } = await this.#requireLease(coatcheck, requirements);
    const identity = identityOf(session, attributes);
    return {
      identity,
      assertion: await signer.sign(session, { rule: name, audience, identity, ...times }),
    };
  }

  /**
   * Requires a valid session, and returns the time until which a cache could accept it (S-63). The
   * clock is read before the validation, so a pause can make that time earlier but never later.
   */
  async #requireLease(
    coatcheck: RequestSession,
    requirements: EdgeRule["requirements"],
    mayWait = true,
  ): Promise<{ session: Session; issuedAtMs: number; expiresAtMs: number }> {
    const { clock } = this.#context;
    const issuedAtMs = clock.wallMs();
    const session = await coatcheck.require(requirements);
    const { validation } = coatcheck;
    if (validation.kind !== "valid")
      throw unavailable("the session's validation result changed before the assertion was signed");
    const { holdsForMs, ageMs, source } = validation;
    // If Syncs fail, the lease runs out. An assertion signed in its last moments would expire in
    // transit, so wait and validate again.
    if (mayWait && source === "cache" && holdsForMs < Math.min(SHORT_LEASE_MS, ageMs / 8)) {
      await new Promise<void>((resolve) => clock.setTimer(holdsForMs + 2, resolve));
      return await this.#requireLease(coatcheck, requirements, false);
    }
    if (holdsForMs === 0)
      throw unavailable(
        "cannot sign an assertion: the session's validation result is not cacheable, so the assertion would expire immediately; check whether incident mode has turned caching off",
      );
    return { session, issuedAtMs, expiresAtMs: issuedAtMs + holdsForMs };
  }

  /** A validation reports every connection failure as `unreachable`. The SDK's status has the cause. */
  #rootCause(cause: unknown): unknown {
    const reason =
      cause instanceof SessionAuthorityError ? (cause.connectionFailure ?? cause.reason) : cause;
    if (reason !== "unreachable") return reason;
    const { lastFailure, syncAgeMs = Infinity } = this.#context.settings.current.sessions.status();
    return lastFailure !== undefined && lastFailure.ageMs <= syncAgeMs ? lastFailure.cause : reason;
  }

  #warn(cause: unknown, rule: string): void {
    const { clock, log } = this.#context;
    const reason = this.#rootCause(cause);
    const why = typeof reason === "string" ? reason : "internal error in the edge";
    if (clock.monotonicMs() < (this.#warnedAtMs.get(why) ?? -Infinity) + WARN_EVERY_MS) return;
    this.#warnedAtMs.set(why, clock.monotonicMs());
    const trace = reason instanceof Error ? safeStackTrace(reason) : undefined;
    log.warn(
      { why, hint: HINTS.get(why), rule: rule.slice(0, 64), trace },
      "the edge could not check a request and responded with 503; the why field has the cause",
    );
  }
}

/**
 * True if a request's session can be checked only with the client's address. Without the address,
 * the gate reports a binding mismatch, which would log the user out.
 */
async function needsAddress(
  { validation }: RequestSession,
  header: HeaderReader,
  { gateOptions, sessions, tenantId }: GatedSettings & Pick<EdgeRule, "tenantId">,
): Promise<boolean> {
  if (validation.kind !== "invalid" || validation.outcome !== "binding-mismatch") return false;
  const token =
    readBearerToken(header("authorization")) ??
    new SessionCookies(gateOptions.cookie).read(header("cookie"));
  // The mismatch does not name its field, so read the session's policy.
  const options = { touch: false, allowAnonymous: true, binding: false } as const;
  const unbound = await sessions.tenant(tenantId).validate(token, options);
  return unbound.kind !== "valid" || unbound.session.bindingPolicy.ipAddress === "enforce";
}

function missingHeaders({ proxy: { methodHeader, urlHeader } }: EdgeSettings): string {
  const method = methodHeader.replace(/\b[a-z]/g, (letter) => letter.toUpperCase());
  const url = urlHeader === undefined ? "" : `, or did not send a URL in ${urlHeader}`;
  return `the proxy did not send the ${method} header${url}`;
}

function unavailable(cause: unknown): SessionRefusal {
  return new SessionRefusal("unavailable", { cause });
}

function ignore(): void {
  // The edge never sees the end of the service's response.
}
