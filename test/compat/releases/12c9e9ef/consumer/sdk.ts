import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";

import {
  createSessionClient,
  SessionAuthorityError,
  sessionIdOf,
  systemClock,
  Token,
  tokenDigest,
  type CreateOptions,
  type RevocationEvent,
  type RevokeSubjectOptions,
  type SessionClient,
  type SessionClientOptions,
  type UpdateOptions,
} from "@coatcheck/client";
import { metrics } from "@opentelemetry/api";

/** An options type that a program extends, which only works while it is an interface. */
interface LoginOptions extends CreateOptions {
  readonly subject: string;
}

const DEVICE = { id: "phone", name: "Phone", ipAddress: "203.0.113.7", userAgent: "Firefox" };

export async function useSdk(target: string): Promise<void> {
  const options: SessionClientOptions = {
    target,
    watchTarget: target,
    credentials: "plaintext",
    tenantId: randomUUID(),
    clientName: "shop",
    instanceId: "shop-1",
    maxStalenessMs: 10_000,
    cacheEntriesMax: 1_000,
    deadlineMs: 60_000,
    touchFlushMs: 1_000,
    inFlightMax: 100,
    logger: { info: () => undefined, warn: () => undefined },
    meterProvider: metrics.getMeterProvider(),
    clock: systemClock,
    randomness: { fraction: Math.random, requestId: randomUUID, secret: () => randomBytes(32) },
  };
  assert.throws(() => createSessionClient({ ...options, deadlineMs: 1 }), RangeError);
  assert.throws(() => createSessionClient({ ...options, clientName: "" }), TypeError);

  await using client = createSessionClient(options);
  await client.ready({ signal: AbortSignal.timeout(60_000) });
  await logInAndOut(client);
  await bindVisitor(client);
  await revokeByResult(client);
  await passEmptyOptions(client);
  assert.equal(client.status().partitions.length, 16);
}

async function logInAndOut(client: SessionClient): Promise<void> {
  const login: LoginOptions = {
    subject: "ada",
    policy: "default",
    clientId: "web",
    device: DEVICE,
    origin: "password",
    attributes: { theme: "light", has_password: "yes", mustChangePassword: "no" },
    actor: "support",
    aal: 2,
    amr: ["pwd", "otp"],
    authenticatedAtMs: Date.now() - 1_000,
    requestId: randomUUID(),
    deadlineMs: 60_000,
    signal: AbortSignal.timeout(60_000),
  };
  const { session, token } = await client.create(login);
  const { sessionId } = session;
  assert.equal(sessionIdOf(token.reveal()), sessionId);
  assert.match(tokenDigest(token.reveal()), /^[0-9a-f]{64}$/);

  const validation = await client.validate(new Token(token.reveal()), {
    audienceClientIds: ["web"],
    binding: { ipAddress: DEVICE.ipAddress, userAgent: DEVICE.userAgent, deviceId: DEVICE.id },
    requirements: { minAal: 2, maxAuthAgeMs: 600_000, requiredAmr: ["otp"] },
    touch: true,
    maxStaleOnErrorMs: 1_000,
  });
  assert.ok(validation.kind === "valid");
  assert.deepEqual(validation.session.device, DEVICE);
  assert.equal(validation.session.attributes.get("has_password"), "yes");
  assert.deepEqual(client.peek(undefined), { kind: "invalid", outcome: "no-token" });

  const change = { set: { theme: "dark" }, remove: ["has_password"], invalidateCaches: true };
  await client.update(sessionId, { ...change, expectedVersion: 1 });
  await assert.rejects(
    client.update(sessionId, { ...change, expectedVersion: 1 }),
    (error) => error instanceof SessionAuthorityError && error.reason === "version-conflict",
  );
  assert.equal((await client.get(sessionId)).attributes.get("theme"), "dark");
  const page = await client.list("ada", { pageSize: 10 });
  assert.deepEqual([page.sessions.length, page.nextPageToken], [1, undefined]);

  const rotation = await client.rotate(token, { trigger: "periodic" });
  assert.ok(rotation.kind === "rotated");
  const ended = once(client.follow(rotation.token).signal, "abort");
  const announced = new Promise<RevocationEvent>((resolve) => client.onRevoked(resolve));
  const revocation = await client.revoke(
    { token: rotation.token },
    {
      reason: "user-logout",
      initiatingEntity: "user",
      reasonAdmin: "Asked for it",
      reasonUser: "Goodbye",
      propagation: "committed",
    },
  );
  assert.deepEqual([revocation.found, revocation.alreadyRevoked], [true, false]);
  await ended;
  assert.deepEqual((await announced).target, { kind: "session", sessionId });
  assert.equal(await outcomeOf(client, rotation.token), "revoked");
}

async function bindVisitor(client: SessionClient): Promise<void> {
  const visitor = await client.create();
  assert.equal(visitor.session.subject, "");
  assert.equal((await client.create({ attributes: { cart: "7" } })).session.subject, "");

  const login = await client.rotate(visitor.token, {
    trigger: "login",
    bindSubject: "bob",
    aal: 1,
  });
  assert.ok(login.kind === "rotated");
  assert.equal(login.session.subject, "bob");

  const phone = await client.create({ subject: "bob", device: { id: "phone" } });
  await client.revokeSubject("bob", { deviceId: "phone" });
  assert.equal(await outcomeOf(client, phone.token), "revoked");
  const other = await client.create({ subject: "bob" });
  await client.revokeSubject("bob", { exceptSessionId: login.session.sessionId });
  assert.equal(await outcomeOf(client, other.token), "revoked");
  assert.equal(await outcomeOf(client, login.token), "valid");
}

async function revokeByResult(client: SessionClient): Promise<void> {
  const first = await client.create({ subject: "carol" });
  const second = await client.create({ subject: "carol" });
  await client.revoke(first.session);
  await client.revoke(second);
  assert.equal(await outcomeOf(client, first.token), "revoked");
  assert.equal(await outcomeOf(client, second.token), "revoked");
}

async function passEmptyOptions(client: SessionClient): Promise<void> {
  const { session, token } = await client.create({ subject: "dave", requestId: "" });

  // JavaScript, and TypeScript without exactOptionalPropertyTypes, may pass undefined.
  const anyVersion: object = { expectedVersion: undefined };
  const update: UpdateOptions = { set: { theme: "dark" }, ...anyVersion };
  assert.equal((await client.update(session.sessionId, update)).session.version, 2);

  const noException: object = { exceptSessionId: undefined };
  const revocation: RevokeSubjectOptions = { reason: "admin", ...noException };
  await client.revokeSubject("dave", revocation);
  assert.equal(await outcomeOf(client, token), "revoked");
}

async function outcomeOf(client: SessionClient, token: Token): Promise<string> {
  const validation = await client.validate(token);
  return validation.kind === "invalid" ? validation.outcome : validation.kind;
}
