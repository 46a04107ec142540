import {
  RevocationReason,
  RotationTrigger,
  ValidationOutcome,
  type CreateSessionResponse,
  type RotateSessionResponse,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, inject, it } from "vitest";

import type { SessionApi } from "../../kit/clients/session-api.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";

/*
 * gRPC calls that race through two instances, so that only the Lua scripts can order them (S-06,
 * S-10, INC-03).
 */

const AT_ONCE = 64;

let apis: SessionApi[];

beforeEach(async () => {
  const options = { redisUrl: inject("redisUrl") };
  const instances = await Promise.all([
    deployment.startAuthorityProcess(options),
    deployment.startAuthorityProcess(options),
  ]);
  apis = instances.map(({ api }) => api);
});

describe("races through two instances", () => {
  it(`${String(AT_ONCE)} creates at limit 3 leave 3 live and evict ${String(AT_ONCE - 3)}, each once`, async () => {
    const { heads, deploymentId } = await one().sync();

    const created = await Promise.all(Array.from({ length: AT_ONCE }, (_none, at) => create(at)));
    const listed = await one().list({ subject: "ada" });
    const { events } = await one().sync({ position: heads, deploymentId });

    const ids = created.map(({ session }) => session?.sessionId ?? "");
    const evicted = events.map(({ target }) =>
      target?.$case === "session" ? target.value.sessionId : "",
    );
    const live = listed.sessions.map(({ sessionId }) => sessionId);
    expect(live).toHaveLength(3);
    expect(events.every(({ reason }) => reason === RevocationReason.LIMIT_EXCEEDED)).toBe(true);
    expect(evicted).toHaveLength(AT_ONCE - 3);
    expect(new Set([...live, ...evicted])).toEqual(new Set(ids));
    expect(created.flatMap((reply) => reply.evicted).sort()).toEqual([...evicted].sort());
  });

  it(`${String(AT_ONCE)} PERIODIC rotations with one token hand out one successor`, async () => {
    const { token } = await create(0);

    const rotated = await Promise.all(
      Array.from({ length: AT_ONCE }, (_none, at) => rotate(token, RotationTrigger.PERIODIC, at)),
    );

    expect(new Set(rotated.map((reply) => reply.outcome))).toEqual(
      new Set([ValidationOutcome.VALID]),
    );
    expect(new Set(rotated.map((reply) => reply.token)).size).toBe(1);
    expect(new Set(rotated.map((reply) => String(reply.revision?.sequence))).size).toBe(1);
  });

  it("two LOGIN rotations fired at once with one token log nobody out", async () => {
    const { token } = await create(0);

    const replies = await Promise.all([0, 1].map((at) => rotate(token, RotationTrigger.LOGIN, at)));

    const outcomes = replies.map(({ outcome }) => outcome);
    expect(outcomes.sort()).toEqual([ValidationOutcome.VALID, ValidationOutcome.ROTATED]);
    const winner = replies.find(({ outcome }) => outcome === ValidationOutcome.VALID);
    expect(replies.filter((reply) => reply.token !== "")).toHaveLength(1);
    expect((await one().validate(winner?.token ?? "")).outcome).toBe(ValidationOutcome.VALID);
  });
});

function one(at = 0): SessionApi {
  const api = apis[at % apis.length];
  if (api === undefined) throw new Error("There is no instance");
  return api;
}

async function create(at: number): Promise<CreateSessionResponse> {
  return await one(at).create({ subject: "ada", policy: "web" });
}

async function rotate(
  token: string,
  trigger: RotationTrigger,
  at: number,
): Promise<RotateSessionResponse> {
  return await one(at).rotate({ token, trigger });
}
