// Every request is a complete literal: it has each field of this release, and no later one.

import assert from "node:assert/strict";

import type { TenantSessions } from "@coatcheck/client";
import {
  AdminServiceClient,
  ImportOutcome,
  InitiatingEntity,
  Propagation,
  RevocationReason,
  SessionServiceClient,
  SessionState,
  type BatchRevokeSessionsResponse,
  type CreateSessionRequest,
  type FindSessionsResponse,
  type GetSessionResponse,
  type GetStatsResponse,
  type ImportSessionsResponse,
  type RevokeSessionResponse,
} from "@coatcheck/proto";
import { credentials, type ServiceError } from "@grpc/grpc-js";

const WHY = {
  reason: RevocationReason.ADMIN,
  reasonAdmin: "",
  reasonUser: "",
  propagation: Propagation.COMMITTED,
  requestId: "",
};

export async function useGeneratedClient(
  target: string,
  sdk: TenantSessions,
  tenantId: string,
): Promise<void> {
  const sessions = new SessionServiceClient(target, credentials.createInsecure());
  const admin = new AdminServiceClient(target, credentials.createInsecure());
  const session: CreateSessionRequest = {
    tenantId: "",
    subject: "erin",
    policy: "",
    clientId: "legacy",
    device: undefined,
    origin: "",
    aal: 0,
    amr: [],
    authenticatedAt: undefined,
    attributes: new Map([["locale", "de"]]),
    actor: "",
    requestId: "",
    retrySecret: Buffer.alloc(0),
    lifetime: { idleTimeout: undefined, absoluteTimeout: undefined, notAfter: undefined },
  };
  const foreignIds = ["a", "b", "c"].map((letter) => letter.repeat(32));
  const items = foreignIds.map((foreignId) => ({ foreignId, session, idleExpiresAt: undefined }));
  const { results } = await call<ImportSessionsResponse>((done) =>
    sessions.importSessions({ tenantId, items, dryRun: false }, done),
  );
  assert.ok(results.every(({ outcome }) => outcome === ImportOutcome.IMPORTED));
  const [sessionId = "", secondId = ""] = results.map((result) => result.sessionId);
  assert.equal((await sdk.exchange(foreignIds[0] ?? "")).kind, "exchanged");
  assert.equal((await sdk.revokeImported(foreignIds[2] ?? "")).found, true);

  const read = await call<GetSessionResponse>((done) =>
    sessions.getSession(
      {
        sessionId,
        tenantId,
        subject: "erin",
        attributeKeys: ["locale"],
        attributePrefix: "",
        includeHistory: false,
      },
      done,
    ),
  );
  assert.deepEqual(read.session?.attributes, session.attributes);

  const found = await call<FindSessionsResponse>((done) =>
    admin.findSessions(
      {
        tenantId,
        clientId: "legacy",
        deviceId: "",
        ipAddress: "",
        origin: "",
        state: SessionState.ACTIVE,
        createdBefore: undefined,
        pageSize: 0,
        pageToken: "",
      },
      done,
    ),
  );
  assert.equal(found.sessions.length, 2);

  const revoked = await call<RevokeSessionResponse>((done) =>
    sessions.revokeSession(
      {
        target: { $case: "ownedSessionId", value: sessionId },
        tenantId,
        subject: "erin",
        initiatingEntity: InitiatingEntity.ADMIN,
        ...WHY,
      },
      done,
    ),
  );
  assert.equal(revoked.found, true);
  const batch = await call<BatchRevokeSessionsResponse>((done) =>
    admin.batchRevokeSessions({ sessionIds: [sessionId, secondId], tenantId, ...WHY }, done),
  );
  assert.deepEqual([batch.revoked, batch.alreadyRevoked], [1, 1]);

  const stats = await call<GetStatsResponse>((done) => admin.getStats({ days: 2, tenantId }, done));
  assert.equal(stats.days.length, 2);
  sessions.close();
  admin.close();
}

async function call<Response>(
  start: (done: (error: ServiceError | null, response: Response) => void) => unknown,
): Promise<Response> {
  return await new Promise((resolve, reject) => {
    start((error, response) => {
      if (error === null) resolve(response);
      else reject(error);
    });
  });
}
