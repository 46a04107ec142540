import { hash } from "node:crypto";

import {
  type DelegateSessionResponse,
  type SignedSession,
  SignedSessionOmission,
} from "@coatcheck/proto";
import {
  sealSignedSession,
  signedSessionLengthMax,
} from "@coatcheck/proto/internal/signed-session";

import { safeStackTrace } from "../../base/error-trace.ts";
import type { Log } from "../../base/log.ts";
import { WarnOnce } from "../../base/warn-once.ts";
import type { CallerDirectory } from "../../configuration/callers/caller-directory.ts";
import { LOCAL_CALLER, mayAccessTenant } from "../../configuration/callers/caller.ts";
import type { IncidentTracker } from "../../revocations/log/incident-tracker.ts";
import type { Keyring } from "../../session/cipher.ts";
import { millisToDuration, toWireRevision } from "../../session/codec/convert.ts";
import { decryptRecord } from "../../store/codec/encrypted-data.ts";
import type { ValidateReply } from "../../store/commands/validate-session.ts";
import { KeyUnavailableError, StoreUnavailableError } from "../../store/store-error.ts";
import { encodeValidateReply, validForMs } from "../wire/validate-reply.ts";
import type { SignedToken } from "./delegation-signer.ts";
import type { SignedSessionKeyring } from "./signed-session-keyring.ts";

interface SignerSettings {
  readonly callers: CallerDirectory | undefined;
  /** The keys that encrypt attributes in the store. */
  readonly keyring: Keyring;
}

/** Bounds the log and the memory, if every failure has another cause. */
const LOGGED_CAUSES_MAX = 32;
const LOGGED_TENANTS_MAX = 1_024;

interface SignerContext {
  readonly log: Log;
  readonly deployment: { read(): Promise<string> };
  readonly incidents: Pick<IncidentTracker, "maxStalenessMs">;
  readonly counters: { readonly signedSessions: Map<string, number> };
}

/** The reason why a token comes alone. */
type Omission = "too-long" | "no-recipient" | "caching-stopped" | "failed";

const LASTING_OMISSIONS: Partial<Record<Omission, SignedSessionOmission>> = {
  "too-long": SignedSessionOmission.TOO_LONG,
  "no-recipient": SignedSessionOmission.NO_RECIPIENT,
};

type SigningResult = Partial<Pick<DelegateSessionResponse, "signedSession" | "omission">>;

/** The delegation token that a signed session accompanies. */
interface SigningTerms {
  readonly token: SignedToken;
  readonly tenantId: string;
  readonly audience: readonly string[];
}

/** Issues signed sessions (P-160). */
export class SessionSigner {
  readonly keyring: SignedSessionKeyring;
  readonly #settings: () => SignerSettings;
  readonly #context: SignerContext;
  /** A success does not end a failure, which may concern only some sessions. */
  readonly #oncePerCause: WarnOnce;
  readonly #oncePerTenant: WarnOnce;

  constructor(
    settings: () => SignerSettings,
    keyring: SignedSessionKeyring,
    context: SignerContext,
  ) {
    this.#settings = settings;
    this.keyring = keyring;
    this.#context = context;
    this.#oncePerCause = new WarnOnce(context.log, LOGGED_CAUSES_MAX);
    this.#oncePerTenant = new WarnOnce(context.log, LOGGED_TENANTS_MAX);
  }

  /** Signs a valid session. It never rejects, because the token also works alone. */
  async sign(reply: ValidateReply, terms: SigningTerms): Promise<SigningResult> {
    if (!this.keyring.isOn()) return {};
    // A missing encryption key must fail only the receivers' validations, as it does without this.
    const result = await this.#sign(reply, terms).catch((error: unknown) => {
      this.#oncePerCause.warn(
        { why: causeOf(error) },
        "could not sign a session, so its receivers validate the delegation token with a call",
      );
      return "failed" as const;
    });
    if (result === "too-long") {
      this.#oncePerTenant.warn(
        { tenant: terms.tenantId, sessionBytes: reply.record?.data.length ?? 0 },
        "a session is too large for a signed session, so each of its receivers calls the authority; " +
          "keep the attributes below about 2,400 bytes, and move large values into private attributes. " +
          'The tenant\'s further cases only count in coatcheck_signed_sessions_total{result="too-long"}',
        terms.tenantId,
      );
    }
    const isSigned = typeof result !== "string";
    const label = isSigned ? "signed" : result;
    const counts = this.#context.counters.signedSessions;
    counts.set(label, (counts.get(label) ?? 0) + 1);
    if (isSigned) return { signedSession: result };
    return { omission: LASTING_OMISSIONS[result] ?? SignedSessionOmission.UNSPECIFIED };
  }

  async #sign(
    reply: ValidateReply,
    { token, tenantId, audience }: SigningTerms,
  ): Promise<SignedSession | Omission> {
    const { deployment, incidents } = this.#context;
    if (reply.record === undefined) return "failed";
    if (incidents.maxStalenessMs === 0) return "caching-stopped";
    const keys = this.keyring.keysOf(token.signingKey, await deployment.read());
    const recipients = this.#readersOf(audience, tenantId).map((name) => keys.recipient(name));
    if (recipients.length === 0) return "no-recipient";
    const record = decryptRecord(this.#settings().keyring, reply.record, tenantId);
    const storeTimeMs = Math.floor(record.nowMs);
    // The token expires on the slowest clock of a cluster, which may be set right later.
    const tokenLeftMs = Math.max(0, Math.min(token.validForMs, token.expiresAtMs - storeTimeMs));
    // The grace period is that of the user's token, which the delegation token outlasts.
    const validation = encodeValidateReply(
      { ...reply, record, graceLeftMs: undefined },
      { maxStalenessMs: 0, cacheable: true, verified: { validForMs: tokenLeftMs, key: "" } },
    );
    const value = sealSignedSession(
      { storeTimeMs, validation },
      hash("sha256", token.token, "buffer"),
      {
        privateKey: keys.privateKey,
        recipients,
        lengthMax: signedSessionLengthMax(token.token.length),
      },
    );
    if (value === undefined) return "too-long";
    return {
      value,
      asOf: toWireRevision(reply.asOf),
      version: BigInt(record.version),
      validFor: millisToDuration(validForMs(record, undefined)),
    };
  }

  /** Returns the callers in the audience that could validate the token now. */
  #readersOf(audience: readonly string[], tenantId: string): readonly string[] {
    const { callers } = this.#settings();
    if (callers === undefined) return [LOCAL_CALLER.name];
    return [...new Set(audience)].filter((name) => {
      const caller = callers.byName.get(name);
      return caller?.roles.has("validator") === true && mayAccessTenant(caller, tenantId);
    });
  }
}

/** Describes a failure. The message of an unexpected error may contain a secret (S-44). */
function causeOf(error: unknown): string {
  if (error instanceof KeyUnavailableError) {
    return `encryption.keys lacks the key ${JSON.stringify(error.keyId)}, or has another with that id`;
  }
  return error instanceof StoreUnavailableError ? "Redis is unavailable" : safeStackTrace(error);
}
