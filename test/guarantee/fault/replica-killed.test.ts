import type { SessionClient } from "@coatcheck/client";
import { beforeEach, describe, expect, inject, it } from "vitest";

import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

/*
 * F-01, B-14: two instances are behind one target, and one of them is killed under load.
 */

const SESSIONS = 40;

let instances: AuthorityProcess[];
let issuer: SessionClient;
let service: SessionClient;

beforeEach(async () => {
  const options = { redisUrl: inject("redisUrl") };
  instances = await Promise.all([
    deployment.startAuthorityProcess(options),
    deployment.startAuthorityProcess(options),
  ]);
  const target = `ipv4:${instances.map(({ address }) => address).join(",")}`;
  issuer = deployment.sdk(target, { deadlineMs: 60_000 });
  service = deployment.sdk(target, { cacheEntriesMax: 0 });
  await service.ready({ signal: AbortSignal.timeout(60_000) });
});

describe("two instances behind one target", () => {
  it("share the calls; kill -9 of one under load fails no validate and resets nothing", async () => {
    const tokens = await createTokens();
    const results = { valid: 0, other: [] as string[] };
    let stopping = false;
    // No cache, so that each validation goes to one of the two. The stream moves as it is replaced.
    const load = Array.from({ length: SESSIONS }, async (_none, worker) => {
      for (let turn = worker; !stopping; turn += 1) {
        const answer = await service.validate(tokens[turn % SESSIONS]);
        if (answer.kind === "valid") results.valid += 1;
        else results.other.push(JSON.stringify(answer));
      }
    });

    // Both instances must serve calls before one is killed.
    await eventually(async () => {
      const shares = await Promise.all(instances.map(({ api }) => api.validCount()));
      return Math.min(...shares) > 300;
    });
    const resetsBefore = service.status().counters.resets;
    const victim = await serving(tokens[0] ?? "");
    await victim.child.kill("SIGKILL");
    const afterKill = results.valid;
    await eventually(() => results.valid > afterKill + 1_000);
    await eventually(() => service.status().state === "fresh" && service.status().isStreaming);
    stopping = true;
    await Promise.all(load);

    expect(results.other).toEqual([]);
    expect(service.status().counters.resets).toEqual(resetsBefore);
  });

  it("skip a frozen instance (SIGSTOP), and use it again when it resumes", async () => {
    const tokens = await createTokens();
    const [token = ""] = tokens;
    const frozen = await serving(token);
    frozen.child.pause();
    // Calls time out until the client abandons the frozen instance's connections. That instance
    // never completes a new handshake, so this does not depend on the keepalive of 30 s.
    await eventually(async () => await validatesInARow(service, token, 50));
    await eventually(() => service.status().state === "fresh");
    frozen.child.resume();

    await eventually(async () => {
      const before = await frozen.api.validCount();
      // Enough validations to replace the stream every few rounds.
      await Promise.all(tokens.map(async (each) => await validatesInARow(service, each, 50)));
      return (await frozen.api.validCount()) > before;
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

/** True if `count` validations in a row succeed. */
async function validatesInARow(
  client: SessionClient,
  token: string,
  count: number,
): Promise<boolean> {
  for (let calls = 0; calls < count; calls += 1) {
    if ((await client.validate(token)).kind !== "valid") return false;
  }
  return true;
}

/** Returns the instance that the service's validation stream goes to. */
async function serving(token: string): Promise<AuthorityProcess> {
  const before = await Promise.all(instances.map(({ api }) => api.validCount()));
  await validatesInARow(service, token, 10);
  const [first = 0, second = 0] = await Promise.all(
    instances.map(async ({ api }, at) => (await api.validCount()) - (before[at] ?? 0)),
  );
  const instance = instances[first > second ? 0 : 1];
  if (instance === undefined) throw new Error("Two instances must be running");
  return instance;
}
