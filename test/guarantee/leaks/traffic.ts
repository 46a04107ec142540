import { randomBytes } from "node:crypto";

import { tokenDigest } from "#server/session/token.ts";
import {
  DelegateSessionRequest,
  GetSessionRequest,
  RevocationReason,
  RotationTrigger,
  TouchMode,
} from "@coatcheck/proto";
import { Metadata, type ServiceError } from "@grpc/grpc-js";

import { invoke, type SessionApi } from "../../kit/clients/session-api.ts";
import type { Canaries } from "./canaries.ts";

/** The secrets and responses that the traffic collects for the search. */
export interface TrafficRecord {
  /** These must not appear anywhere. */
  readonly secrets: Canaries;
  /** These may appear only in Redis. */
  readonly digests: Canaries;
  /** Errors, and the responses that should contain no token. */
  readonly responses: string[];
  readonly hasTokenInMetadata: boolean;
  requests: number;
  delegations: number;
  signedSessions: number;
  failures: number;
}

/** Limited because raw retry secrets are searched for one by one. */
const RAW_SECRETS_MAX = 100;

/**
 * Creates a session and sends about 45 valid and invalid requests for it. The invalid ones carry
 * the token in the wrong field, as a caller might by mistake.
 */
export async function exerciseSession(
  api: SessionApi,
  traffic: TrafficRecord,
  index: number,
): Promise<void> {
  const retrySecret = randomBytes(32);
  if (index < RAW_SECRETS_MAX) traffic.secrets.addBytes("a retry secret", retrySecret);
  const recorder = new CallRecorder(api, traffic);
  const created = await recorder.issue(() =>
    api.create({
      subject: `subject-${index % 500}`,
      device: { id: "d", name: "phone", ipAddress: "203.0.113.7", userAgent: "curl/8" },
      attributes: new Map([["locale", "en"]]),
      requestId: `create-${index}`,
      retrySecret,
    }),
  );
  // Creation can fail on a busy machine. Without a token, the invalid requests would be valid.
  if (created === undefined) return;
  const { token, recoveryToken } = created;
  const sessionId = created.session?.sessionId ?? "";

  await recorder.call(() => api.validate(token));
  await recorder.call(() =>
    api.validate(token, { touch: TouchMode.PEEK, audienceClientIds: ["web"] }),
  );
  await recorder.call(() => api.validate(corrupt(token)));
  await recorder.call(() => api.validate(`${token} `));
  await recorder.call(() =>
    api.batch([{ token }, { token: corrupt(token) }, { token: `${token}x` }]),
  );
  await recorder.call(() => api.touch([touchItem(sessionId, token)]));
  await recorder.call(() => api.recover({ recoveryToken, tenantId: "acme" }));
  await recorder.call(() => api.get(sessionId));
  await recorder.call(() => api.list({ subject: `subject-${index % 500}` }));
  await recorder.call(() => api.update({ sessionId, set: new Map([["locale", "de"]]) }));
  await recorder.misuse(token);

  const delegationToken = (await recorder.issue(() => delegate(api, token)))?.token;
  if (delegationToken !== undefined) {
    traffic.delegations += 1;
    await recorder.call(() => api.validate("", { delegationToken }));
    await recorder.call(() => api.validate("", { delegationToken, tenantId: "other" }));
    await recorder.call(() => api.validate("", { delegationToken: corrupt(delegationToken) }));
    await recorder.call(() => api.batch([{ delegationToken }, { token: delegationToken }]));
    await recorder.call(() => delegate(api, delegationToken));
    await recorder.call(() => delegate(api, token, `${delegationToken},`));
    await recorder.misuse(delegationToken);
  }

  const { token: headerToken = "", signedSession } =
    (await recorder.issue(() => delegateForHeader(api, token))) ?? {};
  if (signedSession !== undefined) {
    traffic.signedSessions += 1;
    await recorder.call(() => api.validate("", { delegationToken: headerToken }));
    await recorder.call(() => api.validate(signedSession));
    await recorder.call(() => api.validate("", { delegationToken: signedSession }));
    await recorder.call(() => api.sync({ signedSessionKeysId: signedSession }));
    await recorder.call(() => api.get(signedSession));
  }

  const next = await recorder.issue(() =>
    api.rotate({ token, trigger: RotationTrigger.PERIODIC, requestId: `rotate-${index}` }),
  );
  const last = await recorder.issue(() =>
    api.rotate({ token: next?.token ?? "", trigger: RotationTrigger.PRIVILEGE_CHANGE }),
  );
  await recorder.call(() => api.validate(token));
  await recorder.call(() =>
    api.revoke({
      target: { $case: "token", value: last?.token ?? "" },
      reason: RevocationReason.USER_LOGOUT,
    }),
  );
}

export async function delegate(api: SessionApi, token: string, caller = "orders"): Promise<Issued> {
  const request = DelegateSessionRequest.create({ tenantId: "acme", token, audience: [caller] });
  const response = await invoke(api.client.delegateSession.bind(api.client), request);
  return { token: response.delegationToken };
}

/** Gets a header token and its signed session, as a gateway does. */
export async function delegateForHeader(api: SessionApi, token: string): Promise<Issued> {
  const terms = { audience: ["orders"], forHeader: true, wantsSignedSession: true };
  const request = DelegateSessionRequest.create({ tenantId: "acme", token, ...terms });
  const response = await invoke(api.client.delegateSession.bind(api.client), request);
  return { token: response.delegationToken, signedSession: response.signedSession?.value };
}

/** Adds the keys with which this caller decrypts signed sessions. Throws if it gets none. */
export async function addDecryptionKeys(api: SessionApi, secrets: Canaries): Promise<void> {
  const { keys = [] } = (await api.sync({ signedSessionKeysId: "" })).signedSessionKeys ?? {};
  if (keys.length === 0) throw new Error("The Sync delivered no keys for signed sessions");
  for (const { decryptionKey } of keys) secrets.addKey("a decryption key", decryptionKey);
}

export interface Issued {
  readonly token: string;
  readonly signedSession?: string | undefined;
  readonly recoveryToken?: string;
}

class CallRecorder {
  readonly #api: SessionApi;
  readonly #traffic: TrafficRecord;

  constructor(api: SessionApi, traffic: TrafficRecord) {
    this.#api = api;
    this.#traffic = traffic;
  }

  /** Makes a call that issues tokens, and adds them to the canaries. */
  async issue<Result extends Issued>(call: () => Promise<Result>): Promise<Result | undefined> {
    const response = await this.#count(call);
    for (const token of [response?.token ?? "", response?.recoveryToken ?? ""]) {
      if (token === "") continue;
      this.#traffic.secrets.addToken(token);
      this.#traffic.digests.addText("a digest", tokenDigest(token));
    }
    if (response?.signedSession !== undefined)
      this.#traffic.secrets.addSignedSession(response.signedSession);
    return response;
  }

  /** Makes a call whose response must contain no token. */
  async call(call: () => Promise<unknown>): Promise<void> {
    const response = await this.#count(call);
    if (response !== undefined) this.#traffic.responses.push(serialize(response));
  }

  /** Sends the token in every wrong field, and in metadata. */
  async misuse(token: string): Promise<void> {
    const api = this.#api;
    await this.call(() => api.get(token));
    await this.call(() => api.update({ sessionId: token, set: new Map([[token, token]]) }));
    await this.call(() => api.list({ pageToken: token }));
    await this.call(() =>
      api.touch([{ ...touchItem(token, token), tokenSha256: Buffer.from(token) }]),
    );
    await this.call(() => api.rotate({ token, bindSubject: `${token}\n` }));
    await this.call(() => api.create({ policy: token, requestId: `${token}${token}` }));
    await this.call(() => api.revoke({ target: { $case: "sessionId", value: token } }));
    await this.call(() => api.sync({ deploymentId: token, clientName: "test" }));
    if (this.#traffic.hasTokenInMetadata) await this.call(() => invokeWith(api, token));
  }

  async #count<Result>(call: () => Promise<Result>): Promise<Result | undefined> {
    const { responses } = this.#traffic;
    this.#traffic.requests += 1;
    try {
      return await call();
    } catch (error) {
      this.#traffic.failures += 1;
      responses.push(serializeError(error as ServiceError));
      return undefined;
    }
  }
}

async function invokeWith(api: SessionApi, token: string): Promise<unknown> {
  const metadata = new Metadata();
  metadata.set("authorization", `Bearer ${token}`);
  metadata.set("x-session", token);
  metadata.set("traceparent", `00-${"ab".repeat(16)}-${"cd".repeat(8)}-01`);
  for (const name of ["tracestate", "baggage"]) metadata.set(name, `token=${token}`);
  return await new Promise((resolve, reject) => {
    api.client.getSession(
      GetSessionRequest.create({ sessionId: "nonsense" }),
      metadata,
      (error, response) => {
        if (error === null) resolve(response);
        else reject(error);
      },
    );
  });
}

function touchItem(sessionId: string, token: string): Parameters<SessionApi["touch"]>[0][number] {
  return {
    sessionId,
    tokenSha256: Buffer.from(tokenDigest(token), "hex"),
    idleFor: { seconds: 1n, nanos: 0 },
  };
}

/** Every part of an error that came over the wire. */
function serializeError(error: ServiceError): string {
  const details = error.metadata
    .get("grpc-status-details-bin")
    .map((each) => Buffer.from(each).toString("latin1"));
  return [error.details, JSON.stringify(error.metadata.getMap()), ...details].join("\n");
}

export function serialize(response: unknown): string {
  return JSON.stringify(response, (_key, value: unknown) =>
    value instanceof Map ? [...value] : typeof value === "bigint" ? String(value) : value,
  );
}

/** Returns an unknown token with a wrong checksum. */
function corrupt(token: string): string {
  return `${token.slice(0, 40)}${token[40] === "x" ? "y" : "x"}${token.slice(41)}`;
}
