import { randomBytes } from "node:crypto";

import {
  RevocationReason,
  RotationTrigger,
  type RevocationEvent,
  type Revision,
  type SyncRevocationsResponse,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, inject, it } from "vitest";

import { failure, type SessionApi } from "../../kit/clients/session-api.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";

/*
 * J-13, R5, INC-06: a connection dies in the middle of a mutation, and the
 * caller retries with the same request id. There is one effect and one token,
 * whichever of the two attempts arrives first.
 */

let proxy: TcpProxy;
/** Sends the first attempt, through the proxy. */
let proxiedApi: SessionApi;
/** Sends the retry, directly to the instance. */
let steady: SessionApi;

beforeEach(async () => {
  const instance = await deployment.startAuthorityProcess({ redisUrl: inject("redisUrl") });
  proxy = await deployment.startProxy(instance);
  proxiedApi = deployment.api(proxy);
  steady = instance.api;
});

/** Sends a mutation; resolves with what identifies its effect. */
type Send = (api: SessionApi) => Promise<string>;

/** A mutation with its request id, to be sent through any connection. */
interface Mutation {
  readonly name: string;
  readonly eventCount: number;
  readonly prepare: () => Promise<Send>;
}

const MUTATIONS: readonly Mutation[] = [
  {
    name: "CreateSession",
    eventCount: 0,
    prepare: async () => {
      const request = { subject: "lost", requestId: "once", retrySecret: randomBytes(32) };
      return await Promise.resolve(async (api) => (await api.create(request)).token);
    },
  },
  {
    name: "RotateSession",
    eventCount: 1,
    prepare: async () => {
      const { token } = await steady.create({ subject: "lost" });
      const request = { token, trigger: RotationTrigger.LOGIN, requestId: "once" };
      return async (api) => (await api.rotate(request)).token;
    },
  },
  {
    name: "RotateSession that binds a subject",
    eventCount: 1,
    prepare: async () => {
      const { token } = await steady.create({ subject: "" });
      const trigger = RotationTrigger.LOGIN;
      const request = { token, trigger, bindSubject: "lost", requestId: "once" };
      return async (api) => (await api.rotate(request)).token;
    },
  },
  {
    name: "UpdateSession",
    eventCount: 1,
    prepare: async () => {
      const { session } = await steady.create({ subject: "lost" });
      const request = {
        sessionId: session?.sessionId ?? "",
        set: new Map([["theme", "dark"]]),
        invalidateCaches: true,
        requestId: "once",
      };
      return async (api) => formatRevision((await api.update(request)).revision);
    },
  },
  {
    name: "RevokeSession",
    eventCount: 1,
    prepare: async () => {
      const { session } = await steady.create({ subject: "lost" });
      const target = { $case: "sessionId" as const, value: session?.sessionId ?? "" };
      const request = { target, reason: RevocationReason.USER_LOGOUT, requestId: "once" };
      return async (api) => {
        const { alreadyRevoked, revision } = await api.revoke(request);
        return `${String(alreadyRevoked)} ${formatRevision(revision)}`;
      };
    },
  },
];

describe.each(MUTATIONS)("$name", ({ eventCount, prepare }) => {
  it("has one effect and one result when the reply is lost and the call repeated", async () => {
    const send = await prepare();
    const before = await steady.sync();
    await proxiedApi.validate("warms the connection up");
    proxy.stall("server-to-client");
    const first = failure(send(proxiedApi));
    // The attempt has been applied when its reply hangs in the proxy.
    await eventually(async () => await hasBeenApplied(before, eventCount));
    proxy.resetAll();

    const retried = await send(steady);
    const again = await send(steady);

    expect(await first).toMatchObject({ code: "UNAVAILABLE" });
    expect(again).toBe(retried);
    expect(await eventsSince(before)).toHaveLength(eventCount);
    expect(await liveSessions("lost")).toBeLessThanOrEqual(1);
  });

  it("has one effect and one result when the first attempt arrives after the retry", async () => {
    const send = await prepare();
    const before = await steady.sync();
    await proxiedApi.validate("warms the connection up");
    proxy.stall("client-to-server");
    const first = send(proxiedApi);

    const retried = await send(steady);
    proxy.heal();

    expect(await first).toBe(retried);
    expect(await eventsSince(before)).toHaveLength(eventCount);
    expect(await liveSessions("lost")).toBeLessThanOrEqual(1);
  });
});

async function hasBeenApplied(
  before: SyncRevocationsResponse,
  eventCount: number,
): Promise<boolean> {
  return eventCount === 0
    ? (await liveSessions("lost")) === 1
    : (await eventsSince(before)).length >= eventCount;
}

async function eventsSince(before: SyncRevocationsResponse): Promise<RevocationEvent[]> {
  const { heads, deploymentId } = before;
  return (await steady.sync({ position: heads, deploymentId })).events;
}

async function liveSessions(subject: string): Promise<number> {
  return (await steady.list({ subject })).sessions.length;
}

function formatRevision(revision: Revision | undefined): string {
  return `${String(revision?.generation)}-${String(revision?.sequence)}`;
}
