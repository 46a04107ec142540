// Every request is a complete literal: it has each field of this release, and no later one.

import assert from "node:assert/strict";
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";

import {
  AdminServiceClient,
  CreateSessionRequest,
  InitiatingEntity,
  Propagation,
  RevocationReason,
  RevocationServiceClient,
  RotationTrigger,
  SessionServiceClient,
  SessionState,
  TouchMode,
  ValidationOutcome,
  type BatchValidateSessionsResponse,
  type CreateSessionResponse,
  type GetSessionResponse,
  type GetStatsResponse,
  type ListAuditEventsResponse,
  type ListSessionsResponse,
  type ListWatchersResponse,
  type RevokeSessionResponse,
  type RevokeSubjectSessionsResponse,
  type RotateSessionResponse,
  type SyncRevocationsResponse,
  type TouchSessionsResponse,
  type UpdateSessionResponse,
  type ValidateSessionRequest,
  type ValidateSessionResponse,
  type WatchRevocationsRequest,
  type WatchRevocationsResponse,
} from "@coatcheck/proto";
import { credentials, type ServiceError } from "@grpc/grpc-js";

const tenantId = randomUUID();

const CREATE: CreateSessionRequest = {
  tenantId,
  subject: "ada",
  policy: "",
  clientId: "web",
  device: { id: "phone", name: "", ipAddress: "", userAgent: "" },
  origin: "",
  aal: 1,
  amr: ["pwd"],
  authenticatedAt: undefined,
  attributes: new Map([["theme", "light"]]),
  actor: "",
  requestId: "",
  retrySecret: Buffer.alloc(0),
};

const WHY = {
  reason: RevocationReason.ADMIN,
  initiatingEntity: InitiatingEntity.ADMIN,
  reasonAdmin: "",
  reasonUser: "",
  propagation: Propagation.COMMITTED,
  requestId: "",
};

export async function useGeneratedClient(target: string): Promise<void> {
  const bytes = CreateSessionRequest.encode(CREATE).finish();
  assert.equal(CreateSessionRequest.decode(bytes).subject, "ada");

  const sessions = new SessionServiceClient(target, credentials.createInsecure());
  const revocations = new RevocationServiceClient(target, credentials.createInsecure());
  const admin = new AdminServiceClient(target, credentials.createInsecure());
  await readAndChange(sessions);
  await revoke(sessions);
  await followLog(revocations);
  await inspect(admin);
  for (const client of [sessions, revocations, admin]) client.close();
}

async function readAndChange(sessions: SessionServiceClient): Promise<void> {
  const { session, token } = await create(sessions);
  const sessionId = session?.sessionId ?? "";
  assert.equal(await outcomeOf(sessions, token), ValidationOutcome.VALID);

  const batch = await call<BatchValidateSessionsResponse>((done) =>
    sessions.batchValidateSessions({ items: [validation(token)] }, done),
  );
  assert.ok(batch.items[0]?.result?.$case === "response");
  assert.equal(batch.items[0].result.value.outcome, ValidationOutcome.VALID);

  const tokenSha256 = createHash("sha256").update(token).digest();
  const touched = await call<TouchSessionsResponse>((done) =>
    sessions.touchSessions({ items: [{ sessionId, tokenSha256, idleFor: undefined }] }, done),
  );
  assert.deepEqual(touched.outcomes, [ValidationOutcome.VALID]);

  const set = new Map([["theme", "dark"]]);
  await call<UpdateSessionResponse>((done) =>
    sessions.updateSession(
      { sessionId, set, remove: [], expectedVersion: 1n, invalidateCaches: true, requestId: "" },
      done,
    ),
  );
  const read = await call<GetSessionResponse>((done) => sessions.getSession({ sessionId }, done));
  assert.deepEqual([read.session?.state, read.session?.attributes], [SessionState.ACTIVE, set]);

  const page = await call<ListSessionsResponse>((done) =>
    sessions.listSessions({ tenantId, subject: "ada", pageSize: 0, pageToken: "" }, done),
  );
  assert.equal(page.sessions[0]?.sessionId, sessionId);

  const rotated = await call<RotateSessionResponse>((done) =>
    sessions.rotateSession(
      {
        token,
        trigger: RotationTrigger.PERIODIC,
        bindSubject: "",
        aal: 0,
        amr: [],
        authenticatedAt: undefined,
        requestId: "",
      },
      done,
    ),
  );
  assert.equal(await outcomeOf(sessions, rotated.token), ValidationOutcome.VALID);
}

async function revoke(sessions: SessionServiceClient): Promise<void> {
  const [first, second] = [await create(sessions), await create(sessions)];
  const target = { $case: "sessionId", value: first.session?.sessionId ?? "" } as const;
  const revoked = await call<RevokeSessionResponse>((done) =>
    sessions.revokeSession({ target, ...WHY }, done),
  );
  assert.equal(revoked.found, true);
  assert.equal(await outcomeOf(sessions, first.token), ValidationOutcome.REVOKED);

  await call<RevokeSubjectSessionsResponse>((done) =>
    sessions.revokeSubjectSessions({ tenantId, subject: "ada", scope: undefined, ...WHY }, done),
  );
  assert.equal(await outcomeOf(sessions, second.token), ValidationOutcome.REVOKED);
}

async function followLog(revocations: RevocationServiceClient): Promise<void> {
  const follower: WatchRevocationsRequest = {
    position: [],
    tenantIds: [tenantId],
    deploymentId: "",
    clientName: "generated",
    instanceId: randomUUID(),
    sdkVersion: "1",
  };
  const stream = revocations.watchRevocations(follower);
  const [{ body }] = (await once(stream, "data")) as [WatchRevocationsResponse];
  stream.on("error", () => undefined).cancel();
  assert.ok(body?.$case === "opened");

  const { position, deploymentId } = body.value;
  const synced = await call<SyncRevocationsResponse>((done) =>
    revocations.syncRevocations(
      { ...follower, position, deploymentId, staleAllowed: false, staleAccepts: 0n },
      done,
    ),
  );
  assert.equal(synced.heads.length, 16);
}

async function inspect(admin: AdminServiceClient): Promise<void> {
  const stats = await call<GetStatsResponse>((done) => admin.getStats({}, done));
  assert.equal(stats.store, "memory");

  const { watchers } = await call<ListWatchersResponse>((done) => admin.listWatchers({}, done));
  assert.ok(watchers.some(({ clientName }) => clientName === "generated"));

  const { events } = await call<ListAuditEventsResponse>((done) =>
    admin.listAuditEvents(
      { tenantId, subject: "ada", sessionId: "", since: undefined, pageSize: 0, pageToken: "" },
      done,
    ),
  );
  assert.ok(events.some(({ method }) => method.endsWith("RevokeSubjectSessions")));
}

async function create(sessions: SessionServiceClient): Promise<CreateSessionResponse> {
  return await call((done) => sessions.createSession(CREATE, done));
}

function validation(token: string): ValidateSessionRequest {
  return {
    tenantId,
    token,
    touch: TouchMode.PEEK,
    audienceClientIds: [],
    binding: { ipAddress: "", userAgent: "", deviceId: "phone" },
    requirements: { minAal: 1, maxAuthAge: undefined, requiredAmr: [] },
    minRevision: undefined,
  };
}

async function outcomeOf(client: SessionServiceClient, token: string): Promise<ValidationOutcome> {
  const { outcome } = await call<ValidateSessionResponse>((done) =>
    client.validateSession(validation(token), done),
  );
  return outcome;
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
