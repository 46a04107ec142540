import type { ProviderLogin } from "@coatcheck/proto";

import type { RateLimits } from "../../overload/limits/rate-limits.ts";
import { floorMillis } from "../../session/codec/convert.ts";
import { hashParts, keyDigest, PARTITION_COUNT } from "../../session/partition.ts";
import type { ProviderIndex } from "../../store/commands/external-ids.ts";
import type { SessionStore } from "../../store/session-store.ts";
import type { RevocationCounters } from "../common/revocation.ts";

/*
 * Maps the claims of OpenID Connect logins and logouts to provider indexes.
 *
 * Logins without a `sid` have an index of their own. A logout with both `sid` and `sub` cannot tell
 * which of them it means, so it ends them all, but spares the subject's logins with another `sid`.
 *
 *   index         contains logins with    is read by logouts with
 *   sid           sid                     sid
 *   sub           sid and sub             sub only
 *   sub-only      sub only                sub
 */

/**
 * How much later than a logout a login with the same `sid` may be dated and still end. Zitadel
 * backdates its logout tokens by a second, and `iat` is rounded down. A match by `sub` gets no
 * tolerance, because the user's next login has the same `sub`.
 */
const SID_TOLERANCE_MS = 2_000;

type IndexKind = "sid" | "sub" | "sub-only";

/** An index that a logout reads. */
export interface LogoutIndex extends ProviderIndex {
  /** The latest login that the logout ends. It also refuses such logins if they arrive later. */
  readonly issuedAtMs: number;
}

/** The dependencies of provider logins and logouts. */
export interface ProviderContext {
  readonly store: SessionStore;
  readonly rateLimits: RateLimits;
  readonly counters: RevocationCounters;
}

/** Returns the indexes that a login's session belongs in. */
export function indexesOfLogin(tenantId: string, login: ProviderLogin): ProviderIndex[] {
  return indexes(tenantId, login, login.sessionId === "" ? ["sub-only"] : ["sid", "sub"]);
}

/** Returns the indexes whose sessions a logout ends. */
export function indexesOfLogout(tenantId: string, logout: ProviderLogin): LogoutIndex[] {
  const kinds: readonly IndexKind[] = [logout.sessionId === "" ? "sub" : "sid", "sub-only"];
  return kinds.flatMap((kind) => {
    const issuedAtMs = issuedAtMsOf(logout) + (kind === "sid" ? SID_TOLERANCE_MS : 0);
    return indexes(tenantId, logout, [kind]).map((index) => ({ ...index, issuedAtMs }));
  });
}

/** Returns the `iat` claim in ms. The request rules require it. */
export function issuedAtMsOf({ issuedAt }: ProviderLogin): number {
  return issuedAt === undefined ? 0 : floorMillis(issuedAt);
}

function indexes(
  tenantId: string,
  { issuer, clientId, subject, sessionId }: ProviderLogin,
  kinds: readonly IndexKind[],
): ProviderIndex[] {
  return kinds.flatMap((kind) => {
    const claim = kind === "sid" ? sessionId : subject;
    if (claim === "") return [];
    const context = [tenantId, issuer, clientId, claim];
    const partition = hashParts(...context).readUInt8() % PARTITION_COUNT;
    return [{ partition, key: keyDigest(kind, ...context) }];
  });
}
