import type { SessionClient } from "@coatcheck/client";
import { afterEach, beforeEach, describe, expect, inject, it } from "vitest";

import { createTestClient } from "../../kit/clients/sdk.js";
import { SessionApi } from "../../kit/clients/session-api.js";
import {
  type AuthorityProcess,
  freshNamespace,
  startAuthorityProcess,
} from "../../kit/deployment/authority-process.js";
import { eventually } from "../../kit/time/eventually.js";

/*
 * F-01 (kill -9 of a server with watchers) and B-14: two replicas behind one
 * target, one killed under load.
 */

const SESSIONS = 40;

let replicas: AuthorityProcess[];
let issuer: SessionClient;
let service: SessionClient;

beforeEach(async () => {
  const options = { redisUrl: inject("redisUrl"), namespace: freshNamespace() };
  replicas = await Promise.all([startAuthorityProcess(options), startAuthorityProcess(options)]);
  const target = `ipv4:${replicas.map(({ address }) => address).join(",")}`;
  issuer = createTestClient(target, { deadlineMs: 60_000 });
  service = createTestClient(target, { cacheEntriesMax: 0 });
  await service.ready({ signal: AbortSignal.timeout(60_000) });
});

afterEach(async () => {
  await Promise.all([issuer.close(), service.close()]);
  await Promise.all(replicas.map(async ({ child }) => await child.kill()));
});

describe("two replicas behind one target", () => {
  it("share the calls; kill -9 of one under load fails no validate and resets nothing", async () => {
    const tokens = await createTokens();
    const answered = { valid: 0, other: [] as string[] };
    let stopping = false;
    // No cache, so that each validation goes to one of the two. The stream moves as it is replaced.
    const load = Array.from({ length: SESSIONS }, async (_none, worker) => {
      for (let turn = worker; !stopping; turn += 1) {
        const answer = await service.validate(tokens[turn % SESSIONS]);
        if (answer.kind === "valid") answered.valid += 1;
        else answered.other.push(JSON.stringify(answer));
      }
    });

    // Both take their share before one of them goes.
    await eventually(async () => {
      const shares = await Promise.all(
        replicas.map(async ({ address }) => await validCount(address)),
      );
      return Math.min(...shares) > 300;
    });
    const resetsBefore = service.status().counters.resets;
    const victim = await serving(tokens[0] ?? "");
    await victim.child.kill("SIGKILL");
    const afterKill = answered.valid;
    await eventually(() => answered.valid > afterKill + 1_000);
    await eventually(() => service.status().state === "fresh" && service.status().isStreaming);
    stopping = true;
    await Promise.all(load);

    expect(answered.other).toEqual([]);
    expect(service.status().counters.resets).toEqual(resetsBefore);
  });

  it("leave out the one that was frozen (SIGSTOP), and take it back when it goes on", async () => {
    const tokens = await createTokens();
    const [token = ""] = tokens;
    const frozen = await serving(token);
    frozen.child.pause();
    // Calls time out until the frozen one's connections are given up.
    // It never shakes hands on a new one, so keepalive's 30 s are not what ends this.
    await eventually(async () => await answersRun(service, token, 50));
    await eventually(() => service.status().state === "fresh");
    frozen.child.resume();

    await eventually(async () => {
      const before = await validCount(frozen.address);
      // Enough validations to replace the stream every few rounds.
      await Promise.all(tokens.map(async (each) => await answersRun(service, each, 50)));
      return (await validCount(frozen.address)) > before;
    });
  });
});

async function createTokens(): Promise<string[]> {
  const subjects = Array.from({ length: SESSIONS }, (_none, index) => `user-${String(index)}`);
  const created = await Promise.all(
    subjects.map(async (subject) => await issuer.create({ subject })),
  );
  return created.map(({ token }) => token.reveal());
}

/** True if so many validations in a row are answered. */
async function answersRun(client: SessionClient, token: string, count: number): Promise<boolean> {
  for (let calls = 0; calls < count; calls += 1) {
    if ((await client.validate(token)).kind !== "valid") return false;
  }
  return true;
}

/** Returns the instance that the service's validation stream goes to. */
async function serving(token: string): Promise<AuthorityProcess> {
  const before = await Promise.all(replicas.map(async ({ address }) => await validCount(address)));
  await answersRun(service, token, 10);
  const [first = 0, second = 0] = await Promise.all(
    replicas.map(async ({ address }, at) => (await validCount(address)) - (before[at] ?? 0)),
  );
  const replica = replicas[first > second ? 0 : 1];
  if (replica === undefined) throw new Error("Two instances must be running");
  return replica;
}

async function validCount(address: string): Promise<number> {
  const api = new SessionApi(address);
  try {
    return await api.validCount();
  } finally {
    api.close();
  }
}
