// The SDK with a cold cache at a real authority (P-111, P-113).

import { partitionOf } from "#server/session/partition.js";
import type { ValidateCommand } from "#server/store/commands/validate-session.js";
import type { Validation } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.js";
import { deployment } from "../../kit/deployment/vitest.js";
import { wrappedStore, type Intercept } from "../../kit/store/wrapped-store.js";
import { eventually } from "../../kit/time/eventually.js";
import { ManualClock } from "../../kit/time/manual-clock.js";
import { tokenInPartition } from "../../unit/client/support/batching-transport.js";
import { deferred } from "../../unit/client/support/fake-transport.js";

const PARTITIONS = Array.from({ length: 16 }, (_, partition) => partition);

/** Starts an authority, and a client whose clock stands still and lets no deadline pass. */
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
  /** Validates tokens that nobody made. Returns the different answers. */
  async function ask(partitions: readonly number[], each: number): Promise<string[]> {
    const tokens = partitions.flatMap((partition) =>
      Array.from({ length: each }, (_, index) => tokenInPartition(partition, index)),
    );
    const answers = await Promise.all(tokens.map((token) => client.tenant("acme").validate(token)));
    return [...new Set(answers.map(wordOf))];
  }
  return { authority, client, clock, proxy, intercept, ask };
}

function wordOf(answer: Validation): string {
  if (answer.kind === "invalid") return answer.outcome;
  return answer.kind === "unavailable" ? answer.reason : answer.session.sessionId;
}

describe("streamed validations of the SDK", () => {
  it("answer each caller for its own token and tenant, on one stream", async () => {
    const { client, authority } = await start();
    const acme = client.tenant("acme");
    const made = await Promise.all([1, 2, 3].map(() => acme.create({ subject: "ada" })));
    const ids = made.map(({ session }) => session.sessionId);
    const answers = await Promise.all([
      ...made.map(({ token }) => client.tenant("other").validate(token)),
      ...made.map(({ token }) => acme.validate(token)),
      ...made.map(({ token }) => client.validateAnyTenant(token)),
    ]);
    expect(answers.map(wordOf)).toEqual([...ids.map(() => "not-found"), ...ids, ...ids]);
    const metrics = await (await fetch(`http://${authority.metricsAddress ?? ""}/metrics`)).text();
    expect(metrics).toMatch(/_count\{[^}]*StreamValidations[^}]*\} 1$/m);
  });

  it("leave fifteen partitions unaffected while one is frozen", async () => {
    const { intercept, ask } = await start();
    const thaw = deferred<undefined>();
    intercept.before = async (_method, command) => {
      if (partitionOf((command as ValidateCommand).sessionId) === 0) await thaw.promise;
    };
    const frozen = ask([0], 300);
    expect(await ask(PARTITIONS.slice(1), 20)).toEqual(["not-found"]);
    expect(await Promise.race([frozen, Promise.resolve("waiting")])).toBe("waiting");
    thaw.resolve(undefined);
    expect(await frozen).toEqual(["not-found"]);
  });

  it("fail only the item that the store fails", async () => {
    const { intercept, ask } = await start();
    let asked = 0;
    intercept.before = () => {
      asked += 1;
      if (asked === 1) throw new Error("a corrupt record");
    };
    expect(await ask([0], 3)).toEqual(["internal", "not-found"]);
  });

  it("tell the refusal of an item to its caller alone", async () => {
    const { ask } = await start({ missesPerCallerMax: 2 });
    expect(await ask([0], 3)).toEqual(["not-found", "rate-limited"]);
  });

  it("end with the client, sent or not", async () => {
    const { client, clock, ask } = await start();
    const answers = ask([0], 300);
    await client.close();
    expect(await answers).toEqual(["closed"]);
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
    const authority = await deployment.startAuthority({
      configurationPath: file.path,
      maxStalenessMs: 60_000,
    });
    const client = deployment.sdk(authority, { serviceKey: () => key, deadlineMs: 30_000 });
    await client.ready();
    expect(wordOf(await client.validate(tokenInPartition(0, 0)))).toBe("not-found");

    key = newServiceKey();
    file.write(callers());
    const inFlight = client.validate(tokenInPartition(0, 1));
    authority.reload();

    expect(wordOf(await inFlight)).toBe("not-found");
  });
});

describe("the first request of a client that is ready", () => {
  it("finds its connection open, beside those of Sync and the stream", async () => {
    const { client, clock, proxy, ask } = await start();
    await Promise.all([client.ready(), clock.advanceAsync(0)]);
    await eventually(() => proxy.acceptedCount === 3);
    expect(await ask([0], 1)).toEqual(["not-found"]);
    expect(proxy.acceptedCount).toBe(3);
  });
});
