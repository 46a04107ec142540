import { createHash } from "node:crypto";

import type { Authority } from "#server/authority/create-authority.ts";
import { mintSessionId } from "#server/session/token.ts";
import { createMemoryStore, type MemoryStore } from "#server/store/memory/memory-store.ts";
import {
  ListAuditEventsRequest,
  RevocationReason,
  RotateSessionResponse,
  RotationTrigger,
  ValidationOutcome,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { type SessionApi, failure, invoke } from "../../kit/clients/session-api.ts";
import { SteppedSdk } from "../../kit/clients/stepped-sdk.ts";
import {
  type ConfigurationOnDisk,
  callersSection,
  keyedCaller,
  newServiceKey,
  type TestCaller,
} from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";

const ALL = ["issuer", "validator", "revoker", "auditor"] as const;
const ACME = keyedCaller("acme", ALL, ["acme"]);
const GLOBEX = keyedCaller("globex", ALL, ["globex"]);

let configuration: ConfigurationOnDisk;

beforeEach(() => {
  configuration = deployment.configurationFile(callersSection([ACME, GLOBEX]));
});

async function start(): Promise<Authority> {
  return await deployment.startAuthority({
    configurationPath: configuration.path,
    drainReconnectMs: 100,
  });
}

function apiOf(address: string, { key }: { readonly key?: string } = {}): SessionApi {
  return deployment.api(address, { serviceKey: key });
}

describe("a caller restricted to one tenant", () => {
  let acme: SessionApi;
  let globex: SessionApi;

  beforeEach(async () => {
    const { address } = await start();
    acme = apiOf(address, ACME);
    globex = apiOf(address, GLOBEX);
  });

  it("gets NOT_FOUND for another tenant's token, and for its own token with the wrong audience", async () => {
    const own = await acme.create({ clientId: "web" });
    const foreign = await globex.create({ tenantId: "globex" });

    const { NOT_FOUND, VALID } = ValidationOutcome;
    expect((await acme.validate(foreign.token)).outcome).toBe(NOT_FOUND);
    expect((await acme.validate(own.token, { audienceClientIds: ["app"] })).outcome).toBe(
      NOT_FOUND,
    );
    expect((await acme.validate(own.token, { audienceClientIds: ["web"] })).outcome).toBe(VALID);
  });

  it("cannot distinguish another tenant's session from a nonexistent one (S-28)", async () => {
    const { session, token } = await globex.create({ tenantId: "globex" });
    const existingId = session?.sessionId ?? "";
    const unknownId = mintSessionId(Number.parseInt(existingId.slice(0, 2), 16));
    const tokenSha256 = createHash("sha256").update(token).digest();
    async function probe(sessionId: string): Promise<object[]> {
      return [
        { ...(await failure(acme.get(sessionId))), metadata: {} },
        { ...(await failure(acme.update({ sessionId }))), metadata: {} },
        await acme.touch([{ sessionId, tokenSha256, idleFor: undefined }]),
        await acme.revokeFromHead({
          reason: RevocationReason.ADMIN,
          target: { $case: "sessionId", value: sessionId },
        }),
      ];
    }

    expect(await probe(existingId)).toEqual(await probe(unknownId));
    expect((await globex.validate(token, { tenantId: "globex" })).outcome).toBe(
      ValidationOutcome.VALID,
    );
  });

  it("cannot rotate, log in or revoke another tenant's session, even with its token", async () => {
    const bound = await globex.create({ tenantId: "globex" });
    const anonymous = await globex.create({ tenantId: "globex", subject: "" });
    const rotations = [
      { token: bound.token, trigger: RotationTrigger.PERIODIC },
      { token: bound.token, trigger: RotationTrigger.REAUTHENTICATION, aal: 2 },
      { token: anonymous.token, trigger: RotationTrigger.LOGIN, bindSubject: "mallory" },
    ];

    for (const rotation of rotations) {
      expect(await acme.rotate(rotation)).toMatchObject({
        outcome: ValidationOutcome.NOT_FOUND,
        token: "",
        session: undefined,
        ended: undefined,
      });
    }
    const revoked = await acme.revoke({
      reason: RevocationReason.ADMIN,
      target: { $case: "token", value: bound.token },
    });

    expect(revoked.found).toBe(false);
    for (const { token } of [bound, anonymous]) {
      expect((await globex.validate(token, { tenantId: "globex" })).outcome).toBe(
        ValidationOutcome.VALID,
      );
    }
  });
});

describe("a request id that another tenant has used", () => {
  let acme: SessionApi;
  let globex: SessionApi;
  const cause = { reason: RevocationReason.ADMIN };

  beforeEach(async () => {
    const { address } = await start();
    acme = apiOf(address, ACME);
    globex = apiOf(address, GLOBEX);
  });

  it("is treated as a new request, and does not return the other tenant's result (S-28)", async () => {
    const request = { requestId: "shared", retrySecret: Buffer.alloc(32, 7) };
    const foreign = await globex.create({ ...request, tenantId: "globex" });

    const own = await acme.create(request);
    await globex.revokeSubject({ ...cause, tenantId: "globex", requestId: "subject" });
    const revoked = await acme.revokeSubject({ ...cause, requestId: "subject" });

    expect(own.session?.tenantId).toBe("acme");
    expect(own.token).not.toBe(foreign.token);
    expect((await acme.validate(own.token)).outcome).toBe(ValidationOutcome.REVOKED);
    expect(revoked.revokedCountEstimate).toBe(1n);
  });

  it("does not replay the other tenant's update, rotation or revocation, before or after the session ends (S-28)", async () => {
    const first = await globex.create({ tenantId: "globex" });
    const anonymous = await globex.create({ tenantId: "globex", subject: "" });
    const sessionId = first.session?.sessionId ?? "";
    const set = new Map([["a", "b"]]);
    const { PERIODIC, LOGIN } = RotationTrigger;
    const target = { $case: "sessionId", value: sessionId } as const;
    const rotation = { token: first.token, trigger: PERIODIC, requestId: "rotate" };
    const login = {
      token: anonymous.token,
      trigger: LOGIN,
      bindSubject: "alice",
      requestId: "bind",
    };
    async function probe(): Promise<void> {
      expect(await failure(acme.update({ sessionId, set, requestId: "update" }))).toMatchObject({
        code: "NOT_FOUND",
        reason: "SESSION_NOT_FOUND",
      });
      for (const request of [rotation, login, { ...login, bindSubject: "mallory" }]) {
        expect(await acme.rotate(request)).toEqual(
          RotateSessionResponse.create({ outcome: ValidationOutcome.NOT_FOUND }),
        );
      }
      // Try the reason that the other tenant sent, and a different one. The call must be treated
      // neither as a retry nor as a reused request id.
      for (const reason of [RevocationReason.ADMIN, RevocationReason.ACCOUNT_DISABLED]) {
        expect(await acme.revokeFromHead({ reason, target, requestId: "revoke" })).toMatchObject({
          found: false,
          alreadyRevoked: false,
          revision: { sequence: 1n },
        });
      }
    }

    await globex.update({ sessionId, set, requestId: "update" });
    await globex.rotate(rotation);
    await globex.rotate(login);
    await probe();
    expect((await globex.revoke({ ...cause, target, requestId: "revoke" })).found).toBe(true);
    await probe();

    expect((await globex.revoke({ ...cause, target, requestId: "revoke" })).found).toBe(true);
  });

  it("does not expose the other tenant's audit entries (S-45)", async () => {
    const { session } = await globex.create({ tenantId: "globex" });
    const sessionId = session?.sessionId ?? "";
    async function entries(api: SessionApi, tenantId: string): Promise<number> {
      const request = ListAuditEventsRequest.create({ tenantId, sessionId });
      return (await invoke(api.admin.listAuditEvents.bind(api.admin), request)).events.length;
    }

    expect(await entries(globex, "globex")).toBeGreaterThan(0);
    expect(await entries(acme, "acme")).toBe(0);
    expect(await failure(entries(acme, "globex"))).toMatchObject({ reason: "CALLER_NOT_ALLOWED" });
  });
});

describe("a watcher restricted to one tenant", () => {
  it("receives none of another tenant's 10,000 events, and keeps a valid lease throughout", async () => {
    let store: MemoryStore | undefined;
    const authority = await deployment.startAuthority({
      configurationPath: configuration.path,
      createStore: (options) => (store = createMemoryStore(options)),
    });
    const sdk = deployment.use(new SteppedSdk(authority.address, { serviceKey: ACME.key }));
    const { client: service } = await sdk.start();
    const eventTenants: string[] = [];
    service.onRevoked(({ tenantId }) => void eventTenants.push(tenantId));
    const { token } = await service.create({ subject: "alice" });
    await eventually(() => service.status().state === "fresh" && service.status().isStreaming);
    const states = new Set<string>();
    const before = service.status().counters;

    for (let index = 0; index < 10_000; index += 1) {
      await store?.sessions.revokeScope({
        partition: index % 16,
        scope: {
          kind: "subject",
          tenantId: "globex",
          subject: `subject-${index}`,
          exceptSessionId: undefined,
        },
        cause: { reason: "admin", initiatingEntity: "admin", reasonAdmin: "", reasonUser: "" },
        request: undefined,
        eventId: `event-${index}`,
      });
      states.add(service.status().state);
      // A lease lasts three Sync intervals. Waiting for five Syncs in total ensures that the lease
      // held at the start has expired and been renewed.
      if (index % 2_000 === 0) await sdk.sync();
    }
    // An event of the watcher's own tenant must still arrive after the other tenant's events.
    const own = apiOf(authority.address, ACME);
    await own.revokeSubject({ reason: RevocationReason.ADMIN });
    await eventually(() => {
      states.add(service.status().state);
      return eventTenants.length > 0;
    });

    expect(eventTenants).toEqual(["acme"]);
    expect([...states]).toEqual(["fresh"]);
    expect(service.status().counters.resets).toEqual(before.resets);
    expect((await service.validate(token)).kind).toBe("invalid");
  });

  it("receives only its own tenant's events from a Sync that names no tenant", async () => {
    const { address } = await start();
    const acme = apiOf(address, ACME);
    const globex = apiOf(address, GLOBEX);
    const { heads, deploymentId } = await acme.sync();
    await acme.create();
    await globex.create({ tenantId: "globex" });

    await globex.revokeSubject({ tenantId: "globex", reason: RevocationReason.ADMIN });
    await acme.revokeSubject({ reason: RevocationReason.ADMIN });

    const { events } = await acme.sync({ position: heads, deploymentId });
    expect(events.map(({ tenantId }) => tenantId)).toEqual(["acme"]);
  });
});

describe("the configuration file of a running authority", () => {
  async function startProcess() {
    const env = { COATCHECK_CONFIG: configuration.path, COATCHECK_LOG_LEVEL: "info" };
    return await deployment.startAuthorityProcess({ env });
  }

  function linesOf(child: Child, message: string): string[] {
    return child.stderr.split("\n").filter((line) => line.includes(message));
  }

  it("is not applied on SIGHUP if it is invalid, and one log line explains why", async () => {
    const { child, address } = await startProcess();
    const acme = apiOf(address, ACME);
    const { token } = await acme.create();

    configuration.write("callers: [{ name: acme, roles: [king] }]");
    process.kill(child.pid, "SIGHUP");
    await eventually(() => linesOf(child, "the previous configuration stays in effect").length > 0);

    expect((await acme.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    expect(await failure(apiOf(address).create())).toMatchObject({ reason: "CALLER_UNKNOWN" });
    expect(linesOf(child, "the previous configuration stays in effect")).toHaveLength(1);
    expect(linesOf(child, "the previous configuration stays in effect")[0]).toContain(
      'callers[0].roles[0] is \\"king\\": it must be one of issuer, validator',
    );
  });

  it("is reloaded on SIGHUP, with both its callers and its policies", async () => {
    const { child, address } = await startProcess();
    const successor: TestCaller = { ...ACME, name: "successor", key: newServiceKey() };

    configuration.write({
      ...callersSection([successor]),
      policies: { short: { absolute_timeout: "1m" } },
    });
    process.kill(child.pid, "SIGHUP");
    await eventually(() => linesOf(child, "was reloaded").length > 0);

    expect(await failure(apiOf(address, ACME).create())).toMatchObject({
      reason: "CALLER_UNKNOWN",
    });
    const { session } = await apiOf(address, successor).create({ policy: "short" });
    const lifeS = Number(session?.absoluteExpiresAt?.seconds) - Number(session?.createdAt?.seconds);
    expect(lifeS).toBe(60);
  });

  it("is reloaded automatically when it changes, unless the change removes the callers section", async () => {
    const { child, address } = await startProcess();

    configuration.write(callersSection([ACME]));
    await eventually(() => linesOf(child, "was reloaded").length > 0);
    configuration.write("policies: {}");
    process.kill(child.pid, "SIGHUP");
    await eventually(() => linesOf(child, "callers is missing").length > 0);

    expect(await failure(apiOf(address, GLOBEX).create({ tenantId: "globex" }))).toMatchObject({
      reason: "CALLER_UNKNOWN",
    });
    expect(await failure(apiOf(address).create())).toMatchObject({ reason: "CALLER_UNKNOWN" });
  });

  it("stops start-up with a one-line error and exit code 2 if it has an unknown key", async () => {
    configuration.write("limit: {}");
    const child = deployment.startChild("server/src/main.ts", {
      env: { COATCHECK_CONFIG: configuration.path },
    });

    expect(await child.exited).toMatchObject({ code: 2 });
    expect(child.stderr).toBe(
      `Cannot use ${configuration.path}: unknown key limit (line 1). ` +
        "Valid keys: policies, denied_attributes, encryption, delegation, tenants, callers, limits\n",
    );
  });

  it("warns about full access only if no callers are configured", async () => {
    const { child } = await startProcess();
    const open = deployment.startChild("server/src/main.ts", {
      env: { COATCHECK_LISTEN: `127.0.0.1:${await freePort()}` },
    });
    await open.waitForLine(/coatcheck serve/);
    // The memory-store warning is logged immediately before a warning about callers would be.
    await eventually(() => child.stderr.includes("sessions are stored in memory"));

    expect(child.stdout + child.stderr).not.toContain("full access");
    expect(open.stdout).toContain(
      "NO CALLERS CONFIGURED: every program on this machine has full access.",
    );
  });
});
