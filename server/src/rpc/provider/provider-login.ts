import { randomInt } from "node:crypto";

import { type ProviderLogin, type RotateSessionRequest, Session } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { RpcError } from "../../calls/status.ts";
import { floorMillis } from "../../session/codec/convert.ts";
import { parseToken } from "../../session/token.ts";
import type { ProviderIndex } from "../../store/commands/external-ids.ts";
import type { RevocationCause } from "../../store/commands/revoke-sessions.ts";
import { afterFirstWrite } from "../../store/steps.ts";
import { preconditionOf } from "../auth/authorization.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { indexesOfLogin, issuedAtMsOf, type ProviderContext } from "./provider-index.ts";

/*
 * Adds the sessions of OpenID Connect logins to their provider indexes.
 *
 * A session and its indexes are in different partitions, so a login takes three steps:
 *
 * 1. Check the indexes, so that a login that will be refused normally changes nothing.
 * 2. Create the session.
 * 3. Add it to the indexes. If one of them has recorded a logout meanwhile, revoke the session.
 *
 * A concurrent logout either finds the session or is seen by step 3. The token is returned only
 * after step 3, so a crash before it leaves a session that has no holder, and a retry repeats it.
 *
 * Ending a session does not update its indexes. Instead, step 1 checks a few random entries of a
 * large index and removes the ended ones, faster than logins add new ones.
 */

/** The size at which an index refuses logins. It bounds the work of one logout. */
const INDEX_SESSIONS_MAX = 1_000;

/** The size from which each login checks `SAMPLE_SIZE` entries. */
const PRUNE_FROM = 16;
const SAMPLE_SIZE = 4;

/** How long an index outlives its last session, in case the clocks of Redis nodes differ. */
const INDEX_MARGIN_MS = 3_600_000;

const LOGGED_OUT: RevocationCause = {
  reason: "user-logout",
  initiatingEntity: "system",
  reasonAdmin: "the OpenID Connect provider ended this login while it was in progress",
  reasonUser: "",
};

/** A login at a provider, with the tenant of its session. */
interface TenantLogin {
  /** Undefined if the tenant is not known yet, which skips step 1. */
  readonly tenantId: string | undefined;
  readonly provider: ProviderLogin;
}

/**
 * Runs `logIn` as step 2. Rejects with PROVIDER_LOGGED_OUT if a logout covers the login, and with
 * SESSION_LIMIT_REACHED if an index is full.
 */
export async function withProviderLogin<Response extends { readonly session: Session | undefined }>(
  context: ProviderContext,
  login: TenantLogin & { readonly call: AdmittedCall },
  logIn: () => Promise<Response>,
): Promise<Response> {
  if (!(await admitLogin(context, login))) throw providerLoggedOut();
  login.call.check();
  const response = await logIn();
  if (!(await indexSession(context, response.session, login.call))) {
    throw providerLoggedOut();
  }
  return response;
}

/** Returns the tenant of the session to rotate, or undefined if the rotation will not find it. */
export async function tenantOfRotation(
  { store }: ProviderContext,
  request: RotateSessionRequest,
  { caller }: AdmittedCall,
): Promise<string | undefined> {
  const presented = parseToken(request.token);
  const record =
    presented &&
    (await store.read(presented.sessionId, preconditionOf(caller, request), { decrypt: false }));
  return record && Session.decode(record.data).tenantId;
}

/** Runs step 1. Returns false if a logout covers the login, and rejects if an index is full. */
export async function admitLogin(
  context: ProviderContext,
  { tenantId, provider }: TenantLogin,
): Promise<boolean> {
  if (tenantId === undefined) return true;
  const sample = {
    step: "sample",
    issuedAtMs: issuedAtMsOf(provider),
    count: SAMPLE_SIZE,
  } as const;
  const admitted = indexesOfLogin(tenantId, provider).map(async (index) => {
    const command = { ...index, ...sample, position: randomInt(2 ** 32) / 2 ** 32 };
    const { isLoggedOut, size, sessionIds } = await context.store.indexProvider(command);
    const removed = size < PRUNE_FROM ? 0 : await removeEnded(context, index, sessionIds);
    if (size - removed >= INDEX_SESSIONS_MAX) throw indexFull();
    return !isLoggedOut;
  });
  return (await Promise.all(admitted)).every(Boolean);
}

/** Runs step 3 if the session has a provider login. Returns false if it revoked the session. */
export async function indexSession(
  { store, counters }: ProviderContext,
  session: Session | undefined,
  { origin }: AdmittedCall,
): Promise<boolean> {
  if (session?.provider === undefined) return true;
  const { sessionId, tenantId, provider } = session;
  const issuedAtMs = issuedAtMsOf(provider);
  const add = { step: "add", sessionId, issuedAtMs, keepMs: keepMsOf(session) } as const;
  const added = indexesOfLogin(tenantId, provider).map((index) =>
    store.indexProvider({ ...index, ...add }),
  );
  if (!(await afterFirstWrite(Promise.all(added))).some((one) => one.isLoggedOut)) return true;
  const result = await afterFirstWrite(
    store.revoke({
      sessionId,
      presentedDigest: undefined,
      cause: LOGGED_OUT,
      request: undefined,
      eventId: randomBase62(22),
      audit: origin,
    }),
  );
  if (result.kind === "revoked") {
    counters.countRevoked(LOGGED_OUT.reason, 1);
  }
  return false;
}

/** A recovered session inherits the absolute expiry, so this time covers it too. */
function keepMsOf({ lastSeenAt, absoluteExpiresAt }: Session): number {
  if (lastSeenAt === undefined || absoluteExpiresAt === undefined) return INDEX_MARGIN_MS;
  return floorMillis(absoluteExpiresAt) - floorMillis(lastSeenAt) + INDEX_MARGIN_MS;
}

/**
 * Removes the sessions that can never be used again, and returns their number. An expired session
 * might still be recovered, and the id of a replaced one leads to the session recovered from it, so
 * both stay until their records are deleted.
 */
async function removeEnded(
  { store }: ProviderContext,
  index: ProviderIndex,
  candidates: readonly string[],
): Promise<number> {
  const records = await Promise.all(
    // The session may be in an unreachable partition, which this login does not need.
    candidates.map((id) =>
      store.read(id, undefined, { decrypt: false }).catch(() => "unknown" as const),
    ),
  );
  const sessionIds = candidates.filter((_, at) => {
    const record = records[at];
    if (record === "unknown") return false;
    return (
      record === undefined || (record.state === "revoked" && record.end?.reason !== "replaced")
    );
  });
  if (sessionIds.length > 0) await store.indexProvider({ ...index, step: "remove", sessionIds });
  return sessionIds.length;
}

function providerLoggedOut(): RpcError {
  return new RpcError(
    "PROVIDER_LOGGED_OUT",
    "The OpenID Connect provider has already ended this login; start a new login",
  );
}

function indexFull(): RpcError {
  return new RpcError(
    "SESSION_LIMIT_REACHED",
    `The provider's subject or session already has ${INDEX_SESSIONS_MAX} sessions; revoke some, ` +
      "then retry",
    { metadata: { limit: "provider_sessions", bound: String(INDEX_SESSIONS_MAX) } },
  );
}
