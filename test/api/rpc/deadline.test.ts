// The authority does no work for a caller that has stopped waiting (S-41, R7).

import { systemClock } from "#server/base/clock.ts";
import { createAdminService } from "#server/rpc/admin/admin-service.ts";
import { createMigrationHandlers } from "#server/rpc/migration/migration-handlers.ts";
import { createRevocationService } from "#server/rpc/revocation/revocation-service.ts";
import { createSessionService } from "#server/rpc/session/session-service.ts";
import {
  AdminServiceService,
  CreateSessionRequest,
  RevocationServiceService,
  RotateSessionRequest,
  RotationTrigger,
  SessionServiceService,
} from "@coatcheck/proto";
import {
  Client,
  credentials,
  Server,
  ServerCredentials,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { readFailure } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { createCallContext } from "./call-context.ts";

const UNARY = [
  ...Object.values(SessionServiceService),
  ...Object.values(RevocationServiceService),
  ...Object.values(AdminServiceService),
].filter(({ responseStream }) => !responseStream);

describe("a call whose deadline passed in the queue", () => {
  let server: Server;
  let client: Client;
  let accessedPaths: string[];

  /** Replaces every dependency of a handler, and records each access. */
  function recordingStub(path: string): never {
    return new Proxy(() => undefined, {
      get: (_, name) => {
        accessedPaths.push(`${path}.${String(name)}`);
        return recordingStub(`${path}.${String(name)}`);
      },
    }) as never;
  }

  beforeEach(async () => {
    accessedPaths = [];
    const calls = createCallContext({
      // Only the handlers use this clock, so grpc-js does not enforce the deadline itself.
      clock: { ...systemClock, wallMs: () => systemClock.wallMs() + 60_000 },
    });
    server = new Server();
    server.addService(SessionServiceService, {
      ...createSessionService(recordingStub("sessions"), calls),
      ...createMigrationHandlers(recordingStub("sessions"), calls),
    });
    server.addService(
      RevocationServiceService,
      createRevocationService(recordingStub("revocations"), {
        pipeline: calls,
        streams: recordingStub("streams"),
        backpressure: recordingStub("backpressure"),
        shedder: recordingStub("shedder"),
      }),
    );
    server.addService(AdminServiceService, createAdminService(recordingStub("admin"), calls));
    const port = await new Promise<number>((resolve, reject) => {
      server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) => {
        if (error === null) resolve(bound);
        else reject(error);
      });
    });
    client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
    accessedPaths = [];
  });

  afterEach(() => {
    client.close();
    server.forceShutdown();
  });

  it.each(UNARY.map(({ path }) => path))("is not started: %s", async (path) => {
    const error = await new Promise<ServiceError | null>((resolve) => {
      client.makeUnaryRequest(
        path,
        () => Buffer.alloc(0),
        (bytes: Buffer) => bytes,
        undefined,
        { deadline: Date.now() + 30_000 },
        resolve,
      );
    });

    expect(error === null ? error : readFailure(error)).toMatchObject({
      code: "DEADLINE_EXCEEDED",
      reason: "NOT_STARTED",
    });
    expect(accessedPaths).toEqual([]);
  });
});

describe("a creation that has to end many sessions first", () => {
  it.each(["CreateSession", "a login"])("ends no more of them once %s is cancelled", async (by) => {
    let onReached: (() => void) | undefined;
    const { promise: held, resolve: release }: PromiseWithResolvers<void> = Promise.withResolvers();
    const { api, reconfigure } = await deployment.startAuthority({
      configuration: {},
      createStore: wrappedStore({
        before: async (method) => {
          if (method !== "create" || onReached === undefined) return;
          onReached();
          await held;
        },
      }),
    });
    for (let count = 0; count < 40; count += 1) {
      await api.create({ subject: "alice" });
    }
    reconfigure({ policies: { default: { max_sessions_per_subject: 3 } } });
    const { token } = await api.create({ subject: "" });
    const isReached = new Promise<void>((resolve) => (onReached = resolve));

    const callError = new Promise<ServiceError | null>((resolve) => {
      const call =
        by === "CreateSession"
          ? api.client.createSession(
              CreateSessionRequest.create({ tenantId: "acme", subject: "alice" }),
              resolve,
            )
          : api.client.rotateSession(
              RotateSessionRequest.create({
                token,
                trigger: RotationTrigger.LOGIN,
                bindSubject: "alice",
              }),
              resolve,
            );
      isReached
        .then(() => {
          call.cancel();
        })
        .catch(resolve);
    });
    expect((await callError)?.code).toBe(status.CANCELLED);
    await api.validate(token);
    release();

    // Each response arrives after the released step has run.
    const remaining = (await api.list({ subject: "alice" })).sessions.length;
    expect(remaining).toBe(30);
  });
});

describe("a change that waits for another change of its session", () => {
  const changes = [
    ["an update", "update"],
    ["a rotation that raises facts", "rotate"],
  ] as const;

  it.each(changes)("%s reads nothing once its caller has cancelled", async (_, kind) => {
    const { promise: held, resolve: release }: PromiseWithResolvers<void> = Promise.withResolvers();
    const reads: string[] = [];
    const { api } = await deployment.startAuthority({
      createStore: wrappedStore({
        before: async (method) => {
          if (method !== "read") return;
          reads.push(method);
          await held;
        },
      }),
    });
    const { token, session } = await api.create();
    const sessionId = session?.sessionId ?? "";
    const set = new Map([["a", "1"]]);
    const first = api.update({ sessionId, set });
    await eventually(() => reads.length === 1);

    const second = new Promise<ServiceError | null>((resolve) => {
      const shared = { sessionId, requestId: "", tenantId: "" };
      const call =
        kind === "update"
          ? api.client.updateSession(
              { ...shared, ownedSessionId: "", set, remove: [], invalidateCaches: false },
              resolve,
            )
          : api.client.rotateSession(
              RotateSessionRequest.create({
                token,
                trigger: RotationTrigger.REAUTHENTICATION,
                aal: 2,
              }),
              resolve,
            );
      // A response on the same connection proves that the earlier frames have arrived.
      api.validate(token).then(() => {
        call.cancel();
      }, resolve);
    });
    await second;
    await api.validate(token);
    release();
    await first;
    await api.validate(token);

    expect(reads).toHaveLength(1);
  });
});
