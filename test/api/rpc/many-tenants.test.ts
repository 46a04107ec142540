import type { Authority } from "#server/authority/create-authority.ts";
import type { SessionClient, Tenants } from "@coatcheck/client";
import { ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import { failure } from "../../kit/clients/session-api.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { LONG_TIMING, PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

// Tests a multi-tenant service against a real authority (P-103, P-108, P-109).

const L_MS = PRODUCTION_TIMING.authority.maxStalenessMs;
const TENANT_IDS = Array.from({ length: 50 }, (_, index) => `tenant-${index}`);
const READER = { name: "reader", roles: ["validator"], key: newServiceKey() };
const WRITER = { name: "writer", roles: ["issuer", "revoker", "validator"], key: newServiceKey() };
const NO_STREAM = { watchTarget: "127.0.0.1:1" };

/** Starts an authority at which the reader may see these tenants, and the writer all. */
async function start(tenants: Tenants, timing = LONG_TIMING) {
  function fileOf(granted: Tenants): object {
    return callersSection([
      { ...READER, tenants: granted },
      { ...WRITER, tenants: "*" },
    ]);
  }
  const authority = await deployment.startAuthority({
    ...timing.authority,
    configuration: fileOf(tenants),
  });
  return {
    authority,
    writer: connect(authority, "*", { serviceKey: WRITER.key }),
    grant: (granted: Tenants) => {
      authority.reconfigure(fileOf(granted));
    },
  };
}

function connect({ address }: Authority, tenantIds: Tenants, more: object = {}): SessionClient {
  return deployment.sdk(address, { tenantIds, serviceKey: READER.key, ...more });
}

async function logIn(writer: SessionClient, tenantId: string): Promise<string> {
  return (await writer.tenant(tenantId).create({ subject: "ada" })).token.reveal();
}

describe("one service with 50 tenants", () => {
  it.each([
    ["named", TENANT_IDS, {}, 1],
    ["all that it may see", "*", {}, 1],
    ["by Sync alone", "*", NO_STREAM, 0],
  ] as const)(
    "uses one stream and one Sync per period, and gets each revocation within the bound: %s",
    async (...[, tenantIds, more, streams]) => {
      const { authority, writer } = await start("*", PRODUCTION_TIMING);
      const startedMs = performance.now();
      const service = connect(authority, tenantIds, more);
      const notifications: string[] = [];
      const tokens = new Map<string, string>();
      for (const id of TENANT_IDS) {
        const token = await logIn(writer, id);
        const otherTenant = service.tenant(id === "tenant-0" ? "tenant-1" : "tenant-0");
        tokens.set(id, token);
        service
          .tenant(id)
          .onEnded(({ session }) => notifications.push(`${id} ${session.tenantId}`));
        expect(await validationOutcome(otherTenant, token)).toBe("not-found");
        await warmCache(service.tenant(id), token);
        expect(await validationOutcome(otherTenant, token)).toBe("not-found");
      }

      const lateMs = await Promise.all(
        [...tokens].map(async ([id, token], index) => {
          await (index % 2 === 0
            ? writer.tenant(id).revoke({ token })
            : writer.tenant(id).revokeSubject("ada"));
          return await msUntilDropped(service.tenant(id), token, performance.now());
        }),
      );
      await eventually(
        () =>
          notifications.length >= TENANT_IDS.length && service.status().isStreaming === streams > 0,
      );

      const { syncs, syncFailures, streamsOpened, streamsEnded } = service.status().counters;
      // A period is a third of the bound, less a tenth at most.
      const periods = (performance.now() - startedMs) / (0.3 * L_MS);
      expect(Math.max(...lateMs)).toBeLessThan(L_MS);
      expect(syncs - syncFailures).toBeLessThanOrEqual(Math.ceil(periods) + 1);
      expect(streamsOpened).toBeLessThanOrEqual(streams * (1 + streamsEnded));
      expect(notifications.sort()).toEqual(TENANT_IDS.map((id) => `${id} ${id}`).sort());
    },
  );
});

describe("a service for all of its caller's tenants", () => {
  it("follows a reload of its rights by Sync alone", async () => {
    const { authority, writer, grant } = await start(["acme"], PRODUCTION_TIMING);
    const service = connect(authority, "*", NO_STREAM);
    const [lost, gained] = [await logIn(writer, "acme"), await logIn(writer, "globex")];
    await warmCache(service.tenant("acme"), lost);
    expect(service.status().coveredTenants).toBe(1);

    grant(["globex"]);
    await writer.tenant("acme").revoke({ token: lost });

    expect(await msUntilDropped(service.tenant("acme"), lost, performance.now())).toBeLessThan(
      L_MS,
    );
    await warmCache(service.tenant("globex"), gained);
    expect(await validationOutcome(service.tenant("acme"), lost)).toBe("unavailable");
  });

  it("does not notify one tenant of a revocation that it made for another", async () => {
    const { writer } = await start("*");
    const token = await logIn(writer, "acme");
    const eventTenants: string[] = [];
    await writer.tenant("acme").revoke({ token });
    for (const id of ["acme", "globex"]) writer.tenant(id).onRevoked(() => eventTenants.push(id));
    await writer.tenant("acme").revokeSubject("ada");

    expect(await validationOutcome(writer.tenant("globex"), token)).toBe("not-found");
    expect(await validationOutcome(writer.tenant("acme"), token)).toBe("revoked");
    expect(eventTenants).toEqual(["acme"]);
  });
});

describe("a validation for any tenant", () => {
  it("returns the token's tenant, if both the client and its caller have that tenant", async () => {
    const { authority, writer } = await start(["acme", "globex", "initech"]);
    const tokens = await Promise.all(["globex", "initech", "hooli"].map((id) => logIn(writer, id)));
    async function ownersAt(tenantIds: Tenants): Promise<string[]> {
      const service = connect(authority, tenantIds);
      const results = await Promise.all(tokens.map((token) => service.validateAnyTenant(token)));
      return results.map((result) => {
        if (result.kind === "unavailable") return result.reason;
        return result.kind === "invalid" ? result.outcome : result.session.tenantId;
      });
    }

    expect(await ownersAt("*")).toEqual(["globex", "initech", "not-found"]);
    expect(await ownersAt(["acme", "globex"])).toEqual(["globex", "not-found", "not-found"]);
    expect(await ownersAt(["acme", "hooli"])).toEqual(tokens.map(() => "caller-not-allowed"));
  });

  it("is refused together with a tenant id, and in a batch", async () => {
    const { authority, writer } = await start(["acme"]);
    const api = deployment.api(authority, { serviceKey: READER.key });
    const token = await logIn(writer, "acme");
    const any = { tenantId: "", anyTenant: { tenantIds: [] } };

    expect((await api.validate(token, any)).outcome).toBe(ValidationOutcome.VALID);
    // Naming the caller's own tenant must not exempt the list from authorization.
    const withTenantId = api.validate(token, {
      tenantId: "acme",
      anyTenant: { tenantIds: ["hooli"] },
    });
    expect(await failure(withTenantId)).toMatchObject({ reason: "INVALID_FIELD" });
    const batch = await api.batch([{ ...any, token }]);
    expect(batch.items).toMatchObject([{ result: { $case: "status", value: { code: 3 } } }]);
  });
});
