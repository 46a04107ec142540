// The authority's side of signed sessions (P-160, P-161).

import { createPublicKey, createSecretKey, hash } from "node:crypto";

import {
  BatchValidateSessionsRequest,
  DelegateSessionRequest,
  type DelegateSessionResponse,
  SetIncidentModeRequest,
  SyncRevocationsRequest,
  ValidateSessionResponse,
} from "@coatcheck/proto";
import { openSignedSession, recipientOf } from "@coatcheck/proto/internal/signed-session";
import { ManualClock, startTestAuthority } from "@coatcheck/server/testing";
import { describe, expect, it } from "vitest";

import { invoke } from "../../kit/clients/session-api.ts";
import { keyedCaller } from "../../kit/deployment/callers.ts";
import { ADA, CALLERS, delegatingConfiguration, rotated } from "../../kit/deployment/delegation.ts";
import { keysSection } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { parseSeries, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";

const ALL = {
  ...CALLERS,
  auditor: keyedCaller("auditor", ["auditor"], "*"),
  foreign: keyedCaller("foreign", ["validator"], ["globex"]),
  admin: keyedCaller("admin", ["admin"], "*"),
};
type Name = keyof typeof ALL;

function configuration(more = {}, delegation: object = { signed_sessions: true }) {
  return { ...delegatingConfiguration(undefined, Object.values(ALL), delegation), ...more };
}

async function start(content: object = configuration()) {
  const clock = new ManualClock();
  const file = deployment.configurationFile(content);
  const authority = deployment.use(
    await startTestAuthority({
      clock,
      configurationPath: file.path,
      metricsListen: { host: "127.0.0.1", port: 0 },
    }),
  );
  const gateway = deployment.sdk(authority, { clock, serviceKey: ALL.gateway.key });
  const { token, session } = await gateway.create({ ...ADA, authenticatedAtMs: clock.wallMs() });
  const { tenantId } = session;
  function as(name: Name) {
    return deployment.api(authority, { serviceKey: ALL[name].key });
  }
  const { client } = as("gateway");
  function exchange(given: Partial<DelegateSessionRequest> = {}) {
    const terms = { audience: ["orders"], forHeader: true, wantsSignedSession: true, ...given };
    const request = DelegateSessionRequest.create({ tenantId, token: token.reveal(), ...terms });
    return invoke(client.delegateSession.bind(client), request);
  }
  function sync(name: Name, given: object = { signedSessionKeysId: "" }) {
    const { revocations } = as(name);
    const request = SyncRevocationsRequest.create(given);
    return invoke(revocations.syncRevocations.bind(revocations), request);
  }
  async function open(name: Name, { signedSession, delegationToken }: DelegateSessionResponse) {
    const readers = ((await sync(name)).signedSessionKeys?.keys ?? []).map((key) => ({
      ...recipientOf(createSecretKey(key.decryptionKey)),
      publicKey: createPublicKey({ key: Buffer.from(key.publicKey), format: "der", type: "spki" }),
    }));
    const digest = hash("sha256", delegationToken, "buffer");
    const opened = openSignedSession(signedSession?.value ?? "", digest, readers);
    return typeof opened === "string" ? opened : ValidateSessionResponse.decode(opened.validation);
  }
  async function results() {
    const series = parseSeries((await scrape(authority.metricsAddress ?? "")).text);
    const own = series.filter(({ name }) => name === "coatcheck_signed_sessions_total");
    return Object.fromEntries(
      own.map(({ labels, value }) => [labels["result"] ?? "", value] as const),
    );
  }
  return { clock, authority, file, gateway, token, session, as, exchange, sync, open, results };
}

describe("a signed session", () => {
  it("has what validating its token returns, without a lease or a grace period", async () => {
    const { exchange, open, as, gateway, token, results } = await start();
    await rotated(gateway, token, "periodic");

    const response = await exchange();

    const { delegationToken } = response;
    const validation = await as("orders").validate("", { delegationToken });
    expect(await open("orders", response)).toEqual({
      ...validation,
      cacheable: true,
      maxStaleness: { seconds: 0n, nanos: 0 },
      delegationKey: "",
    });
    const { asOf, validFor } = validation;
    expect(response.signedSession).toMatchObject({ asOf, validFor, version: 1n });
    expect(await results()).toEqual({ signed: 1 });
  });

  it("can be read only by the audience's callers that have validator and the tenant", async () => {
    const { exchange, open, authority, file } = await start();

    const response = await exchange({ audience: ["orders", "auditor", "foreign", "unknown"] });

    const auditor = { ...ALL.auditor, roles: ["validator"] };
    const callers = Object.values({ ...ALL, auditor });
    file.write(delegatingConfiguration(undefined, callers, { signed_sessions: true }));
    authority.reload();
    expect(await open("orders", response)).toMatchObject({ session: { subject: "ada" } });
    for (const name of ["billing", "gateway", "auditor", "foreign"] as const)
      expect(await open(name, response), name).toBe("no-key");
    const bytes = Buffer.from(response.signedSession?.value.slice(5) ?? "", "base64url");
    expect(bytes.includes("Firefox")).toBe(false);
  });

  it("can be read by any client if no callers are configured", async () => {
    const { exchange, open } = await start({ delegation: { signed_sessions: true } });

    expect(await open("billing", await exchange())).toMatchObject({ session: { subject: "ada" } });
  });

  it("has the attributes that are encrypted at rest, and no private ones", async () => {
    const encryption = keysSection(deployment, { ids: ["data"], write: "data" });
    const policies = { default: { max_private_attribute_bytes: 1_024 } };
    const { exchange, open, gateway, session } = await start(
      configuration({ encryption, policies }),
    );
    await gateway.update(session.sessionId, { setPrivate: { refresh: "hidden" } });

    const opened = (await open("orders", await exchange())) as ValidateSessionResponse;

    expect(opened.session?.attributes).toEqual(new Map([["role", "admin"]]));
    expect(Buffer.from(ValidateSessionResponse.encode(opened).finish()).includes("hidden")).toBe(
      false,
    );
  });

  it("has at most 4,608 characters together with its token", async () => {
    const { exchange, gateway, session } = await start();
    const others = Array.from({ length: 15 }, (_, index) => `${index}`.padEnd(64, "s"));
    await gateway.update(session.sessionId, { set: { notes: "x".repeat(2_400) } });

    expect((await exchange()).signedSession).toBeDefined();
    expect((await exchange({ audience: ["orders", ...others] })).signedSession).toBeUndefined();
  });

  it("has at most 4,096 characters", async () => {
    const { exchange, gateway, session, results } = await start();
    const lengths: number[] = [];

    for (let bytes = 2_536; bytes <= 2_936; bytes += 8) {
      await gateway.update(session.sessionId, { set: { notes: "x".repeat(bytes) } });
      const { signedSession, delegationToken } = await exchange();
      expect(delegationToken).toMatch(/^ccd1_/);
      if (signedSession) lengths.push(signedSession.value.length);
    }

    expect(Math.max(...lengths)).toBeGreaterThan(4_084);
    expect(Math.max(...lengths)).toBeLessThanOrEqual(4_096);
    expect(await results()).toEqual({ signed: lengths.length, "too-long": 51 - lengths.length });
  });
});

describe("a token comes alone", () => {
  const ALONE: unknown = expect.not.objectContaining({
    signedSession: expect.anything() as unknown,
  });

  it.each([
    ["without wants_signed_session", { wantsSignedSession: undefined }],
    ["if it is no header token", { forHeader: undefined }],
    ["with a lifetime", { lifetime: { seconds: 60n, nanos: 0 } }],
    ["if no caller in its audience could validate it", { audience: ["auditor", "foreign"] }],
  ])("%s", async (_, given) => {
    const { exchange } = await start();

    expect(await exchange(given)).toEqual(ALONE);
  });

  it("by default", async () => {
    const { exchange, sync } = await start(configuration({}, {}));

    expect(await exchange()).toEqual(ALONE);
    const { signedSessionKeys, storeTime } = await sync("orders");
    expect([signedSessionKeys, storeTime]).toEqual([undefined, undefined]);
  });

  it("if the attributes cannot be decrypted", async () => {
    const encryption = keysSection(deployment, { ids: ["data"], write: "data" });
    const { exchange, file, authority, results } = await start(configuration({ encryption }));

    file.write(configuration());
    authority.reload();

    const response = await exchange();
    expect(response).toEqual(ALONE);
    expect(response.delegationToken).toMatch(/^ccd1_/);
    expect(await results()).toEqual({ signed: 0, failed: 1 });
  });

  it("and the cause is logged once, however often the failure comes and goes", async () => {
    const encryption = keysSection(deployment, { ids: ["data"], write: "data" });
    const [clock, log] = [new ShiftedClock(), new CollectedLog()];
    const options = { clock, log, configuration: configuration({ encryption }) };
    const authority = await deployment.startAuthority(options);
    const api = deployment.api(authority, { serviceKey: ALL.gateway.key });
    const { token } = await api.create({ attributes: new Map([["role", "editor"]]) });
    const terms = { audience: ["orders"], forHeader: true, wantsSignedSession: true };
    const request = DelegateSessionRequest.create({ tenantId: "acme", token, ...terms });
    async function exchangeWith(more: object): Promise<void> {
      authority.reconfigure(configuration(more));
      for (let count = 0; count < 3; count += 1) {
        await invoke(api.client.delegateSession.bind(api.client), request);
      }
    }
    function logged(): unknown[] {
      const entries = log.entries.filter(({ message }) => /\bsign(?:ing)? /.test(message));
      return entries.map(({ level, fields }) => [level, fields]);
    }
    const why = 'encryption.keys lacks the key "data", or has another with that id';

    for (let round = 0; round < 3; round += 1) {
      await exchangeWith({ encryption });
      await exchangeWith({});
      clock.shiftMs += 61_000;
    }

    expect(logged()).toEqual([["warn", { why }]]);
  });

  it("while caching is stopped", async () => {
    const { exchange, as, sync, results } = await start();
    const request = SetIncidentModeRequest.create({
      stopCaching: true,
      lasts: { seconds: 60n, nanos: 0 },
    });

    const { admin } = as("admin");
    await invoke(admin.setIncidentMode.bind(admin), request);
    await eventually(async () => (await sync("orders")).maxStaleness?.seconds === 0n);

    expect(await exchange()).toEqual(ALONE);
    expect(await results()).toEqual({ signed: 0, "caching-stopped": 1 });
  });
});

describe("a Sync", () => {
  it("delivers the keys only to a client that asks, and only when they change", async () => {
    const { sync, file, authority, clock } = await start();
    const { signedSessionKeys: first, delegationKeys, storeTime } = await sync("orders");
    const held = { signedSessionKeysId: first?.id };

    expect(first?.keys.map(({ name }) => name)).toEqual(delegationKeys);
    expect(Number(storeTime?.seconds)).toBe(Math.floor(clock.wallMs() / 1_000));
    expect((await sync("orders", {})).signedSessionKeys).toBeUndefined();
    expect((await sync("orders", held)).signedSessionKeys).toBeUndefined();
    expect((await sync("billing", held)).signedSessionKeys?.keys).toHaveLength(1);

    const keys = { ids: ["one", "two"], write: "one" };
    file.write(delegatingConfiguration(keys, Object.values(ALL), { signed_sessions: true }));
    authority.reload();
    expect((await sync("orders", held)).signedSessionKeys?.keys).toEqual([
      first?.keys[0],
      expect.objectContaining({ name: expect.stringMatching(/\.orders$/) as unknown }),
    ]);
  });

  it("refuses a key id of more than 64 bytes", async () => {
    const { sync } = await start();

    const refused = sync("orders", { signedSessionKeysId: "x".repeat(65) });

    await expect(refused).rejects.toThrow("signed_session_keys_id");
  });
});

describe("a validation's header tokens", () => {
  const ORDERS = { callers: ["orders"] };

  it("are those of DelegateSession, with the session after the validation's touch", async () => {
    const { as, token, exchange, open, clock } = await start();
    await clock.advance(20 * 60_000);

    const { delegations } = await as("gateway").validate(token.reveal(), {
      headerAudiences: [ORDERS],
    });

    const exchanged = await exchange();
    expect(delegations).toEqual([
      {
        ...exchanged,
        signedSession: { ...exchanged.signedSession, value: expect.any(String) as string },
      },
    ]);
    expect(await open("orders", delegations[0])).toEqual(await open("orders", exchanged));
  });

  it("are missing from a rejection", async () => {
    const { as, token } = await start();

    const response = await as("gateway").validate(token.reveal(), {
      headerAudiences: [ORDERS],
      binding: { userAgent: "curl", ipAddress: "", deviceId: "" },
    });

    expect([response.session, response.delegations]).toEqual([undefined, []]);
  });

  it.each([
    [Array.from({ length: 5 }, () => ORDERS), '"header_audiences": it must be a list of at most 4'],
    [[{ callers: [] }], '"header_audiences.callers": it must be 1 to 16 caller names'],
  ])("are bounded", async (headerAudiences, message) => {
    const { as, token } = await start();

    await expect(as("gateway").validate(token.reveal(), { headerAudiences })).rejects.toThrow(
      message,
    );
  });

  it("are refused in a batch", async () => {
    const { as, token, session } = await start();
    const { client } = as("gateway");
    const item = { tenantId: session.tenantId, token: token.reveal(), headerAudiences: [ORDERS] };

    const { items } = await invoke(
      client.batchValidateSessions.bind(client),
      BatchValidateSessionsRequest.create({ items: [item] }),
    );

    expect(items).toMatchObject([
      {
        result: {
          value: { message: expect.stringContaining("it must be empty in a batch") as string },
        },
      },
    ]);
  });
});

describe("a session that is too large for a signed session", () => {
  it("is logged once for each tenant", async () => {
    const log = new CollectedLog();
    const authority = await deployment.startAuthority({ log, configuration: configuration() });
    const client = deployment.sdk(authority, {
      serviceKey: ALL.gateway.key,
      tenantId: undefined,
      tenantIds: ["acme", "globex"],
    });
    const api = deployment.api(authority, { serviceKey: ALL.gateway.key });

    for (const [index, tenantId] of ["acme", "globex", "acme"].entries()) {
      const attributes = { notes: "x".repeat(4_000 + index) };
      const { token } = await client.tenant(tenantId).create({ ...ADA, attributes });
      await api.validate(token.reveal(), { tenantId, headerAudiences: [{ callers: ["orders"] }] });
    }

    const warnings = log.entries.filter(({ message }) => message.includes("too large"));
    expect(warnings).toMatchObject([
      {
        level: "warn",
        fields: { tenant: "acme", sessionBytes: expect.closeTo(4_100, -2.5) as number },
      },
      { level: "warn", fields: { tenant: "globex" } },
    ]);
  });
});
