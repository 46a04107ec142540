import type { Authority } from "#server/authority/create-authority.ts";
import { ListAuditEventsRequest, type AuditEvent, WatchRevocationsRequest } from "@coatcheck/proto";
import { credentials, status } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it } from "vitest";

import { HealthClient } from "../../kit/clients/health.ts";
import { type SessionApi, failure, invoke } from "../../kit/clients/session-api.ts";
import { callersSection, keyedCaller, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

const ORDERS = keyedCaller("orders", ["validator"], ["acme"]);
const AUDITOR = keyedCaller("auditor", ["auditor"], "*");

let authority: Authority;

beforeEach(async () => {
  authority = await deployment.startAuthority({ configuration: callersSection([ORDERS, AUDITOR]) });
});

function apiOf({ key }: { readonly key?: string | undefined } = {}): SessionApi {
  return deployment.api(authority, { serviceKey: key });
}

/** Denials are recorded shortly after the response is sent. */
async function denials(count: number): Promise<readonly AuditEvent[]> {
  const { admin } = apiOf(AUDITOR);
  const list = admin.listAuditEvents.bind(admin);
  return await eventually(async () => {
    const { events } = await invoke(list, ListAuditEventsRequest.create());
    const denied = events.filter(({ statusCode }) => statusCode !== 0);
    return denied.length >= count && denied;
  });
}

describe("the audit trail of refused calls (S-45)", () => {
  it("records the name and request of a caller that lacks the role", async () => {
    await failure(apiOf(ORDERS).create({ tenantId: "acme" }));

    expect(await denials(1)).toMatchObject([
      {
        method: "coatcheck.v1.SessionService/CreateSession",
        caller: "orders",
        tenantId: "acme",
        statusCode: status.PERMISSION_DENIED,
        revision: undefined,
      },
    ]);
  });

  it("records a call or a stream that names another tenant", async () => {
    const orders = apiOf(ORDERS);
    await failure(orders.validate("cc1_x", { tenantId: "globex" }));
    const stream = orders.revocations.watchRevocations(
      WatchRevocationsRequest.create({ tenantIds: ["globex"] }),
    );
    await new Promise((resolve) => stream.once("error", resolve));

    const found = await denials(2);

    expect(found.map(({ method }) => method).sort()).toEqual([
      "coatcheck.v1.RevocationService/WatchRevocations",
      "coatcheck.v1.SessionService/ValidateSession",
    ]);
    expect(found.every(({ caller }) => caller === "orders")).toBe(true);
  });

  it("records the items of a batch once for each denied tenant", async () => {
    const item = { token: "cc1_x", tenantId: "globex" };
    const invalid = { ...item, tenantId: "acme", audienceClientIds: [""] };
    const { items } = await apiOf(ORDERS).batch([invalid, item, item]);

    const found = await denials(1);

    expect(items).toHaveLength(3);
    expect(found).toMatchObject([
      {
        method: "coatcheck.v1.SessionService/BatchValidateSessions",
        caller: "orders",
        tenantId: "globex",
      },
    ]);
  });

  it("does not record a health check, which needs no identity", async () => {
    const key = newServiceKey();
    const health = new HealthClient(authority.address, credentials.createInsecure());
    expect(await health.check("")).toBe("SERVING");
    health.close();
    await failure(apiOf({ key }).stats());

    expect(await denials(1)).toHaveLength(1);
  });

  it("records a Sync that names another tenant, and shows it to that tenant's auditor", async () => {
    await failure(apiOf(ORDERS).sync({ tenantIds: ["globex"] }));

    expect(await denials(1)).toMatchObject([
      { method: "coatcheck.v1.RevocationService/SyncRevocations", tenantId: "globex" },
    ]);
  });

  it("records an unauthenticated call without a name or its key", async () => {
    const key = newServiceKey();
    await failure(apiOf({ key }).stats());

    const found = await denials(1);

    expect(found).toMatchObject([
      {
        method: "coatcheck.v1.AdminService/GetStats",
        caller: "",
        statusCode: status.UNAUTHENTICATED,
      },
    ]);
    const serialized = JSON.stringify(found, (_, value: unknown) =>
      typeof value === "bigint" ? String(value) : value,
    );
    expect(serialized).not.toContain(key);
  });

  it("does not record a call that failed for another reason", async () => {
    await failure(apiOf(ORDERS).validate("cc1_x", { tenantId: "acme", audienceClientIds: [""] }));
    await failure(apiOf(ORDERS).create({ tenantId: "acme" }));

    expect(await denials(1)).toHaveLength(1);
  });
});
