/*
 * Runs the `authority` scenarios, over gRPC on a whole instance with the memory store. The caller
 * `gateway` has created one session in the tenant `acme`.
 *
 * - `authority`: Starts the instance with the delegation key `one` and with signed sessions.
 * - `caller NAME [role=] [tenant=]`: Configures a caller, by default a `validator` of all tenants.
 * - `keys ID… [off]`: Replaces the delegation keys, of which the first signs. `off` turns signed
 *   sessions off.
 * - `other-deployment`: Starts again with the same configuration and an empty store.
 * - `attribute BYTES`: Gives the session an attribute of this size.
 * - `stop-caching`: Turns incident mode on.
 * - `exchange CALLER… [unwanted] [no-header]`: Exchanges the session's token for this audience.
 *   The flags omit `wants_signed_session` and `for_header`.
 * - `validate CALLER… [as=] [by=]`: Validates the session, and asks for a header token for each of
 *   these audiences of one caller. `as=` defaults to `gateway`. `by=` is `token` (the default),
 *   `id`, `proof`, or `delegation` for the last token.
 * - `update CALLER… [by=]`: The same for an update, with `token`, `digest` or `other-token`.
 * - `sync CALLER`: Sends a Sync with the id of the caller's keys, and prints those that it receives.
 *   Keys are numbered in the order of their first delivery.
 * - `read CALLER`: Opens the last signed session with the caller's keys.
 */

import { createPublicKey, createSecretKey, hash } from "node:crypto";

import {
  DelegateSessionRequest,
  type DelegateSessionResponse,
  SetIncidentModeRequest,
  type SignedSessionKeys,
  SignedSessionOmission,
  SyncRevocationsRequest,
  TouchMode,
  UpdateSessionRequest,
  ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";
import { openSignedSession, recipientOf } from "@coatcheck/proto/internal/signed-session";
import { ManualClock, startTestAuthority } from "@coatcheck/server/testing";

import { invoke } from "../../kit/clients/session-api.ts";
import { keyedCaller } from "../../kit/deployment/callers.ts";
import { ADA, delegatingConfiguration } from "../../kit/deployment/delegation.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { type Directive, showTime } from "./notation.ts";

type Output = readonly string[];
type Instance = Awaited<ReturnType<typeof startInstance>>;

const GATEWAY = keyedCaller("gateway", ["issuer", "validator", "admin"], "*");

export class AuthorityRunner {
  readonly #callers = new Map([[GATEWAY.name, GATEWAY]]);
  readonly #heldKeys = new Map<string, SignedSessionKeys>();
  readonly #publicKeys: string[] = [];
  readonly #decryptionKeys: string[] = [];
  #settings = { ids: ["one"] as readonly string[], isOn: true };
  #instance: Promise<Instance>;
  #exchanged: DelegateSessionResponse | undefined;
  readonly #handlers: Readonly<Record<string, (directive: Directive) => Promise<Output> | Output>> =
    {
      caller: (directive) => this.#addCaller(directive),
      keys: (directive) => this.#setKeys(directive),
      "other-deployment": () => this.#redeploy(),
      attribute: (directive) => this.#setAttribute(directive),
      "stop-caching": () => this.#stopCaching(),
      exchange: (directive) => this.#exchange(directive),
      validate: (directive) => this.#validate(directive),
      update: (directive) => this.#update(directive),
      sync: (directive) => this.#sync(directive.next("a caller")),
      read: (directive) => this.#read(directive.next("a caller")),
    };

  constructor(directive: Directive) {
    directive.end();
    this.#instance = startInstance(this.#configuration());
  }

  async run(directive: Directive): Promise<Output> {
    const verb = this.#handlers[directive.verb];
    if (verb === undefined) throw directive.error("there is no such verb");
    const output = await verb(directive);
    directive.end();
    return output;
  }

  async #addCaller(directive: Directive): Promise<Output> {
    const name = directive.next("a name");
    const tenant = directive.option("tenant");
    const roles = [directive.option("role") ?? "validator"];
    this.#callers.set(name, keyedCaller(name, roles, tenant === undefined ? "*" : [tenant]));
    return await this.#reload();
  }

  async #setKeys(directive: Directive): Promise<Output> {
    const isOn = !directive.has("off");
    this.#settings = { ids: directive.rest(), isOn };
    return await this.#reload();
  }

  async #redeploy(): Promise<Output> {
    this.#instance = startInstance(this.#configuration());
    await this.#instance;
    return ["ready"];
  }

  async #setAttribute(directive: Directive): Promise<Output> {
    const notes = "x".repeat(Number(directive.next("a size")));
    const { gateway, session } = await this.#instance;
    await gateway.update(session.sessionId, { set: { notes } });
    return ["updated"];
  }

  async #stopCaching(): Promise<Output> {
    const { admin, revocations } = await this.#api(GATEWAY.name);
    const lasts = { seconds: 60n, nanos: 0 };
    await invoke(
      admin.setIncidentMode.bind(admin),
      SetIncidentModeRequest.create({ stopCaching: true, lasts }),
    );
    await eventually(async () => {
      const response = await invoke(
        revocations.syncRevocations.bind(revocations),
        SyncRevocationsRequest.create(),
      );
      return response.maxStaleness?.seconds === 0n;
    });
    return ["caching is stopped"];
  }

  async #exchange(directive: Directive): Promise<Output> {
    const flags = {
      wantsSignedSession: !directive.has("unwanted"),
      forHeader: !directive.has("no-header"),
    };
    const { token, session } = await this.#instance;
    const { client } = await this.#api(GATEWAY.name);
    const request = DelegateSessionRequest.create({
      ...flags,
      tenantId: session.tenantId,
      token: token.reveal(),
      audience: [...directive.rest()],
    });
    this.#exchanged = await invoke(client.delegateSession.bind(client), request);
    return [showDelegation(this.#exchanged)];
  }

  async #validate(directive: Directive): Promise<Output> {
    const api = await this.#api(directive.option("as") ?? GATEWAY.name);
    const { token, session } = await this.#instance;
    const own = token.reveal();
    const { tokenFamily, tokenProof } = await api.validate(own, { wantsProof: true });
    const credential = {
      token: { token: own },
      id: { followed: { sessionId: session.sessionId, tokenFamily }, touch: TouchMode.PEEK },
      proof: { token: own, tokenProof },
      delegation: { delegationToken: this.#exchanged?.delegationToken ?? "" },
    }[directive.option("by") ?? "token"];
    const headerAudiences = directive.rest().map((name) => ({ callers: [name] }));
    return this.#showValidation(await api.validate("", { ...credential, headerAudiences }));
  }

  async #update(directive: Directive): Promise<Output> {
    const { client } = await this.#api(GATEWAY.name);
    const { token, session, gateway } = await this.#instance;
    const other = await gateway.create({ subject: "grace" });
    const presented = { token, "other-token": other.token }[directive.option("by") ?? "token"];
    const request = UpdateSessionRequest.create({
      sessionId: session.sessionId,
      set: new Map([["cart", other.session.sessionId]]),
      tokenSha256: hash("sha256", token.reveal(), "buffer"),
      token: presented?.reveal(),
      headerAudiences: directive.rest().map((name) => ({ callers: [name] })),
    });
    const { validation } = await invoke(client.updateSession.bind(client), request);
    return validation === undefined ? ["no validation"] : this.#showValidation(validation);
  }

  #showValidation({ outcome, delegations }: ValidateSessionResponse): Output {
    this.#exchanged = delegations.at(-1) ?? this.#exchanged;
    return [
      outcome === ValidationOutcome.VALID ? "valid" : "rejected",
      ...delegations.map(showDelegation),
    ];
  }

  async #sync(name: string): Promise<Output> {
    const { revocations } = await this.#api(name);
    const request = SyncRevocationsRequest.create({
      signedSessionKeysId: this.#heldKeys.get(name)?.id ?? "",
    });
    const { signedSessionKeys } = await invoke(
      revocations.syncRevocations.bind(revocations),
      request,
    );
    if (signedSessionKeys === undefined) return ["its keys stay"];
    this.#heldKeys.set(name, signedSessionKeys);
    const lines = signedSessionKeys.keys.map(({ publicKey, decryptionKey }) => {
      const signing = numberOf(publicKey, this.#publicKeys);
      return `signing key ${signing}, decryption key ${numberOf(decryptionKey, this.#decryptionKeys)}`;
    });
    return lines.length === 0 ? ["its keys are withdrawn"] : lines;
  }

  #read(name: string): Output {
    const readers = (this.#heldKeys.get(name)?.keys ?? []).map((key) => ({
      ...recipientOf(createSecretKey(key.decryptionKey)),
      publicKey: createPublicKey({ key: Buffer.from(key.publicKey), format: "der", type: "spki" }),
    }));
    const digest = hash("sha256", this.#exchanged?.delegationToken ?? "", "buffer");
    const opened = openSignedSession(this.#exchanged?.signedSession?.value ?? "", digest, readers);
    if (typeof opened === "string") return [`cannot read it: ${opened}`];
    const { session, validFor, maxStaleness, cacheable } = ValidateSessionResponse.decode(
      opened.validation,
    );
    const [left, bound] = [validFor, maxStaleness].map((time) =>
      showTime(Number(time?.seconds) * 1_000),
    );
    return [
      `subject ${session?.subject}, valid for ${left}, grants ${bound}, ${cacheable ? "cacheable" : "not cacheable"}`,
    ];
  }

  async #api(name: string): Promise<ReturnType<typeof deployment.api>> {
    const caller = this.#callers.get(name);
    if (caller === undefined) throw new Error(`No caller is named ${name}`);
    return deployment.api((await this.#instance).authority, { serviceKey: caller.key });
  }

  async #reload(): Promise<Output> {
    const { file, authority } = await this.#instance;
    file.write(this.#configuration());
    authority.reload();
    return ["reloaded"];
  }

  #configuration(): object {
    const { ids, isOn } = this.#settings;
    return delegatingConfiguration({ ids, write: ids[0] }, [...this.#callers.values()], {
      signed_sessions: isOn,
    });
  }
}

async function startInstance(configuration: object) {
  const clock = new ManualClock();
  const file = deployment.configurationFile(configuration);
  const authority = deployment.use(
    await startTestAuthority({ clock, configurationPath: file.path }),
  );
  const gateway = deployment.sdk(authority, { clock, serviceKey: GATEWAY.key });
  return { file, authority, gateway, ...(await gateway.create(ADA)) };
}

function showDelegation({
  delegationToken,
  signedSession,
  omission,
}: DelegateSessionResponse): string {
  if (delegationToken === "") return "no token";
  if (signedSession) return `a token and a signed session of version ${signedSession.version}`;
  if (omission === SignedSessionOmission.TOO_LONG) return "a token alone: too long";
  return omission === SignedSessionOmission.NO_RECIPIENT
    ? "a token alone: no recipient"
    : "a token alone";
}

function numberOf(key: Uint8Array, seen: string[]): number {
  const text = Buffer.from(key).toString("hex");
  return seen.includes(text) ? seen.indexOf(text) + 1 : seen.push(text);
}
