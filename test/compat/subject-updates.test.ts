// Base versions and predecessors in a mixed fleet (P-140 to P-143). Each test sends one step to the
// release.

import { randomUUID } from "node:crypto";

import type { SessionAuthorityError, SessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/fetch";
import { tokenRefresher } from "@coatcheck/client/oidc";
import { beforeAll, describe, expect, it } from "vitest";

import { warmCache } from "../kit/clients/sdk.ts";
import type { Deployment } from "../kit/deployment/deployment.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { backUp } from "../kit/redis/snapshots.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const [ADMIN, GUEST] = [{ role: "admin" }, { role: "guest" }];
const [SPENT, RENEWED] = [{ refresh_token: "spent" }, { refresh_token: "renewed" }];
const REPLACED = { reason: "replaced", initiatingEntity: "user" } as const;

/** Starts an instance of the release and a current one, and returns a client of each. */
async function startBoth(
  owner: Deployment,
  release: string,
  { url, policy }: { url: string; policy?: object },
) {
  const { path } = owner.configurationFile({
    policies: { default: { max_private_attribute_bytes: 1_000, ...policy } },
    limits: { store_wait_max: "10s", event_loop_delay_max: "0s" },
  });
  async function start(build: Build): Promise<SessionClient> {
    const env = {
      COATCHECK_CONFIG: path,
      COATCHECK_NAMESPACE: "cc:",
      COATCHECK_DANGEROUS_REDIS: "1",
    };
    const client = owner.sdk(await build.serveRedis(owner, url, env));
    await client.ready();
    return client;
  }
  return await Promise.all([start(new Build(release)), start(CURRENT)]);
}

async function logIn(client: SessionClient, subject: string = randomUUID()) {
  const { token, session } = await client.create({
    subject,
    attributes: ADMIN,
    privateAttributes: SPENT,
  });
  return { subject, token, sessionId: session.sessionId, baseVersion: session.version };
}

async function resultOf(call: Promise<unknown>): Promise<string> {
  return await call.then(
    () => "applied",
    (error: unknown) => (error as SessionAuthorityError).reason,
  );
}

describe.each(SUPPORTED)("release $name beside the current build", ({ name }) => {
  const suite = suiteDeployment();
  let url: string;
  let older: SessionClient;
  let current: SessionClient;

  beforeAll(async () => {
    ({ url } = await suite.startRedis());
    [older, current] = await startBoth(suite, name, { url });
  });

  /** Returns a function that gives the release for this step, and the current build for others. */
  function routing(step: string) {
    return (each: string) => (each === step ? older : current);
  }

  it("announces an update without options, if it handles the call (P-168)", async () => {
    const { token, sessionId } = await logIn(current);
    await warmCache(current, token.reveal());

    await older.update(sessionId, { set: GUEST });

    await eventually(() => current.peek(token) === undefined);
    expect(await current.validate(token)).toMatchObject({ session: { version: 2 } });
  });

  it.each([{}, { invalidateCaches: true }, { invalidateCaches: false }])(
    "shares the retries of an update with %j",
    async (options) => {
      const { sessionId } = await logIn(current);
      const change = { set: GUEST, expectedVersion: 1, ...options };
      await current.update(sessionId, { ...change, requestId: "a" });
      await older.update(sessionId, { ...change, set: ADMIN, expectedVersion: 2, requestId: "b" });

      await older.update(sessionId, { ...change, requestId: "a" });
      const retry = { ...change, set: ADMIN, expectedVersion: 2, requestId: "b" };

      expect((await current.update(sessionId, retry)).session.version).toBe(3);
    },
  );

  it.each(["demotion", "unrelated update", "write-back"])(
    "rejects an outdated update, if it handles the %s",
    async (step) => {
      const at = routing(step);
      const { subject, sessionId, baseVersion } = await logIn(current);
      await at("demotion").updateSubject(subject, { set: GUEST });
      await at("unrelated update").update(sessionId, { set: { cart: "7" } });

      const writeBack = at("write-back").update(sessionId, { set: ADMIN, baseVersion });

      expect(await resultOf(writeBack)).toBe("version-conflict");
    },
  );

  it("keeps a demotion against an adapter's update, if it serves the adapter", async () => {
    const { subject, token, sessionId } = await logIn(current);
    const handler = coatcheck(older).wrap(async (_request, caller) => {
      await current.updateSubject(subject, { set: GUEST });
      await caller.update({ set: { ...ADMIN, cart: "7" } });
      return new Response();
    });

    const headers = { authorization: `Bearer ${token.reveal()}` };
    const { status } = await handler(new Request("https://shop.example", { headers }));

    expect(status).toBe(409);
    const { attributes } = await current.get(sessionId);
    expect(Object.fromEntries(attributes)).toEqual({ ...GUEST, cart: "7" });
  });

  it.each(["revocation", "demotion", "creation"])(
    "rejects an outdated successor, if it handles the %s",
    async (step) => {
      const at = routing(step);
      const { subject, token, baseVersion } = await logIn(current);
      await at("revocation").revoke({ token }, REPLACED);
      await at("demotion").updateSubject(subject, { set: GUEST });

      const creation = at("creation").create({
        subject,
        attributes: ADMIN,
        predecessor: { token, baseVersion },
      });

      expect(await resultOf(creation)).toBe("version-conflict");
    },
  );

  it.each(["first attempt", "retry"])(
    "orders updateSubject calls, if it handles the %s",
    async (step) => {
      const at = routing(step);
      const { subject } = await logIn(current);
      const promotion = { set: ADMIN, requestId: randomUUID() };
      await at("first attempt").updateSubject(subject, promotion);
      await current.updateSubject(subject, { set: GUEST });
      const { sessionId } = (await current.create({ subject, attributes: GUEST })).session;

      await at("retry").updateSubject(subject, promotion);

      expect(Object.fromEntries((await current.get(sessionId)).attributes)).toEqual(GUEST);
    },
  );

  it.each([
    { step: "renewal", given: SPENT },
    { step: "revocation", given: SPENT },
    { step: "creation", given: SPENT },
    { step: "creation", given: {} },
  ])(
    "stores the renewed secret at a repeated login with $given, if it handles the $step",
    async ({ step, given }) => {
      const at = routing(step);
      const { subject, token, sessionId } = await logIn(current);
      await at("renewal").update(sessionId, { setPrivate: RENEWED });
      await at("revocation").revoke({ token }, REPLACED);

      const { session } = await at("creation").create({
        subject,
        privateAttributes: given,
        predecessor: { token },
      });

      expect(Object.fromEntries(await current.getPrivate(session.sessionId))).toEqual(RENEWED);
    },
  );

  it("does not show the internal private attribute through the SDK", async () => {
    const { sessionId } = await logIn(current);

    await current.update(sessionId, { setPrivate: RENEWED });

    const keys = [...(await older.getPrivate(sessionId)).keys()].sort();
    expect(keys).toEqual(["refresh_token"]);
  });

  it("stores the next refresh, whose callback returns all of its secrets", async () => {
    const { sessionId } = await logIn(current);

    for (const client of [current, older]) {
      await tokenRefresher(client, {
        isDue: () => true,
        refresh: (secrets) =>
          Promise.resolve({
            ...Object.fromEntries(secrets),
            refresh_token: `${secrets.get("refresh_token") ?? ""}+`,
          }),
      })(sessionId);
    }

    expect((await current.getPrivate(sessionId)).get("refresh_token")).toBe("spent++");
  });

  it("skips max_auth_age for a predecessor's authentication", async () => {
    const login = { subject: "ada", authenticatedAtMs: Date.now() - 3_600_000 };
    const results = [];
    // Instances with a stricter policy stand in for the passing of time.
    for (const strict of await startBoth(deployment, name, {
      url,
      policy: { max_auth_age: "1m" },
    })) {
      const { token } = await current.create(login);
      await current.revoke({ token }, REPLACED);
      results.push(await resultOf(strict.create({ ...login, predecessor: { token } })));
    }

    expect(results).toEqual(["applied", "applied"]);
  });

  it("has its lost updateSubject replayed, like a current one", async () => {
    const server = await deployment.startRedis();
    const clients = await startBoth(deployment, name, server);
    const logins = [];
    for (const client of clients) logins.push({ client, ...(await logIn(client)) });
    const restore = await backUp(server);
    for (const { client, subject } of logins) await client.updateSubject(subject, { set: GUEST });

    await restore();

    const states = [];
    for (const { client, sessionId } of logins) {
      states.push((await eventually(() => client.get(sessionId))).state);
    }
    expect(states).toEqual(["revoked", "revoked"]);
  });
});
