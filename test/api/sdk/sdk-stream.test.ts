// The SDK with a cold cache at a real authority (P-111, P-113).

import { partitionOf } from "#server/session/partition.ts";
import type { ValidateCommand } from "#server/store/commands/validate-session.ts";
import type { Validation } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { wrappedStore, type Intercept } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { tokenInPartition } from "../../unit/client/support/partition-tokens.ts";

const PARTITIONS = Array.from({ length: 16 }, (_, partition) => partition);

/** Starts an authority, and a client whose clock is stopped, so that no deadline passes. */
async function start(limits: object = {}) {
  const intercept: Intercept = {};
  const authority = await deployment.startAuthority({
    createStore: wrappedStore(intercept),
    metricsListen: { host: "127.0.0.1", port: 0 },
    limits: { missesPerCallerMax: 0, ...limits },
  });
  const proxy = await deployment.startProxy(authority);
  const clock = new ManualClock(Date.now() + 600_000);
  const client = deployment.sdk(proxy, { tenantIds: ["acme", "other"], clock });
  /** Validates unknown tokens, and returns the distinct outcomes. */
  async function validateMany(
    partitions: readonly number[],
    perPartition: number,
  ): Promise<string[]> {
    const tokens = partitions.flatMap((partition) =>
      Array.from({ length: perPartition }, (_, index) => tokenInPartition(partition, index)),
    );
    const results = await Promise.all(tokens.map((token) => client.tenant("acme").validate(token)));
    return [...new Set(results.map(summarize))];
  }
  return { authority, client, clock, proxy, intercept, validateMany };
}

function summarize(result: Validation): string {
  if (result.kind === "invalid") return result.outcome;
  return result.kind === "unavailable" ? result.reason : result.session.sessionId;
}

describe("streamed validations of the SDK", () => {
  it("return each caller the result for its own token and tenant, on one stream", async () => {
    const { client, authority } = await start();
    const acme = client.tenant("acme");
    const created = await Promise.all([1, 2, 3].map(() => acme.create({ subject: "ada" })));
    const ids = created.map(({ session }) => session.sessionId);
    const results = await Promise.all([
      ...created.map(({ token }) => client.tenant("other").validate(token)),
      ...created.map(({ token }) => acme.validate(token)),
      ...created.map(({ token }) => client.validateAnyTenant(token)),
    ]);
    expect(results.map(summarize)).toEqual([...ids.map(() => "not-found"), ...ids, ...ids]);
    const metrics = await (await fetch(`http://${authority.metricsAddress ?? ""}/metrics`)).text();
    expect(metrics).toMatch(/_count\{[^}]*StreamValidations[^}]*\} 1$/m);
  });

  it("are unary calls with `batching: false`", async () => {
    const { authority } = await start();
    const client = deployment.sdk(authority, { batching: false });

    expect(summarize(await client.validate(tokenInPartition(0, 0)))).toBe("not-found");

    const metrics = await (await fetch(`http://${authority.metricsAddress ?? ""}/metrics`)).text();
    expect(metrics).toMatch(/_count\{[^}]*ValidateSession[^}]*\} 1$/m);
    expect(metrics).not.toMatch(/_count\{[^}]*StreamValidations[^}]*\} [1-9]/m);
  });

  it("leave fifteen partitions unaffected while one is frozen", async () => {
    const { intercept, validateMany } = await start();
    const thaw = Promise.withResolvers<undefined>();
    intercept.before = async (_method, command) => {
      if (partitionOf((command as ValidateCommand).sessionId) === 0) await thaw.promise;
    };
    const frozen = validateMany([0], 300);
    expect(await validateMany(PARTITIONS.slice(1), 20)).toEqual(["not-found"]);
    expect(await Promise.race([frozen, Promise.resolve("waiting")])).toBe("waiting");
    thaw.resolve(undefined);
    expect(await frozen).toEqual(["not-found"]);
  });

  it("fail only the item that the store fails", async () => {
    const { intercept, validateMany } = await start();
    let storeCalls = 0;
    intercept.before = () => {
      storeCalls += 1;
      if (storeCalls === 1) throw new Error("a corrupt record");
    };
    expect(await validateMany([0], 3)).toEqual(["internal", "not-found"]);
  });

  it("report a refused item only to its own caller", async () => {
    const { validateMany } = await start({ missesPerCallerMax: 2 });
    expect(await validateMany([0], 3)).toEqual(["not-found", "rate-limited"]);
  });

  it("fail when the client closes, whether sent or queued", async () => {
    const { client, clock, validateMany } = await start();
    const results = validateMany([0], 300);
    await client.close();
    expect(await results).toEqual(["closed"]);
    expect(clock.timerCount).toBe(0);
  });
});

describe("a rotated service key (P-115)", () => {
  it("fails no validation when the authority drops the key of the open stream", async () => {
    let key = newServiceKey();
    function callers(): object {
      return callersSection([{ name: "web", roles: ["validator"], tenants: ["acme"], key }]);
    }
    const file = deployment.configurationFile(callers());
    const authority = await deployment.startAuthority({ configurationPath: file.path });
    const client = deployment.sdk(authority, { serviceKey: () => key });
    await client.ready();
    expect(summarize(await client.validate(tokenInPartition(0, 0)))).toBe("not-found");

    key = newServiceKey();
    file.write(callers());
    const inFlight = client.validate(tokenInPartition(0, 1));
    authority.reload();

    expect(summarize(await inFlight)).toBe("not-found");
  });
});

describe("the first request of a client that is ready", () => {
  it("finds its connection open, beside those of Sync and the stream", async () => {
    const { client, clock, proxy, validateMany } = await start();
    await Promise.all([client.ready(), clock.advanceAsync(0)]);
    await eventually(() => proxy.acceptedCount === 3);
    expect(await validateMany([0], 1)).toEqual(["not-found"]);
    expect(proxy.acceptedCount).toBe(3);
  });
});
