import type { Authority } from "#server/authority/create-authority.js";
import type { SessionClient, Tenants } from "@coatcheck/client";
import { ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../../kit/clients/sdk.js";
import { failure } from "../../kit/clients/session-api.js";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.js";
import { deployment } from "../../kit/deployment/vitest.js";
import { eventually } from "../../kit/time/eventually.js";

// Shows one service of many tenants at a real authority (P-103, P-108, P-109).

const L_MS = 3_000;
const FIFTY = Array.from({ length: 50 }, (_, index) => `tenant-${index}`);
const READER = { name: "reader", roles: ["validator"], key: newServiceKey() };
const WRITER = { name: "writer", roles: ["issuer", "revoker", "validator"], key: newServiceKey() };
/** An address at which no stream opens. */
const CUT = { watchTarget: "127.0.0.1:1" };

/** Starts an authority at which the reader may see these tenants, and the writer all. */
async function start(tenants: Tenants) {
  function fileOf(granted: Tenants): object {
    return callersSection([
      { ...READER, tenants: granted },
      { ...WRITER, tenants: "*" },
    ]);
  }
  const authority = await deployment.startAuthority({ configuration: fileOf(tenants) });
  return {
    authority,
    writer: connect(authority, "*", { serviceKey: WRITER.key }),
    grant: (granted: Tenants) => {
      authority.reconfigure(fileOf(granted));
    },
  };
}

function connect({ address }: Authority, tenantIds: Tenants, more: object = {}): SessionClient {
  return deployment.sdk(address, {
    tenantIds,
    serviceKey: READER.key,
    deadlineMs: 60_000,
    ...more,
  });
}

async function logIn(writer: SessionClient, tenantId: string): Promise<string> {
  return (await writer.tenant(tenantId).create({ subject: "ada" })).token.reveal();
}

describe("one service with 50 tenants", () => {
  it.each([
    ["named", FIFTY, {}, 1],
    ["all that it may see", "*", {}, 1],
    ["by Sync alone", "*", CUT, 0],
  ] as const)(
    "has one stream, one Sync a period, and each revocation within the bound: %s",
    async (...[, tenantIds, more, streams]) => {
      const { authority, writer } = await start("*");
      const startedMs = performance.now();
      const service = connect(authority, tenantIds, more);
      const told: string[] = [];
      const tokens = new Map<string, string>();
      for (const id of FIFTY) {
        const token = await logIn(writer, id);
        const stranger = service.tenant(id === "tenant-0" ? "tenant-1" : "tenant-0");
        tokens.set(id, token);
        service.tenant(id).onEnded(({ session }) => told.push(`${id} ${session.tenantId}`));
        expect(await validationOutcome(stranger, token)).toBe("not-found");
        await warmCache(service.tenant(id), token);
        expect(await validationOutcome(stranger, token)).toBe("not-found");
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
        () => told.length >= FIFTY.length && service.status().isStreaming === streams > 0,
      );

      const { syncs, syncFailures, streamsOpened, streamsEnded } = service.status().counters;
      // A period is a third of the bound, less a tenth at most.
      const periods = (performance.now() - startedMs) / (0.3 * L_MS);
      expect(Math.max(...lateMs)).toBeLessThan(L_MS);
      expect(syncs - syncFailures).toBeLessThanOrEqual(Math.ceil(periods) + 1);
      expect(streamsOpened).toBeLessThanOrEqual(streams * (1 + streamsEnded));
      expect(told.sort()).toEqual(FIFTY.map((id) => `${id} ${id}`).sort());
    },
  );
});

describe("a service of all that it may see", () => {
  it("follows a reload of its rights by Sync alone", async () => {
    const { authority, writer, grant } = await start(["acme"]);
    const service = connect(authority, "*", CUT);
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

  it("tells a tenant nothing of what it has revoked for another", async () => {
    const { writer } = await start("*");
    const token = await logIn(writer, "acme");
    const heard: string[] = [];
    await writer.tenant("acme").revoke({ token });
    for (const id of ["acme", "globex"]) writer.tenant(id).onRevoked(() => heard.push(id));
    await writer.tenant("acme").revokeSubject("ada");

    expect(await validationOutcome(writer.tenant("globex"), token)).toBe("not-found");
    expect(await validationOutcome(writer.tenant("acme"), token)).toBe("revoked");
    expect(heard).toEqual(["acme"]);
  });
});

describe("a validation for any tenant", () => {
  it("says whose token it is, among the tenants of the client and of its caller", async () => {
    const { authority, writer } = await start(["acme", "globex", "initech"]);
    const tokens = await Promise.all(["globex", "initech", "hooli"].map((id) => logIn(writer, id)));
    async function ownersAt(tenantIds: Tenants): Promise<string[]> {
      const service = connect(authority, tenantIds);
      const answers = await Promise.all(tokens.map((token) => service.validateAnyTenant(token)));
      return answers.map((answer) => {
        if (answer.kind === "unavailable") return answer.reason;
        return answer.kind === "invalid" ? answer.outcome : answer.session.tenantId;
      });
    }

    expect(await ownersAt("*")).toEqual(["globex", "initech", "not-found"]);
    expect(await ownersAt(["acme", "globex"])).toEqual(["globex", "not-found", "not-found"]);
    expect(await ownersAt(["acme", "hooli"])).toEqual(tokens.map(() => "caller-not-allowed"));
  });

  it("is refused beside a tenant, and in a batch", async () => {
    const { authority, writer } = await start(["acme"]);
    const api = deployment.api(authority, { serviceKey: READER.key });
    const token = await logIn(writer, "acme");
    const any = { tenantId: "", anyTenant: { tenantIds: [] } };

    expect((await api.validate(token, any)).outcome).toBe(ValidationOutcome.VALID);
    // Its own tenant must not get a list past the check of its rights.
    const beside = api.validate(token, { tenantId: "acme", anyTenant: { tenantIds: ["hooli"] } });
    expect(await failure(beside)).toMatchObject({ reason: "INVALID_FIELD" });
    const batch = await api.batch([{ ...any, token }]);
    expect(batch.items).toMatchObject([{ result: { $case: "status", value: { code: 3 } } }]);
  });
});
