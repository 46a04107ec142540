import type { Revocation, SessionClient, SubjectRevocation } from "@coatcheck/client";

import { pick } from "../../../kit/random/seeded-random.js";
import type { Operation, Returned, Sent } from "../history.js";
import type { Issued } from "./messages.js";

/** The subject of a call, and its outcome. */
export type Target = Pick<Sent, "ticket" | "subject" | "exceptSessionId" | "deviceId">;
export type Outcome = Omit<Returned, "kind" | "call" | "atMs" | "reason">;

/** A call to make, and what it is about. */
interface Planned {
  readonly about: Target;
  readonly send: (requestId: string) => Promise<Outcome>;
}

/** The parts that the calls need. */
interface Means {
  readonly client: SessionClient;
  readonly random: () => number;
  /** Chooses who logs in. */
  readonly chooseSubject: () => string;
  /** Hands a new token to all services. */
  readonly issue: (issued: Issued) => Outcome;
}

type Plan = (issued: Issued, means: Means) => Planned;

/** The calls about a session that somebody holds, each in one of its forms by chance. */
export const PLANS: Readonly<Record<Exclude<Operation, "create" | "follow">, Plan>> = {
  revoke: ({ ticket, token }, { client, random }) => ({
    about: { ticket },
    send: async (requestId) => {
      const target = random() < 0.5 ? { sessionId: ticket.sessionId } : { token };
      // A failover may lose what is only committed, and then somebody has to say it again.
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
  update: ({ ticket }, { client }) => ({
    about: { ticket },
    send: async (requestId) => {
      const set = { seen: requestId };
      await client.update(ticket.sessionId, { set, invalidateCaches: true, requestId });
      return { outcome: "done" };
    },
  }),
  get: ({ ticket }, { client }) => ({
    about: { ticket },
    send: async () => {
      await client.get(ticket.sessionId);
      return { outcome: "done" };
    },
  }),
  list: ({ ticket: { subject } }, { client }) => ({
    about: { subject },
    send: async () => {
      await client.list(subject);
      return { outcome: "done" };
    },
  }),
};

function outcomeOf(result: Revocation | SubjectRevocation): Outcome {
  const { achieved, effectiveWithinMs, revision } = result;
  const of = { achieved, effectiveWithinMs, revision };
  if (!("found" in result)) return { outcome: "done", ...of };
  // Without a record there is a revision all the same, and the same promise.
  const outcome = result.found || revision !== undefined ? "done" : "declined";
  return { outcome, wasEnded: result.alreadyRevoked, wasUnknown: !result.found, ...of };
}
