// P-147, P-148 and P-154, on Redis.

import { systemClock } from "#server/base/clock.ts";
import { redact } from "#server/base/sanitize.ts";
import { checksum } from "#server/session/token.ts";
import { RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { expect, it } from "vitest";

import { failure, invoke } from "../../kit/clients/session-api.ts";
import {
  ADA,
  CALLERS,
  delegated,
  delegatingConfiguration,
  rotated,
} from "../../kit/deployment/delegation.ts";
import { keysSection } from "../../kit/deployment/encryption-keys.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { metricValue, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";

const { VALID, NOT_FOUND, MALFORMED, ROTATED } = ValidationOutcome;
const { url } = await suiteDeployment().startRedis();

async function startInstance(configuration: object = delegatingConfiguration(), options = {}) {
  const log = new CollectedLog();
  const authority = await deployment.startAuthority({
    configuration,
    redis: { url },
    log,
    metricsListen: { host: "127.0.0.1", port: 0 },
    ...options,
  });
  await eventually(() => authority.isReady);
  const asOrders = deployment.api(authority, { serviceKey: CALLERS.orders.key });
  return {
    authority,
    asOrders,
    asGateway: deployment.api(authority, { serviceKey: CALLERS.gateway.key }),
    gateway: deployment.sdk(authority, { serviceKey: CALLERS.gateway.key }),
    check: (delegationToken: string, more = {}) =>
      asOrders.validate("", { delegationToken, ...more }),
    warnings: () => log.entries.filter(({ message }) => message.includes("delegation token")),
  };
}

async function start(configuration?: object) {
  const instance = await startInstance(configuration);
  await instance.gateway.ready();
  const { token, session } = await instance.gateway.create(ADA);
  return { ...instance, token, session, job: await delegated(instance.gateway, token) };
}

it("returns the decrypted session to a named caller of its tenant, and to no other", async () => {
  const encryption = keysSection(deployment, { ids: ["data"], write: "data" });
  const { asGateway, asOrders, check, job } = await start({
    ...delegatingConfiguration(),
    encryption,
  });

  expect((await check(job)).session.attributes.get("role")).toBe("admin");
  const { items } = await asOrders.batch(
    [job, "ccd1_"].map((delegationToken) => ({ delegationToken })),
  );
  expect(items).toMatchObject(
    [VALID, NOT_FOUND].map((outcome) => ({ result: { value: { outcome } } })),
  );
  expect((await asGateway.validate("", { delegationToken: job })).outcome).toBe(NOT_FOUND);
  // The response has no revision, because the MAC has failed before the store was read.
  expect(await check(job, { tenantId: "other" })).toMatchObject({
    outcome: NOT_FOUND,
    asOf: undefined,
  });
  expect((await check(job, { tenantId: "", anyTenant: { tenantIds: ["other"] } })).outcome).toBe(
    NOT_FOUND,
  );
});

it("accepts no token with a changed character, even if its checksum is right", async () => {
  const { check, job } = await start();
  const results = new Set();

  for (let index = 0; index < job.length - 6; index += 1) {
    const body = job.slice(0, index) + (job[index] === "1" ? "2" : "1") + job.slice(index + 1, -6);
    results.add(await check(body + checksum(body)).then(({ outcome }) => outcome, String));
  }

  results.delete(ValidationOutcome.EXPIRED_ABSOLUTE);
  expect([...results]).toEqual([NOT_FOUND, expect.stringContaining("lacks the key")]);
});

it("ignores the binding, and applies requirements", async () => {
  const { check, job } = await start();
  const binding = { ipAddress: "", userAgent: "curl", deviceId: "" };
  const requirements = { minAal: 2, requiredAmr: [] };

  expect((await check(job, { binding })).outcome).toBe(VALID);
  expect((await check(job, { requirements })).outcome).toBe(ValidationOutcome.INSUFFICIENT_AAL);
});

it("takes it for a session token in no method", async () => {
  const { asGateway, asOrders, gateway, check, job } = await start();
  const { client } = asGateway;
  const again = { tenantId: "acme", token: job, audience: ["billing"] };

  expect((await asOrders.validate(job)).outcome).toBe(MALFORMED);
  expect((await invoke(client.delegateSession.bind(client), again)).outcome).toBe(MALFORMED);
  expect(
    (await asGateway.rotate({ token: job, trigger: RotationTrigger.PRIVILEGE_CHANGE })).outcome,
  ).toBe(MALFORMED);
  await Promise.allSettled([gateway.revoke({ token: job })]);

  expect((await check(job)).outcome).toBe(VALID);
  expect(redact(`a ${job} b`)).toBe("a [redacted] b");
});

it("issues no token for a session that has ended", async () => {
  const {
    asGateway: { client },
    gateway,
    token,
  } = await start();
  await gateway.revoke({ token });

  const request = { tenantId: "acme", token: token.reveal(), audience: ["orders"] };

  expect(await invoke(client.delegateSession.bind(client), request)).toMatchObject({
    outcome: ValidationOutcome.REVOKED,
    delegationToken: "",
  });
});

it("verifies with every listed key, and by the store's clock", async () => {
  const { check, token, job } = await start();
  const ahead = { ...systemClock, wallMs: () => Date.now() + 3_600_000 };
  const next = await startInstance(delegatingConfiguration({ ids: ["one", "two"], write: "two" }), {
    clock: ahead,
  });

  const newer = await delegated(next.gateway, token);

  for (const each of [job, newer]) expect((await next.check(each)).outcome).toBe(VALID);
  expect(await failure(check(newer))).toMatchObject({
    code: "UNAVAILABLE",
    reason: "KEY_UNAVAILABLE",
  });
});

it("says that the feature is off without a key", async () => {
  const { gateway } = await startInstance({});
  const { token } = await gateway.create(ADA);

  await expect(delegated(gateway, token)).rejects.toThrow(/turned off.*delegation\.keys/);
});

it("bounds the lifetime and the audience, and warns once of an unknown caller", async () => {
  const {
    asGateway: { client },
    gateway,
    authority,
    warnings,
    token,
  } = await start();
  const orders = deployment.sdk(authority, { serviceKey: CALLERS.orders.key });

  await expect(delegated(gateway, token, { lifetimeMs: 3_600_001 })).rejects.toThrow(
    "delegation.max_lifetime",
  );
  await expect(delegated(gateway, token, { audience: ["odrers"] })).rejects.toThrow(
    "configured caller",
  );
  await expect(delegated(gateway, token, { audience: ["orders", "a,billing"] })).rejects.toThrow(
    "caller names",
  );
  const audience = ["orders", ...Array.from({ length: 15 }, () => "x".repeat(64))];
  for (const wrong of [[], [...audience, "orders"]]) {
    const request = { tenantId: "acme", token: token.reveal(), audience: wrong };
    await expect(invoke(client.delegateSession.bind(client), request)).rejects.toThrow("1 to 16");
  }
  const longest = await delegated(gateway, token, { audience });

  expect((await orders.validate(longest, { acceptDelegation: true })).kind).toBe("valid");
  expect(warnings().map(({ fields }) => fields)).toEqual([{ caller: audience[1] }]);
});

it("checks no audience without callers, and warns once", async () => {
  const { gateway, check, warnings, token } = await start({
    delegation: delegatingConfiguration().delegation,
  });

  expect((await check(await delegated(gateway, token, { audience: ["other"] }))).outcome).toBe(
    VALID,
  );
  expect(warnings()).toHaveLength(1);
});

it("logs a caller outside the audience once and counts it, but not a forged token", async () => {
  const { authority, asGateway, gateway, token, job, warnings } = await start();
  const other = await delegated(gateway, token, { audience: ["billing", "orders"] });

  for (const delegationToken of [job, job, other])
    expect((await asGateway.validate("", { delegationToken })).outcome).toBe(NOT_FOUND);
  await asGateway.validate("", { delegationToken: job, tenantId: "other" });

  expect(warnings().map(({ fields }) => fields)).toEqual([
    { caller: "gateway", audience: "orders" },
    { caller: "gateway", audience: "billing,orders" },
  ]);
  const { text } = await scrape(authority.metricsAddress);
  expect(metricValue(text, "coatcheck_delegation_audience_misses_total")).toBe(3);
});

it("takes a retired token only with its own proof, from the issuer that got that proof", async () => {
  const policies = { default: { rotation_grace: "0s" } };
  const { asGateway, asOrders, gateway, job, ...user } = await start({
    ...delegatingConfiguration(),
    policies,
  });
  const [token, wantsProof] = [user.token.reveal(), true];
  const { tokenProof } = await asGateway.validate(token, { wantsProof });
  const otherProof = await asGateway.validate((await gateway.create(ADA)).token.reveal(), {
    wantsProof,
  });
  const { client } = asGateway;
  const issuers = [CALLERS.gateway, { ...CALLERS.orders, roles: CALLERS.gateway.roles }];
  const next = await startInstance(delegatingConfiguration(undefined, issuers));
  async function exchange(more: object, api = client) {
    const request = { tenantId: "acme", token, audience: ["orders"], tokenProof, ...more };
    return (await invoke(api.delegateSession.bind(api), request)).outcome;
  }
  expect((await asGateway.validate(token)).tokenProof).toBeUndefined();
  expect((await asOrders.validate(token, { wantsProof })).tokenProof).toBeUndefined();
  const audience = { audience: ["gateway"] };
  const delegationToken = await delegated(gateway, token, audience);
  expect(
    (await asGateway.validate("", { delegationToken, wantsProof })).tokenProof,
  ).toBeUndefined();

  const second = await rotated(gateway, token, "periodic");
  const third = await rotated(gateway, second, "periodic");

  expect(await exchange({})).toBe(VALID);
  expect(await exchange({ token: second.reveal() })).toBe(ROTATED);
  expect(await exchange({}, next.asOrders.client)).toBe(ROTATED);
  const changed = tokenProof
    .split("")
    .map(
      (char, at) => tokenProof.slice(0, at) + (char === "1" ? "2" : "1") + tokenProof.slice(at + 1),
    );
  for (const wrong of [undefined, "", "é".repeat(40), job, otherProof.tokenProof, ...changed])
    expect(await exchange({ tokenProof: wrong })).toBe(ROTATED);
  const raised = await rotated(gateway, third, "reauthentication");
  const { generation, sequence } = (await asGateway.validate(raised.reveal())).tokenFamily;
  for (const each of [tokenProof, tokenProof.replace(/^\d+\.\d+/, `${generation}.${sequence}`)])
    expect(await exchange({ tokenProof: each })).toBe(ROTATED);
});
