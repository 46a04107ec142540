import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";

import type { SessionClient } from "@coatcheck/client";
import {
  type DelegateSessionRequest,
  type DelegateSessionResponse,
  RevocationServiceClient,
  SessionServiceClient,
  type StreamDelegationsRequest,
  type StreamDelegationsResponse,
  SyncRevocationsRequest,
  type SyncRevocationsResponse,
  TouchMode,
  TouchSchedule,
  TouchSessionsRequest,
  type TouchSessionsResponse,
  ValidateSessionRequest,
  type ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";
import { credentials, type ServiceError } from "@grpc/grpc-js";

export async function useGeneratedClient(
  target: string,
  sdk: SessionClient,
  tenantId: string,
): Promise<void> {
  const sessions = new SessionServiceClient(target, credentials.createInsecure());
  const revocations = new RevocationServiceClient(target, credentials.createInsecure());
  const { token, session } = await sdk.create({ subject: "bob" });

  // Methods and codecs accept a `Readonly` or frozen request.
  const validation: Readonly<ValidateSessionRequest> = Object.freeze({
    ...ValidateSessionRequest.create({ tenantId, token: token.reveal(), touch: TouchMode.TOUCH }),
    wantsProof: true,
  });
  const decoded = ValidateSessionRequest.decode(ValidateSessionRequest.encode(validation).finish());
  assert.equal(decoded.wantsProof, true);
  const { tokenProof, touchDueIn } = await call<ValidateSessionResponse>((done) =>
    sessions.validateSession(validation, done),
  );
  assert.ok(tokenProof !== undefined && touchDueIn !== undefined);

  const exchange: DelegateSessionRequest = {
    tenantId,
    token: token.reveal(),
    audience: ["orders"],
    lifetime: undefined,
    forHeader: true,
    tokenProof,
  };
  const { outcome, delegationToken, delegationKey, renewIn } = await call<DelegateSessionResponse>(
    (done) => sessions.delegateSession(Object.freeze(exchange), done),
  );
  assert.equal(outcome, ValidationOutcome.VALID);
  assert.ok(renewIn !== undefined && renewIn.seconds > 0n);
  assert.equal(await exchangeOnStream(sessions, exchange), delegationToken);

  const sync = Object.freeze(SyncRevocationsRequest.create({ clientName: "shop" }));
  const synced = await call<SyncRevocationsResponse>((done) =>
    revocations.syncRevocations(sync, done),
  );
  const keys: string[] = synced.delegationKeys;
  assert.deepEqual(keys, [delegationKey]);

  const tokenSha256 = createHash("sha256").update(token.reveal()).digest();
  const touches = TouchSessionsRequest.create({
    items: [{ sessionId: session.sessionId, tokenSha256 }],
  });
  const { schedule = TouchSchedule.create() } = await call<TouchSessionsResponse>((done) =>
    sessions.touchSessions(touches, done),
  );
  assert.equal(schedule.touchDueIn.length, 1);

  sessions.close();
  revocations.close();
}

async function exchangeOnStream(
  sessions: SessionServiceClient,
  value: DelegateSessionRequest,
): Promise<string | undefined> {
  const request: StreamDelegationsRequest = {
    items: [{ id: 1, timeoutMs: 0, traceparent: "", request: { $case: "delegateSession", value } }],
  };
  const stream = sessions.streamDelegations();
  const items: StreamDelegationsResponse["items"] = [];
  stream.on("data", (response: StreamDelegationsResponse) => items.push(...response.items));
  stream.end(request);
  await once(stream, "end");
  const result = items[0]?.result;
  return result?.$case === "delegateSession" ? result.value.delegationToken : undefined;
}

function call<Response>(
  send: (done: (error: ServiceError | null, response: Response) => void) => unknown,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    send((error, response) => {
      if (error === null) resolve(response);
      else reject(error);
    });
  });
}
