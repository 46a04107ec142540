// Release ae8e04c9 ignores the request fields for newer session data. The SDK must notice that.

import type { SessionClient } from "@coatcheck/client";
import { afterAll, beforeAll, expect, it } from "vitest";

import { createTestClient } from "../kit/clients/sdk.js";
import { freshNamespace } from "../kit/deployment/authority-process.js";
import { ConfigurationOnDisk } from "../kit/deployment/callers.js";
import { startRedisServer } from "../kit/redis/start-redis.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";

const NOT_IMPLEMENTED = { name: "SessionAuthorityError", reason: "not-implemented" };
const privateAttributes = { refresh_token: "canary" };
const provider = { issuer: "i", clientId: "c", subject: "s", issuedAtMs: Date.now() };

const closers: (() => unknown)[] = [];
let sessions: SessionClient;

beforeAll(async () => {
  const redis = await startRedisServer({ config: { appendonly: "yes" } });
  const file = new ConfigurationOnDisk({
    limits: { store_wait_max: "10s", event_loop_delay_max: "0s" },
  });
  closers.push(() => redis.close(), file.remove.bind(file));
  const { child, address } = await new Build("ae8e04c9").serve({
    COATCHECK_REDIS_URL: redis.url,
    COATCHECK_NAMESPACE: freshNamespace(),
    COATCHECK_CONFIG: file.path,
  });
  sessions = createTestClient(address, { deadlineMs: 30_000 });
  closers.unshift(
    () => sessions.close(),
    () => child.kill(),
  );
  await eventually(() =>
    sessions.list("nobody").then(
      () => true,
      () => false,
    ),
  );
});

afterAll(async () => {
  for (const close of closers) await close();
});

it.for(Object.entries({ provider, privateAttributes }))(
  "discards a created session whose %s the release ignored",
  async ([option, value]) => {
    const subject = `create-${option}`;

    const created = sessions.create({ subject, [option]: value });

    await expect(created).rejects.toMatchObject(NOT_IMPLEMENTED);
    await expect(created).rejects.toThrow(`does not support ${option},`);
    expect((await sessions.list(subject)).sessions).toEqual([]);
  },
);

it.for(
  Object.entries({
    provider,
    privateAttributes,
    attributes: { cart: "8" },
    removeAttributes: ["cart"],
  }),
)("discards a login whose %s the release ignored", async ([option, value]) => {
  const bindSubject = `login-${option}`;
  const { token } = await sessions.create({ attributes: { cart: "7" } });

  const login = sessions.rotate(token, { trigger: "login", bindSubject, [option]: value });

  await expect(login).rejects.toMatchObject(NOT_IMPLEMENTED);
  await expect(login).rejects.toThrow(`does not support ${option},`);
  expect((await sessions.list(bindSubject)).sessions).toEqual([]);
  expect((await sessions.validate(token)).kind).toBe("invalid");
});

it("still creates a session with attributes, and logs it in without newer data", async () => {
  const { token } = await sessions.create({ attributes: new Map([["cart", "7"]]) });

  await sessions.rotate(token, { trigger: "login", bindSubject: "plain" });

  const [session] = (await sessions.list("plain")).sessions;
  expect(session?.attributes.get("cart")).toBe("7");
});

it("rejects getPrivate instead of returning an empty map", async () => {
  const { session } = await sessions.create();

  await expect(sessions.getPrivate(session.sessionId)).rejects.toMatchObject(NOT_IMPLEMENTED);
});

it.for([
  { setPrivate: privateAttributes },
  { removePrivate: ["refresh_token"] },
  { setPrivate: privateAttributes, set: { cart: "7" } },
])("rejects the update %j instead of reporting success", async (change) => {
  const { session } = await sessions.create();

  await expect(sessions.update(session.sessionId, change)).rejects.toMatchObject(NOT_IMPLEMENTED);
});
