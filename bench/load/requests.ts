import {
  RevokeSessionRequest,
  RevocationReason,
  RevocationServiceService,
  SessionServiceService,
  SyncRevocationsRequest,
  ValidateSessionRequest,
} from "@coatcheck/proto";

import { grpcMessage } from "../../test/kit/clients/http2-frames.ts";
import { type SeededSession, TENANT } from "../runner/seed.ts";

/** Encoded requests of one method, for the lean generator. */
export interface Requests {
  readonly path: string;
  readonly next: () => Buffer;
}

const { validateSession, revokeSession } = SessionServiceService;

export function validateRequestFor({ token }: SeededSession): ValidateSessionRequest {
  return ValidateSessionRequest.create({ tenantId: TENANT, token });
}

/** Validations of the sessions, drawn at random. */
export function validateRequests(sessions: readonly SeededSession[]): Requests {
  const bodies = sessions.map((each) =>
    grpcMessage(validateSession.requestSerialize(validateRequestFor(each))),
  );
  return { path: validateSession.path, next: atRandom(bodies) };
}

/** Revocations of the sessions, each once. */
export function revokeRequests(sessions: readonly SeededSession[]): Requests {
  const remaining = [...sessions];
  function next(): Buffer {
    const session = remaining.pop();
    if (session === undefined) throw new Error("No session is left to revoke");
    const request = RevokeSessionRequest.create({
      tenantId: TENANT,
      target: { $case: "token", value: session.token },
      reason: RevocationReason.USER_LOGOUT,
    });
    return grpcMessage(revokeSession.requestSerialize(request));
  }
  return { path: revokeSession.path, next };
}

/** The Sync request of a client that has just started. */
export function syncRequests(): Requests {
  const { path, requestSerialize } = RevocationServiceService.syncRevocations;
  const body = grpcMessage(requestSerialize(SyncRevocationsRequest.create()));
  return { path, next: () => body };
}

function atRandom(bodies: readonly Buffer[]): () => Buffer {
  return () => bodies[Math.floor(Math.random() * bodies.length)] ?? Buffer.alloc(0);
}
