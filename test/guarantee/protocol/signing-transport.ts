import { hash, createSecretKey } from "node:crypto";

import type { SignedSessionKey, SyncReply } from "#client/base/event.ts";
import type { Session } from "#client/base/session.ts";
import { Token } from "#client/base/token.ts";
import type {
  CallOptions,
  DelegateCall,
  DelegateReply,
  SignedSessionReply,
  SyncCall,
} from "#client/transport/transport.ts";
import type { Clock } from "#server/base/clock.ts";
import {
  millisToDuration,
  millisToTimestamp,
  toWireOutcome,
  toWireRevision,
} from "#server/session/codec/convert.ts";
import { DerivedKeys } from "#server/session/signed-session-keys.ts";
import { SessionState, ValidateSessionResponse } from "@coatcheck/proto";
import { sealSignedSession } from "@coatcheck/proto/internal/signed-session";

import { withChecksum } from "../../unit/client/support/fake-token.ts";
import { FakeTransport } from "../../unit/client/support/fake-transport.ts";
import { type Directive, parseRevision } from "./notation.ts";

const CALLER = "service";
const HOUR_MS = 3_600_000;
const VALID_FOR_MS = 1_800_000;

/** A fake authority that also exchanges tokens, signs sessions and delivers their keys. */
export class SigningTransport extends FakeTransport {
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #signed = new Map<string, string>();
  readonly #exchanges: PromiseWithResolvers<DelegateReply>[] = [];
  readonly #output: string[] = [];
  #keys: { readonly names: readonly string[]; readonly isWithheld: boolean } | undefined;
  #exchangeCount = 0;

  constructor(clock: Pick<Clock, "wallMs">) {
    super();
    this.#clock = clock;
  }

  /** Returns the exchanges and key deliveries since the last call. */
  takeNew(): readonly string[] {
    return this.#output.splice(0);
  }

  /** Runs `answer-keys`. */
  setKeys(directive: Directive): void {
    const isWithheld = directive.has("withheld");
    this.#keys = { names: directive.rest(), isWithheld };
  }

  override async sync(call: SyncCall, options: CallOptions): Promise<SyncReply> {
    const reply = await super.sync(call, options);
    if (this.#keys === undefined) return reply;
    const { names, isWithheld } = this.#keys;
    const listed = { ...reply, delegationKeys: names, storeTimeMs: this.#clock.wallMs() };
    const [id, heldId = ""] = [names.join(), call.signedSessionKeysId];
    if (isWithheld || id === heldId) return listed;
    this.#output.push(`syncs with keys [${heldId}], and receives [${id}]`);
    return { ...listed, signedSessionKeys: { id, keys: names.map(deliveredKey) } };
  }

  /** Runs `sign`. */
  sign(name: string, session: Session, directive: Directive): void {
    const { sessionId, tenantId, subject, createdAtMs } = session;
    const keys = keysOf(directive.option("key") ?? "k");
    const first = toWireRevision(parseRevision("0"));
    const authenticatedMs = directive.time("authenticated");
    const response = ValidateSessionResponse.create({
      outcome: toWireOutcome("valid"),
      session: {
        ...{ sessionId, tenantId, subject, state: SessionState.ACTIVE },
        createdAt: millisToTimestamp(createdAtMs),
        version: BigInt(directive.count("version") ?? 1),
      },
      ...{ asOf: first, issued: first, tokenFamily: first, cacheable: true },
      validFor: millisToDuration(VALID_FOR_MS),
      delegationValidFor: millisToDuration(HOUR_MS),
      authenticationAge:
        authenticatedMs === undefined ? undefined : millisToDuration(authenticatedMs),
    });
    const value = sealSignedSession(
      {
        storeTimeMs: this.#clock.wallMs(),
        validation: ValidateSessionResponse.encode(response).finish(),
      },
      hash("sha256", delegationTokenOf(sessionId, directive.option("token") ?? "d"), "buffer"),
      {
        privateKey: keys.privateKey,
        recipients: [keys.recipient(directive.option("for") ?? CALLER)],
      },
    );
    if (value === undefined) throw directive.error("the signed session is too long");
    this.#signed.set(name, value);
  }

  /** Returns the value that `sign` has made, or else the name itself as a damaged value. */
  signedSession(name: string): string {
    return this.#signed.get(name) ?? name;
  }

  /** Called by the client. */
  override async delegate({ forHeader }: DelegateCall): Promise<DelegateReply> {
    const exchange = Promise.withResolvers<DelegateReply>();
    this.#exchanges.push(exchange);
    this.#output.push(forHeader === true ? "asks for a header token" : "asks for a token");
    return await exchange.promise;
  }

  /** Runs `answer-exchange`. */
  answerExchange(directive: Directive): void {
    const reply = this.issue({
      asOf: directive.revision("as-of") ?? parseRevision("0"),
      version: directive.count("version") ?? 1,
      validForMs: directive.time("valid-for") ?? VALID_FOR_MS,
    });
    const omission = directive.option("omission") as DelegateReply["omission"];
    this.#takeExchange(directive).resolve({
      ...reply,
      ...(directive.has("revoked") && { outcome: "revoked" }),
      ...(directive.has("alone") && { signedSession: undefined, omission }),
      isStreamed: directive.has("streamed"),
    });
  }

  /** Returns the nth token, `dn`, with the signed session `sn`. */
  issue(signed: Omit<SignedSessionReply, "value">): DelegateReply {
    this.#exchangeCount += 1;
    return {
      outcome: "valid",
      ended: undefined,
      token: `d${this.#exchangeCount}`,
      ...{ validForMs: HOUR_MS, renewInMs: HOUR_MS / 2, delegationKey: "k" },
      signedSession: { ...signed, value: new Token(`s${this.#exchangeCount}`) },
    };
  }

  failExchange(directive: Directive, error: Error): void {
    this.#takeExchange(directive).reject(error);
  }

  #takeExchange(directive: Directive): PromiseWithResolvers<DelegateReply> {
    const exchange = this.#exchanges.shift();
    if (exchange === undefined) throw directive.error("no exchange is pending");
    return exchange;
  }
}

/** Returns a well-formed delegation token for a session and a name. */
export function delegationTokenOf(sessionId: string, name: string): string {
  return withChecksum(`ccd1_${sessionId}${name.padEnd(64, "0")}`);
}

function keysOf(name: string): DerivedKeys {
  return new DerivedKeys(createSecretKey(hash("sha256", name, "buffer")), "d");
}

function deliveredKey(name: string): SignedSessionKey {
  const keys = keysOf(name);
  const decryptionKey = new Token(keys.recipient(CALLER).secret.export().toString("base64"));
  return { name, publicKey: keys.publicKey.toString("base64"), decryptionKey };
}
