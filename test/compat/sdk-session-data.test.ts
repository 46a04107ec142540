// Release ae8e04c9 ignores the request fields for newer session data. The SDK must notice that.

import { expect, it } from "vitest";

import { suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";

const NOT_IMPLEMENTED = { name: "SessionAuthorityError", reason: "not-implemented" };
const privateAttributes = { refresh_token: "canary" };
const provider = { issuer: "i", clientId: "c", subject: "s", issuedAtMs: Date.now() };

const suite = suiteDeployment();
const { url } = await suite.startRedis({ config: { appendonly: "yes" } });
const sessions = suite.sdk(await new Build("ae8e04c9").serveRedis(suite, url));
await eventually(() => sessions.list("nobody"));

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
