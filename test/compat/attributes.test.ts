// What an instance of ae8e04c9 does with the sessions that newer attribute features create.
// docs/operations/upgrading.md states these results.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";

import { type CreateSessionRequest, RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { beforeAll, describe, expect, it } from "vitest";

import { type SessionApi, failure } from "../kit/clients/session-api.js";
import { suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";

const privateAttributes = new Map([["refresh_token", "canary"]]);
const set = new Map([["cart", "7"]]);

describe.each(["plaintext", "encrypted"])("release ae8e04c9 with %s attributes", (storage) => {
  const suite = suiteDeployment();
  let older: SessionApi;
  let current: SessionApi;

  beforeAll(async () => {
    const { url } = await suite.startRedis({ config: { appendonly: "yes" } });
    const file = join(suite.folder(), "key");
    const keys = [{ id: "a", file }];
    writeFileSync(file, randomBytes(32).toString("base64"));
    const encryption = { keys, write_key: storage === "encrypted" ? "a" : undefined };
    const limits = { store_wait_max: "10s", event_loop_delay_max: "0s" };
    const env = { COATCHECK_CONFIG: suite.configurationFile({ encryption, limits }).path };
    const policy = {
      max_private_attribute_bytes: 100,
      max_attribute_bytes: 24_576,
      max_sessions_per_subject: 0,
    };
    const configuration = { encryption, policies: { default: policy } };
    older = (await new Build("ae8e04c9").serveRedis(suite, url, env)).api;
    current = (await suite.startAuthority({ configuration, redis: { url } })).api;
    await eventually(() => older.list());
  });

  async function create(request: Partial<CreateSessionRequest>) {
    const { token, session } = await current.create(request);
    return { token, sessionId: session?.sessionId ?? "" };
  }

  async function readPrivate(sessionId = "") {
    return (await current.get(sessionId, { includePrivate: true })).privateAttributes?.entries;
  }

  it("never returns private attributes, and preserves them in updates and rotations", async () => {
    const { token, sessionId } = await create({ privateAttributes });

    const responses = [
      await older.validate(token),
      await older.update({ sessionId, set }),
      await older.get(sessionId, { includePrivate: true, includeHistory: true }),
      await older.list(),
      await older.find(),
      await older.rotate({ token, trigger: RotationTrigger.REAUTHENTICATION, aal: 2 }),
    ];

    expect(inspect(responses, { depth: null })).not.toContain("canary");
    expect(await readPrivate(sessionId)).toEqual(privateAttributes);
  });

  it("ignores private attributes in a request, and does not pass them on at login", async () => {
    const { token } = await create({ subject: "", privateAttributes });

    const bound = await older.rotate({
      token,
      trigger: RotationTrigger.LOGIN,
      bindSubject: "ada",
      privateAttributes,
    });

    expect(bound.privateApplied).not.toBe(true);
    expect(await readPrivate(bound.session?.sessionId)).toEqual(new Map());
  });

  it("drops a session's provider when it updates the session", async () => {
    const provider = {
      issuer: "i",
      clientId: "c",
      subject: "s",
      sessionId: "",
      issuedAt: { seconds: 1n, nanos: 0 },
    };
    const { token, sessionId } = await create({ provider });
    expect((await older.validate(token)).session?.provider).toEqual(provider);

    await older.update({ sessionId, set });

    expect((await current.get(sessionId)).session?.provider).toBeUndefined();
  });

  it("serves sessions of a policy that it does not know, but creates none", async () => {
    const policy = "express-session";
    const { token, sessionId } = await create({ policy, subject: "" });
    const before = (await current.get(sessionId)).session?.absoluteExpiresAt;

    await older.update({ sessionId, set });
    const rotated = await older.rotate({ token, trigger: RotationTrigger.PERIODIC });
    const login = { token: rotated.token, trigger: RotationTrigger.LOGIN, bindSubject: "ada" };

    expect((await older.validate(rotated.token)).session).toMatchObject({
      policy,
      attributes: set,
      absoluteExpiresAt: before,
    });
    expect((await failure(older.rotate(login))).reason).toBe("UNKNOWN_POLICY");
    expect((await failure(older.create({ policy }))).reason).toBe("UNKNOWN_POLICY");
    expect((await older.revoke({ target: { $case: "sessionId", value: sessionId } })).found).toBe(
      true,
    );
  });

  it("cannot update a large session, nor decrypt one above 16 KiB, but can revoke it", async () => {
    const attributes = new Map([["cart", "7".repeat(20_000)]]);
    const { token, sessionId } = await create({ attributes });

    const validated = await older.validate(token).then(
      ({ session }) => session?.attributes,
      () => "failed",
    );
    const refused = await failure(older.update({ sessionId, set: new Map([["a", "1"]]) }));
    await older.revoke({ target: { $case: "sessionId", value: sessionId } });

    expect([validated, refused.reason]).toEqual(
      storage === "encrypted" ? ["failed", "KEY_UNAVAILABLE"] : [attributes, "INVALID_FIELD"],
    );
    expect((await current.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
  });
});
