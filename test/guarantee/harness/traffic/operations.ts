import type {
  Revocation,
  Session,
  SessionClient,
  SubjectRevocation,
  UpdateOptions,
} from "@coatcheck/client";
import {
  delegationHeaders,
  type RequestSession,
  SessionGate,
  SessionRefusal,
} from "@coatcheck/client/http";

import { pick } from "../../../kit/random/seeded-random.ts";
import type { Operation, CallReturned, CallSent, SessionSnapshot, TokenRef } from "../history.ts";
import type { IssuedToken } from "./messages.ts";

export type Target = Pick<CallSent, "ticket" | "subject" | "exceptSessionId" | "deviceId">;
export type Outcome = Omit<CallReturned, "kind" | "call" | "atMs" | "reason">;

interface PlannedCall {
  readonly about: Target;
  readonly send: (requestId: string) => Promise<Outcome>;
  /** True if the gateway should delegate the session next. */
  readonly isDelegatedNext?: boolean;
}

interface PlanContext {
  readonly client: SessionClient;
  readonly gateway: SessionClient;
  readonly random: () => number;
  readonly chooseSubject: () => string;
  /** Hands a new token to all services. */
  readonly issue: (issued: IssuedToken) => Outcome;
}

type Plan = (issued: IssuedToken, context: PlanContext) => PlannedCall;

/** Some delegation tokens expire before their session ends. */
const DELEGATION_LIFETIMES_MS = [3_000, 300_000];
export const TERMS = { audience: ["services"] };
/** The fraction of delegations that return a header token, and the range of its lifetime. */
const HEADER_FRACTION = 0.6;
const HEADER_LIFETIME = { delegatedAtLeastMs: 180_000, delegatedForMs: 3_600_000 };

/** The calls on an existing session. A call with several variants picks one at random. */
export const PLANS: Readonly<Record<Exclude<Operation, "create" | "follow">, Plan>> = {
  revoke: ({ ticket, token }, { client, random }) => ({
    about: { ticket },
    send: async (requestId) => {
      const target = random() < 0.5 ? { sessionId: ticket.sessionId } : { token };
      // A failover may lose a write that is only committed, which exercises replay.
      const propagation = pick(random, ["committed", "replicated"] as const);
      return outcomeOf(await client.revoke(target, { requestId, propagation }));
    },
  }),
  "revoke-everywhere": ({ ticket }, { client }) => ({
    about: { ticket },
    send: async (requestId) => {
      const { sessionId } = ticket;
      return outcomeOf(
        await client.revoke({ sessionId }, { requestId, propagation: "everywhere" }),
      );
    },
  }),
  "revoke-subject": ({ ticket }, { client, random }) => {
    const { sessionId: exceptSessionId, subject, deviceId } = ticket;
    const scope = pick(random, [{}, { exceptSessionId }, { deviceId }]);
    return {
      about: { subject, ...scope },
      send: async (requestId) =>
        outcomeOf(await client.revokeSubject(subject, { requestId, ...scope })),
    };
  },
  "log-in": ({ ticket, token }, { client, chooseSubject, issue }) => ({
    about: { ticket },
    send: async (requestId) => {
      const subject = ticket.subject === "" ? chooseSubject() : ticket.subject;
      const bound = ticket.subject === "" ? { bindSubject: subject } : {};
      const rotation = await client.rotate(token, { trigger: "login", requestId, ...bound });
      if (rotation.kind === "invalid") return { outcome: "declined" };
      const { sessionId } = rotation.session;
      const issued = sessionId === ticket.sessionId ? ticket.issued : rotation.revision;
      const next = { ...ticket, id: requestId, sessionId, subject, issued };
      return issue({ ticket: next, token: rotation.token.reveal() });
    },
  }),
  rotate: ({ ticket, token }, { client, issue }) => ({
    about: { ticket },
    send: async (requestId) => {
      const rotation = await client.rotate(token, { trigger: "periodic", requestId });
      if (rotation.kind === "invalid") return { outcome: "declined" };
      return issue({ ticket: { ...ticket, id: requestId }, token: rotation.token.reveal() });
    },
  }),
  delegate: ({ ticket, token }, { client, gateway, random, issue }) => ({
    about: { ticket },
    send: async (id) => {
      if (random() < HEADER_FRACTION) {
        const issued = await delegateAsGateway(gateway, { ticket: { ...ticket, id }, token });
        return issued === undefined ? { outcome: "declined" } : issue(issued);
      }
      const lifetimeMs = pick(random, DELEGATION_LIFETIMES_MS);
      const result = await client.delegate(token, { ...TERMS, lifetimeMs });
      if (result.kind === "invalid") return { outcome: "declined" };
      return issue(delegated({ ...ticket, id, delegatedForMs: lifetimeMs }, result.token.reveal()));
    },
  }),
  update: ({ ticket, token }, { client, gateway, random }) => {
    const isAtGateway = random() < 0.5;
    return {
      about: { ticket },
      isDelegatedNext: isAtGateway,
      send: async (requestId) => {
        const set = { [requestId]: ticket.sessionId };
        const options = { set, invalidateCaches: true, requestId };
        if (isAtGateway) return await updateAsGateway(gateway, token, options);
        const { session } = await client.update(ticket.sessionId, options);
        return { outcome: "done", sessions: [snapshotOf(session)] };
      },
    };
  },
  get: ({ ticket }, { client }) => ({
    about: { ticket },
    send: async () => {
      const session = await client.get(ticket.sessionId);
      return { outcome: "done", sessions: [snapshotOf(session)] };
    },
  }),
  list: ({ ticket: { subject } }, { client }) => ({
    about: { subject },
    send: async () => {
      const { sessions } = await client.list(subject);
      return { outcome: "done", sessions: sessions.map(snapshotOf) };
    },
  }),
};

/** Adds the fingerprint of a delegation token's key to its ticket. */
export function delegated(ticket: TokenRef, token: string): IssuedToken {
  return { ticket: { ...ticket, key: token.slice(29, 37) }, token };
}

/** Gets a header token and its signed session. Returns undefined if the gate refuses the request. */
export async function delegateAsGateway(
  client: SessionClient,
  { ticket, token }: IssuedToken,
): Promise<IssuedToken | undefined> {
  const coatcheck = await admit(client, token);
  try {
    const headers = await delegationHeaders(coatcheck, TERMS);
    const { authorization = "", "coatcheck-signed-session": signedSession } = headers;
    const header = { ...ticket, ...HEADER_LIFETIME, isSigned: signedSession !== undefined };
    return { ...delegated(header, authorization.replace("Bearer ", "")), signedSession };
  } catch (error) {
    if (error instanceof SessionRefusal) return undefined;
    throw error;
  }
}

/** Updates a session in a request that delegates, so that the response renews its header token. */
async function updateAsGateway(
  client: SessionClient,
  token: string,
  options: UpdateOptions,
): Promise<Outcome> {
  const coatcheck = await admit(client, token);
  try {
    await delegationHeaders(coatcheck, TERMS);
    const session = await coatcheck.update(options);
    return { outcome: "done", sessions: [snapshotOf(session)] };
  } catch (error) {
    if (error instanceof SessionRefusal) return { outcome: "unknown" };
    throw error;
  }
}

async function admit(client: SessionClient, token: string): Promise<RequestSession> {
  const { coatcheck } = await new SessionGate(client).open({
    native: undefined,
    method: "GET",
    ipAddress: undefined,
    header: (name) => (name === "authorization" ? `Bearer ${token}` : undefined),
    onEnd: () => undefined,
  });
  return coatcheck;
}

/** An update's value is its session's id, because a login copies attributes to a new session. */
export function snapshotOf({ sessionId, version, attributes }: Session): SessionSnapshot {
  const updates = [...attributes].flatMap(([call, value]) => (value === sessionId ? [call] : []));
  return { sessionId, version, creation: attributes.get("creation"), updates };
}

function outcomeOf(result: Revocation | SubjectRevocation): Outcome {
  const { achieved, effectiveWithinMs, revision } = result;
  const fields = { achieved, effectiveWithinMs, revision };
  if (!("found" in result)) return { outcome: "done", ...fields };
  // Revoking an unknown session still returns a revision, with the same guarantee.
  const outcome = result.found || revision !== undefined ? "done" : "declined";
  return { outcome, wasEnded: result.alreadyRevoked, wasUnknown: !result.found, ...fields };
}
