// Routine traffic must not use up a budget that logins need.

import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import { session } from "@coatcheck/client/express-session";
import { expect, it } from "vitest";

import { startApplication } from "../../adapters/express-session/application.ts";
import { Visitor } from "../../adapters/express-session/visitor.ts";
import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const WINDOW = { rateWindowMs: 600_000 };

it.each<[string, InstanceOptions, string]>([
  ["creates_per_tenant_max", { limits: { ...WINDOW, createsPerTenantMax: 20 } }, "rate-limited"],
  ["creates_per_caller_max", { limits: { ...WINDOW, createsPerCallerMax: 20 } }, "rate-limited"],
  [
    "max_live_sessions",
    { configuration: { tenants: [{ id: "acme", max_live_sessions: 32 }] } },
    "tenant-limit-reached",
  ],
  [
    "memory_sessions_max",
    { createStore: (options) => createMemoryStore({ ...options, sessionsMax: 20 }) },
    "store-full",
  ],
])(
  "a crawler that reaches %s gets its pages, and stops no login",
  async (_limit, options, cause) => {
    const authority = await deployment.startAuthority(options);
    const sessions = deployment.sdk(authority);
    const causes = new Set<unknown>();
    function warn(_message: string, fields?: { readonly cause?: unknown }): void {
      causes.add(fields?.cause);
    }
    const logger = { debug: () => 0, info: () => 0, error: () => 0, warn };
    const application = await startApplication(session(sessions, { subject: "passport", logger }));
    const visits = Array.from({ length: cause === "tenant-limit-reached" ? 600 : 30 }, () =>
      authority.api.create({ tenantId: "acme", subject: "" }),
    );
    await Promise.allSettled(visits);

    const page = await new Visitor([application]).send("/");
    const user = new Visitor([application]);
    await user.send("/login?username=7&password=right");

    expect([page.status, [...causes]]).toEqual([200, [cause]]);
    expect((await user.open("/")).user).toEqual({ id: 7 });
  },
);

it.each(["changesPerTenantMax", "changesPerCallerMax"])(
  "updates that reach %s stop neither a second factor nor a demotion",
  async (limit) => {
    const authority = await deployment.startAuthority({ limits: { ...WINDOW, [limit]: 3 } });
    const sessions = deployment.sdk(authority);
    const { token, session: ada } = await sessions.create({ subject: "ada" });
    for (const cart of "abc") await sessions.update(ada.sessionId, { set: { cart } });
    await expect(sessions.update(ada.sessionId, { set: { cart: "d" } })).rejects.toMatchObject({
      reason: "rate-limited",
    });

    expect((await sessions.rotate(token, { trigger: "reauthentication", aal: 2 })).kind).toBe(
      "rotated",
    );
    expect(await sessions.updateSubject("ada", { remove: ["cart"] })).toMatchObject({
      updatedCount: 1,
    });
  },
);

it.each([
  ["changesPerTenantMax", "", "ada"],
  ["changesPerCallerMax", "", "ada"],
  ["changesPerTenantMax", "ada", ""],
])("changes that reach %s for the subject %j stop none of %j", async (limit, ...subjects) => {
  const authority = await deployment.startAuthority({ limits: { ...WINDOW, [limit]: 1 } });
  const sessions = deployment.sdk(authority);
  const limited = { reason: "rate-limited" };
  for (const subject of subjects) {
    const options = subject === "" ? {} : { subject };
    const [first, second] = [await sessions.create(options), await sessions.create(options)];
    const [change, rotation] = [{ set: { cart: "a" } }, { trigger: "periodic" } as const];

    await sessions.update(first.session.sessionId, change);
    await sessions.rotate(first.token, rotation);

    await expect(sessions.update(second.session.sessionId, change)).rejects.toMatchObject(limited);
    await expect(sessions.rotate(second.token, rotation)).rejects.toMatchObject(limited);
  }
});

it("an instance under load sheds anonymous creations and updates before logins", async () => {
  const authority = await deployment.startAuthority({
    limits: { storeWaitMaxMs: 100 },
    createStore: (options) => ({ ...wrappedStore({})(options), takeMinLatencyMs: () => 55 }),
  });
  function create(subject: string) {
    return authority.api.create({ tenantId: "acme", subject });
  }

  await eventually(async () => (await create("").then(() => "", String)).includes("overloaded"));

  const { sessionId = "" } = (await create("ada")).session ?? {};
  await expect(authority.api.update({ sessionId, set: new Map([["a", "b"]]) })).rejects.toThrow(
    "overloaded",
  );
});
