// Tests `watch({ expiries: true })` against a real authority.

import { systemClock } from "#server/base/clock.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import {
  effectOnSession,
  type ExpiredEvent,
  type Session,
  type SessionClient,
  type WatchEvent,
} from "@coatcheck/client";
import type { ListExpiriesRequest } from "@coatcheck/proto";
import { expect, expectTypeOf, it } from "vitest";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import type { Instance, InstanceOptions } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { boundStore, storeUnderTest } from "../../kit/store/wrapped-store.ts";

type Event = WatchEvent | ExpiredEvent;

const BRIEF = { idleTimeoutMs: 1_000 };

/** Starts an authority whose clock `timeOut` moves past the deadline of a brief session. */
async function start(options: InstanceOptions = {}): Promise<Instance & { timeOut(): void }> {
  let aheadMs = 0;
  const clock = { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs };
  const instance = await deployment.startAuthority({ clock, ...options });
  return Object.assign(instance, { timeOut: () => (aheadMs += 2_000) });
}

/** Returns the next event that is not `progress`. */
async function next(watch: AsyncIterableIterator<Event>): Promise<Event> {
  for (;;) {
    const step = await watch.next();
    if (step.done === true) throw new Error("The watch has ended");
    if (step.value.kind !== "progress") return step.value;
  }
}

function expiryOf({ sessionId }: Session, reason = "expired-idle"): object {
  return { kind: "expired", target: { kind: "session", sessionId }, tenantId: "acme", reason };
}

it("delivers expiries beside revocations, and only to a watch that asks for them", async () => {
  const authority = await start();
  const client = deployment.sdk(authority);
  const [both, plain] = [client.watch({ expiries: true }), client.watch()];
  expect([(await next(both)).kind, (await next(plain)).kind]).toEqual(["connected", "connected"]);
  const { session: idle } = await client.create({ subject: "ada", ...BRIEF });
  const { session: live } = await client.create({ subject: "ada" });

  authority.timeOut();

  const event = await next(both);
  expect(event).toMatchObject(expiryOf(idle));
  expect(JSON.stringify(event)).not.toContain('"ada"');
  expect([idle, live].map((session) => effectOnSession(event, session).kind)).toEqual([
    "ended",
    "unaffected",
  ]);
  await client.revoke({ sessionId: live.sessionId });
  expect([(await next(both)).kind, (await next(plain)).kind]).toEqual(["revoked", "revoked"]);
  expectTypeOf(plain).toEqualTypeOf<AsyncIterableIterator<WatchEvent>>();
  expectTypeOf<ReturnType<SessionClient["watch"]>>().toEqualTypeOf<typeof plain>();
  const wrapper: Pick<SessionClient, "watch"> = { watch: (options) => client.watch(options) };
  await wrapper.watch().return?.();
});

it("resumes from its first checkpoint, and from each expiry of a page", async () => {
  const authority = await start();
  const client = deployment.sdk(authority);
  let { checkpoint } = await next(client.watch({ expiries: true }));
  const created = [];
  for (let count = 0; count < 3; count += 1) {
    created.push(await client.create({ subject: "ada", absoluteTimeoutMs: 1_000 + 300 * count }));
  }
  authority.timeOut();

  for (const { session } of created) {
    const watch = client.watch({ expiries: true, checkpoint });
    expect((await next(watch)).kind).toBe("connected");
    const event = await next(watch);
    expect(event).toMatchObject(expiryOf(session, "expired-absolute"));
    ({ checkpoint } = event);
    await watch.return?.();
  }
});

it("reports a gap if the checkpoint comes from a watch without expiries", async () => {
  const client = deployment.sdk(await start());
  const { session } = await client.create();
  const first = await next(client.watch({ expiries: true }));
  const { checkpoint } = await next(client.watch({ checkpoint: first.checkpoint }));

  const watch = client.watch({ expiries: true, checkpoint });

  expect((await next(watch)).kind).toBe("connected");
  const gap = await next(watch);
  expect(gap).toMatchObject({ kind: "gap", feed: "expiries", reason: "late-start" });
  expect(effectOnSession(gap, session).kind).toBe("unknown");
});

it("reports a gap for the checkpoint of another authority, and then delivers expiries", async () => {
  const { checkpoint } = await next(deployment.sdk(await start()).watch({ expiries: true }));
  const restarted = await start();
  const client = deployment.sdk(restarted);

  const watch = client.watch({ expiries: true, checkpoint });

  expect([await next(watch), await next(watch), await next(watch)]).toMatchObject([
    { kind: "gap", reason: "other-deployment" },
    { kind: "connected" },
    { kind: "gap", reason: "new-generation", feed: "expiries" },
  ]);
  const { session } = await client.create(BRIEF);
  restarted.timeOut();
  expect(await next(watch)).toMatchObject(expiryOf(session));
});

it("delivers only the caller's tenants to a watch of all tenants", async () => {
  const [own, root] = [newServiceKey(), newServiceKey()];
  const authority = await start({
    configuration: callersSection([
      { name: "own", roles: ["validator"], tenants: ["acme"], key: own },
      { name: "root", roles: ["issuer", "admin"], tenants: "*", key: root },
    ]),
  });
  const admin = deployment.sdk(authority, { tenantIds: "*", serviceKey: root });
  const all = admin.watch({ expiries: true });
  const watch = deployment
    .sdk(authority, { tenantIds: "*", serviceKey: own })
    .watch({ expiries: true });
  await Promise.all([next(all), next(watch)]);
  await admin.tenant("globex").create(BRIEF);
  authority.timeOut();
  expect(await next(all)).toMatchObject({ kind: "expired", tenantId: "globex" });
  // The checkpoint moves past the foreign expiry, without an event.
  expect((await watch.next()).value).toMatchObject({ kind: "progress" });

  const { session } = await admin.tenant("acme").create(BRIEF);
  authority.timeOut();

  expect(await next(watch)).toMatchObject(expiryOf(session));
});

it("goes on in the other partitions while one is unreachable, and starts that one with a gap", async () => {
  let unreachable = 3;
  const authority = await start({
    createStore: (options) => {
      const store = boundStore(storeUnderTest.create(options));
      const readExpiries: typeof store.audit.readExpiries = (query) =>
        query.partition === unreachable
          ? Promise.reject(new StoreUnavailableError("Cannot read", "no"))
          : store.audit.readExpiries(query);
      return { ...store, audit: { ...store.audit, readExpiries } };
    },
  });
  const watch = deployment.sdk(authority).watch({ expiries: true });
  expect((await next(watch)).kind).toBe("connected");

  unreachable = -1;

  expect(await next(watch)).toMatchObject({ reason: "late-start", revisions: [{ partition: 3 }] });
});

it("throws if the audit trail is switched off", async () => {
  const watch = deployment.sdk(await start({ noAudit: true })).watch({ expiries: true });

  await expect(async () => {
    for await (const { kind } of watch) expect(kind).not.toBe("connected");
  }).rejects.toMatchObject({
    reason: "not-implemented",
    message: expect.stringContaining("COATCHECK_NO_AUDIT") as string,
  });
});

it.each<Partial<ListExpiriesRequest>>([
  { cursors: ["nonsense"] },
  { cursors: [`00000000-00000000-${"z".repeat(500)}-0-0`] },
  { cursors: Array<string>(17).fill("") },
  { tenantIds: [""] },
])("ListExpiries refuses the invalid request %#", async (request) => {
  const { revocations } = (await start()).api;

  const error = await new Promise((resolve) => {
    revocations.listExpiries({ cursors: [], tenantIds: [], ...request }, resolve);
  });

  expect(error).toMatchObject({ code: 3 });
});
