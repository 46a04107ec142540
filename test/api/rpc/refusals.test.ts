// The authority audits and counts refusals that an SDK decides from its cache, and never treats
// them as touches (S-31).

import type { SessionClient } from "#client/session-client.ts";
import type { Authority } from "#server/authority/create-authority.ts";
import { mintSessionId } from "#server/session/token.ts";
import {
  type AuditEvent,
  ListAuditEventsRequest,
  ReportRefusalsRequest,
  ReportRefusalsRequest_Item,
  type ReportRefusalsResponse,
  ValidationOutcome,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { type SessionApi, failure, invoke } from "../../kit/clients/session-api.ts";
import { callersSection, keyedCaller } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { parseSeries, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";

const HOME = { id: "laptop", name: "", ipAddress: "192.0.2.1", userAgent: "Firefox" };
const ISSUER = keyedCaller("issuer", ["issuer", "revoker", "auditor"], "*");
const EDGE = keyedCaller("edge", ["validator"], ["acme"]);

let authority: Authority;
let issuer: SessionApi;
let edge: SessionApi;
let sdk: SessionClient;

beforeEach(async () => {
  authority = await deployment.startAuthority({
    configuration: {
      ...callersSection([ISSUER, EDGE]),
      policies: {
        default: { binding: { ip_address: "enforce", user_agent: "warn", device_id: "enforce" } },
      },
    },
    metricsListen: { host: "127.0.0.1", port: 0 },
  });
  issuer = deployment.api(authority, { serviceKey: ISSUER.key });
  edge = deployment.api(authority, { serviceKey: EDGE.key });
  sdk = deployment.sdk(authority, { serviceKey: EDGE.key, clientName: "edge", touchFlushMs: 100 });
});

async function report(request: Partial<ReportRefusalsRequest>): Promise<ReportRefusalsResponse> {
  const send = edge.client.reportRefusals.bind(edge.client);
  return await invoke(send, { ...ReportRefusalsRequest.create({ tenantId: "acme" }), ...request });
}

function refusal(sessionId: string, overrides: Partial<ReportRefusalsRequest_Item> = {}) {
  const outcome = ValidationOutcome.BINDING_MISMATCH;
  return { ...ReportRefusalsRequest_Item.create({ sessionId, outcome, count: 1 }), ...overrides };
}

/** Waits for `count` audit entries about mismatches, and returns them. */
async function entries(count: number): Promise<readonly AuditEvent[]> {
  return await eventually(async () => {
    const list = issuer.admin.listAuditEvents.bind(issuer.admin);
    const { events } = await invoke(list, ListAuditEventsRequest.create({ pageSize: 500 }));
    const found = events.filter(({ reasonAdmin }) => reasonAdmin.startsWith("BINDING_MISMATCH"));
    return found.length >= count && found;
  });
}

/** The metric of refusals in caches, by outcome. */
async function refusalCounts(): Promise<Readonly<Record<string, number>>> {
  const { text } = await scrape(authority.metricsAddress ?? "");
  const series = parseSeries(text).filter(({ name }) => name === "coatcheck_cache_refusals_total");
  return Object.fromEntries(
    series.map(({ labels, value }): [string, number] => [labels["outcome"] ?? "", value]),
  );
}

describe("a refusal that the SDK finds", () => {
  it("is counted by its outcome if it is routine", async () => {
    const { token, session } = await issuer.create({ device: HOME, clientId: "web" });
    await sdk.ready();
    expect(await sdk.validate(token, { binding: false })).toMatchObject({ kind: "valid" });

    await sdk.validate(token, { binding: false, requirements: { minAal: 3 } });
    await sdk.validate(token, { audienceClientIds: ["tv"] });
    await issuer.revoke({ target: { $case: "sessionId", value: session?.sessionId ?? "" } });
    await eventually(() => sdk.peek(token, { binding: false })?.kind === "invalid");
    await sdk.close();

    const numbers = await refusalCounts();
    expect(numbers).toMatchObject({ "insufficient-aal": 1, "not-found": 1 });
    expect(numbers["revoked"]).toBeGreaterThanOrEqual(1);
  });
});

describe("a mismatch that the SDK finds", () => {
  it("creates one audit entry with a count and the differing fields, and does not touch the session", async () => {
    const { token, session } = await issuer.create({ device: HOME });
    const sessionId = session?.sessionId ?? "";
    await sdk.ready();
    for (let attempt = 0; attempt < 5; attempt += 1) {
      const result = await sdk.validate(token, {
        binding: { ipAddress: "203.0.113.9", userAgent: "curl", deviceId: "" },
      });
      expect(result).toMatchObject({ kind: "invalid", outcome: "binding-mismatch" });
    }
    await sdk.close();

    expect(await entries(1)).toMatchObject([
      {
        method: "coatcheck.v1.SessionService/ReportRefusals",
        caller: "edge",
        tenantId: "acme",
        sessionId,
        reasonAdmin: "BINDING_MISMATCH 5 × in a cache: ip_address, device_id",
        statusCode: 0,
      },
    ]);
    expect((await issuer.get(sessionId)).session?.lastSeenAt).toEqual(session?.lastSeenAt);
    expect(sdk.status().counters).toMatchObject({ refusalsReported: 5, refusalsDropped: 0 });
    expect(await refusalCounts()).toEqual({ "binding-mismatch": 5 });
  });
});

describe("a report of refusals", () => {
  it("has an entry for each session, and one for the number of the rest", async () => {
    const { session } = await issuer.create();
    const items = [refusal(session?.sessionId ?? "", { count: 3 })];

    await report({ items, omitted: 7 });

    expect((await entries(2)).map(({ reasonAdmin }) => reasonAdmin).sort()).toEqual([
      "BINDING_MISMATCH 3 × in a cache",
      "BINDING_MISMATCH 7 × more in a cache",
    ]);
  });

  it("loses no session if it is full, or if two clients report concurrently", async () => {
    const omitted = 1;
    const reports = [0, 1].map(() => ({
      items: Array.from({ length: 64 }, () => refusal(mintSessionId(3))),
      omitted,
    }));

    await Promise.all(reports.map(report));

    const found = await entries(2 * 65);
    const ids = new Set(found.map(({ sessionId }) => sessionId));
    expect(reports.flatMap(({ items }) => items).every((item) => ids.has(item.sessionId))).toBe(
      true,
    );
  });

  it("carries routine refusals as counts, which create no audit entry", async () => {
    await report({
      counts: [
        { outcome: ValidationOutcome.REVOKED, count: 3 },
        { outcome: ValidationOutcome.INSUFFICIENT_AAL, count: 1 },
      ],
      omitted: 1,
    });

    expect(await entries(1)).toHaveLength(1);
    expect(await refusalCounts()).toEqual({
      "binding-mismatch": 1,
      revoked: 3,
      "insufficient-aal": 1,
    });
  });

  it("is accepted only for the caller's own tenants (S-28)", async () => {
    expect(await failure(report({ tenantId: "globex" }))).toMatchObject({
      reason: "CALLER_NOT_ALLOWED",
    });
  });

  it("is rejected with an unsupported outcome, an excessive count or free text", async () => {
    const { session } = await issuer.create();
    const sessionId = session?.sessionId ?? "";

    for (const [overrides, field] of [
      [{ outcome: ValidationOutcome.REVOKED }, "items.outcome"],
      [{ count: 0 }, "items.count"],
      [{ count: 1_000_001 }, "items.count"],
      [{ bindingFields: ["password"] }, "items.binding_fields"],
      [{ bindingFields: ["device_id", "device_id"] }, "items.binding_fields"],
      [{ sessionId: "none" }, "items.session_id"],
    ] as const) {
      const items = [
        refusal(sessionId, { ...overrides, bindingFields: [...(overrides.bindingFields ?? [])] }),
      ];
      expect(await failure(report({ items }))).toMatchObject({ metadata: { field } });
    }
    const items = Array.from({ length: 65 }, () => refusal(sessionId));
    expect(await failure(report({ items }))).toMatchObject({ metadata: { field: "items" } });
    const revoked = { outcome: ValidationOutcome.REVOKED, count: 1 };
    for (const [counts, field] of [
      [[{ outcome: ValidationOutcome.BINDING_MISMATCH, count: 1 }], "counts.outcome"],
      [[{ outcome: ValidationOutcome.VALID, count: 1 }], "counts.outcome"],
      [[revoked, revoked], "counts.outcome"],
      [[{ ...revoked, count: 0 }], "counts.count"],
      [Array.from({ length: 11 }, () => revoked), "counts"],
    ] as const) {
      const error = failure(report({ counts: [...counts] }));
      expect(await error).toMatchObject({ metadata: { field } });
    }
  });
});
