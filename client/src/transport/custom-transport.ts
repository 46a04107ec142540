import type { Added } from "../base/added.js";
import type { Clock } from "../base/clock.js";
import { SessionAuthorityError } from "../base/errors.js";
import type { Session } from "../base/session.js";
import { NOTHING_FOUND, sessionNotFound } from "./owned-session.js";
import type { CallOptions, GetCall, LifetimeCall, Transport } from "./transport.js";

/** The methods that the first release did not have. */
const NEWER_METHODS = [
  "reportRefusals",
  "history",
  "recover",
  "exchange",
  "revokeImported",
  "revokeTenant",
] as const;

type NewerMethod = (typeof NEWER_METHODS)[number];

/**
 * A replacement for the SDK's gRPC connection, for tests. Its promises must reject only with a
 * {@link SessionAuthorityError}.
 *
 * Implement all of `reportRefusals`, `history`, `recover`, `exchange`, `revokeImported` and
 * `revokeTenant`. A transport that has none of these six methods is treated as written for the
 * first release. Such a transport still works, with these restrictions:
 *
 * - Calls that need a newer feature fail with `not-implemented` and are not sent. The newer
 *   features are the six methods, the options `subject` and `anonymous` as owner checks, the
 *   options `keys` and `prefix`, the lifetime options, and `policy` or `device` in `rotate`. As a
 *   result, a web adapter cannot log an anonymous session in.
 * - `validateAnyTenant` returns `unavailable` on a client with several tenants.
 * - Tokens that the cache rejects are not reported to the authority, and `onEnded` listeners are
 *   called for revoked sessions but not for expired ones.
 * - Before `update` or `revoke` by id, the SDK calls `get` to check the session's tenant. If the
 *   transport's `get` is only a stub, the SDK sends the change without that check. The SDK does not
 *   check the tenant of a call that identifies its session by token.
 */
export interface CustomTransport
  extends
    Omit<Transport, NewerMethod | "get" | "streamValidation">,
    Added<Pick<Transport, NewerMethod>> {
  /**
   * Reads a session. `call` is `{ sessionId, tenantId, subject, keys, prefix }`, except that a
   * transport written for the first release receives only the session id.
   */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- only `any` compiles with both the current and the older signature
  get(call: any, options: CallOptions): Promise<Session>;
}

/** Returns a current transport unchanged, and wraps one that was written for the first release. */
export function adaptTransport(custom: CustomTransport, clock: Clock): Transport {
  const isCurrent = NEWER_METHODS.some(
    (method) => typeof Reflect.get(custom, method) === "function",
  );
  return isCurrent
    ? (custom as Transport)
    : { ...legacyCalls(custom), ...tenantCheckedCalls(custom, clock) };
}

type TenantCheckedMethod = "get" | "update" | "revoke";

function legacyCalls(legacy: CustomTransport): Omit<Transport, TenantCheckedMethod> {
  return {
    validate: async (call, options) => {
      refuseIfSet({ validateAnyTenant: call.anyTenant, "a followed session": call.followed });
      return await legacy.validate(call, options);
    },
    create: async (call, options) => {
      refuseLifetime(call);
      return await legacy.create(call, options);
    },
    rotate: async (call, options) => {
      refuseLifetime(call);
      refuseIfSet({ policy: call.policy === "" ? undefined : call.policy, device: call.device });
      return await legacy.rotate(call, options);
    },
    touch: (uses, options) => legacy.touch(uses, options),
    // An older transport ignores `deviceId`, so `Mutations.list` filters the page.
    list: (call, options) => legacy.list(call, options),
    revokeSubject: (call, options) => legacy.revokeSubject(call, options),
    sync: (call, options) => legacy.sync(call, options),
    watch: (call, listener) => legacy.watch(call, listener),
    close: () => {
      legacy.close();
    },
    reportRefusals: () => Promise.reject(unsupported("reportRefusals")),
    history: () => Promise.reject(unsupported("history")),
    recover: () => Promise.reject(unsupported("recover")),
    exchange: () => Promise.reject(unsupported("exchange")),
    revokeImported: () => Promise.reject(unsupported("revokeImported")),
    revokeTenant: () => Promise.reject(unsupported("revokeTenant")),
  };
}

/**
 * Wraps the calls that name a session by id, because an older transport checks neither tenant nor
 * subject.
 */
function tenantCheckedCalls(
  legacy: CustomTransport,
  clock: Clock,
): Pick<Transport, TenantCheckedMethod> {
  /**
   * Returns the call options with the remaining deadline, or undefined if the session is another
   * tenant's.
   */
  async function checkTenant(
    call: GetCall,
    options: CallOptions,
  ): Promise<CallOptions | undefined> {
    const endsAtMs = clock.monotonicMs() + options.deadlineMs;
    const session = await readIfPossible(legacy, call.sessionId, options);
    if (session !== undefined && session.tenantId !== call.tenantId) return undefined;
    return { ...options, deadlineMs: endsAtMs - clock.monotonicMs() };
  }
  return {
    // `Mutations.get` checks the tenant of the returned session.
    get: async (call, options) => {
      refuseOwner(call);
      refuseIfSet({ keys: call.keys, prefix: call.prefix });
      return await legacy.get(call.sessionId, options);
    },
    update: async (call, options) => {
      refuseOwner(call);
      const remaining = await checkTenant(call, options);
      if (remaining === undefined) throw sessionNotFound(call.sessionId);
      return await legacy.update(call, remaining);
    },
    revoke: async (call, options) => {
      refuseOwner(call);
      if (call.target.kind === "token") return await legacy.revoke(call, options);
      const remaining = await checkTenant({ ...call, sessionId: call.target.sessionId }, options);
      return remaining === undefined ? NOTHING_FOUND : await legacy.revoke(call, remaining);
    },
  };
}

/** Returns undefined if there is no such session, or if the transport's `get` is only a stub. */
async function readIfPossible(
  legacy: CustomTransport,
  sessionId: string,
  options: CallOptions,
): Promise<Session | undefined> {
  try {
    return await legacy.get(sessionId, options);
  } catch (thrown) {
    const reason = thrown instanceof SessionAuthorityError ? thrown.reason : "not-implemented";
    if (reason === "session-not-found" || reason === "not-implemented") return undefined;
    throw thrown;
  }
}

function refuseOwner({ subject }: Pick<GetCall, "subject">): void {
  refuseIfSet({ "an owner condition (subject or anonymous)": subject });
}

function refuseLifetime({ idleTimeoutMs, absoluteTimeoutMs, notAfterMs }: LifetimeCall): void {
  refuseIfSet({ idleTimeoutMs, absoluteTimeoutMs, notAfterMs });
}

/** Rejects a call with an option that a first-release transport would silently ignore. */
function refuseIfSet(options: Readonly<Record<string, unknown>>): void {
  const option = Object.keys(options).find((name) => options[name] !== undefined);
  if (option !== undefined) throw unsupported(option);
}

export function unsupported(feature: string): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "not-implemented",
    applied: "no",
    message:
      `Cannot use ${feature}: the custom transport does not support it, so nothing was sent. ` +
      `Implement the current Transport interface, including ${NEWER_METHODS.join(", ")}`,
  });
}
