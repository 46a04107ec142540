import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { ceilMillis } from "#server/session/codec/convert.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import {
  type AuditEvent,
  ListAuditEventsRequest,
  type ListAuditEventsResponse,
  ListWatchersRequest,
  type ListWatchersResponse,
  RevocationReason,
  RevokeAllSessionsRequest,
  type RevokeAllSessionsResponse,
  RotationTrigger,
  SetIncidentModeRequest,
  type SetIncidentModeResponse,
  ValidationOutcome,
  Watcher,
  WatchRevocationsRequest,
} from "@coatcheck/proto";
import { status } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it } from "vitest";

import { validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import { failure, invoke } from "../../kit/clients/session-api.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SERVICE = "coatcheck.v1.SessionService/";

let tenantId = "";

// The tests of incident mode assert on the staleness bound, and wait for it.
const authority = await suiteDeployment().startAuthority(PRODUCTION_TIMING.authority);
const { api } = authority;

beforeEach(() => {
  tenantId = `tenant-${randomUUID()}`;
});

async function audit(
  request: Partial<ListAuditEventsRequest> = {},
): Promise<ListAuditEventsResponse> {
  const defaults = ListAuditEventsRequest.create({ tenantId });
  return await invoke(api.admin.listAuditEvents.bind(api.admin), { ...defaults, ...request });
}

async function events(request: Partial<ListAuditEventsRequest> = {}): Promise<AuditEvent[]> {
  return (await audit(request)).events;
}

async function setIncident(
  request: Partial<SetIncidentModeRequest>,
): Promise<SetIncidentModeResponse> {
  return await invoke(api.admin.setIncidentMode.bind(api.admin), {
    ...SetIncidentModeRequest.create(),
    ...request,
  });
}

async function revokeAll(
  request: Partial<RevokeAllSessionsRequest> = {},
  admin = api.admin,
): Promise<RevokeAllSessionsResponse> {
  const defaults = { confirm: "revoke all sessions", reason: RevocationReason.SECURITY_POLICY };
  return await invoke(admin.revokeAllSessions.bind(admin), {
    ...RevokeAllSessionsRequest.create(defaults),
    ...request,
  });
}

async function watchers(): Promise<ListWatchersResponse["watchers"]> {
  const list = api.admin.listWatchers.bind(api.admin);
  return (await invoke(list, ListWatchersRequest.create())).watchers;
}

describe("ListAuditEvents", () => {
  it("lists every state change of every method, with its caller (S-45)", async () => {
    const { token, session } = await api.create({ tenantId });
    const sessionId = session?.sessionId ?? "";
    await api.update({ sessionId, set: new Map([["plan", "gold"]]) });
    const rotated = await api.rotate({ token, trigger: RotationTrigger.PRIVILEGE_CHANGE });
    await api.revoke({ target: { $case: "token", value: rotated.token }, reasonAdmin: "stolen" });
    await api.revokeSubject({ tenantId });
    const anonymous = await api.create({ tenantId, subject: "" });
    await api.rotate({
      token: anonymous.token,
      trigger: RotationTrigger.LOGIN,
      bindSubject: "bob",
    });

    const found = await events();

    expect(found.map(({ method, subject, reason }) => [method, subject, reason]).sort()).toEqual(
      [
        [`${SERVICE}CreateSession`, "alice", RevocationReason.UNSPECIFIED],
        [`${SERVICE}UpdateSession`, "alice", RevocationReason.UNSPECIFIED],
        [`${SERVICE}RotateSession`, "alice", RevocationReason.UNSPECIFIED],
        [`${SERVICE}RevokeSession`, "alice", RevocationReason.UNSPECIFIED],
        [`${SERVICE}RevokeSubjectSessions`, "alice", RevocationReason.UNSPECIFIED],
        [`${SERVICE}CreateSession`, "", RevocationReason.UNSPECIFIED],
        [`${SERVICE}RotateSession`, "bob", RevocationReason.UNSPECIFIED],
        [`${SERVICE}RotateSession`, "", RevocationReason.REPLACED],
      ].sort(),
    );
    for (const event of found) {
      expect(event).toMatchObject({ caller: "local", tenantId, statusCode: status.OK });
      expect(event.revision).toBeDefined();
      expect(event.at).toBeDefined();
    }
    expect(found.find(({ method }) => method.endsWith("RevokeSession"))).toMatchObject({
      sessionId,
      reasonAdmin: "stolen",
    });
  });

  it("filters by subject, session and time", async () => {
    const alice = await api.create({ tenantId });
    await api.create({ tenantId, subject: "bob" });
    const sessionId = alice.session?.sessionId ?? "";

    expect(await events({ subject: "bob" })).toMatchObject([{ subject: "bob" }]);
    expect(await events({ sessionId })).toMatchObject([{ sessionId }]);
    const [event] = await events({ sessionId });
    const { seconds, nanos } = event?.at ?? { seconds: 0n, nanos: 0 };
    expect(await events({ sessionId, since: { seconds, nanos } })).toHaveLength(1);
    expect(await events({ sessionId, since: { seconds: seconds + 1n, nanos } })).toEqual([]);
  });

  it("lists events newest first across partitions, and paging skips none", async () => {
    const subjects = Array.from({ length: 40 }, (_, index) => `subject-${index}`);
    await Promise.all(subjects.map((subject) => api.create({ tenantId, subject })));

    const whole = await events({ pageSize: 500 });
    const paged: AuditEvent[] = [];
    let pageToken = "";
    do {
      const page = await audit({ pageSize: 7, pageToken });
      paged.push(...page.events);
      pageToken = page.nextPageToken;
    } while (pageToken !== "");

    const instants = whole.map(({ at }) => Number(at?.seconds) * 1e9 + (at?.nanos ?? 0));
    expect(whole).toHaveLength(40);
    expect(instants).toEqual(instants.toSorted((a, b) => b - a));
    expect(paged).toEqual(whole);
  });

  it("returns the same unfiltered events in small pages as in one page", async () => {
    const first = await audit({ tenantId: "", pageSize: 500 });
    const paged: AuditEvent[] = [];
    let pageToken = "";
    do {
      const page = await audit({ tenantId: "", pageSize: 3, pageToken });
      paged.push(...page.events);
      pageToken = page.nextPageToken;
    } while (pageToken !== "" && paged.length < first.events.length);

    expect(paged.slice(0, first.events.length)).toEqual(first.events);
  });

  it.each([
    ["page_size", { pageSize: 501 }],
    ["page_token", { pageToken: "nonsense" }],
    ["page_token", { pageToken: Buffer.from("1.1.48").toString("base64url") }],
    ["session_id", { sessionId: "nonsense" }],
    ["since", { since: { seconds: -1n, nanos: 0 } }],
  ])("rejects an invalid %s (S-24, S-43)", async (field, request) => {
    expect(await failure(audit(request))).toMatchObject({
      code: "INVALID_ARGUMENT",
      metadata: { field },
    });
  });
});

describe("ListWatchers", () => {
  it("lists an open stream, and a client that only syncs", async () => {
    const instanceId = randomUUID();
    const stream = api.revocations.watchRevocations(
      WatchRevocationsRequest.create({ clientName: "orders", instanceId, sdkVersion: "1.2.3" }),
    );
    stream.on("error", () => undefined);
    await new Promise((resolve) => stream.once("data", resolve));
    await api.sync({ clientName: "billing", instanceId, staleAllowed: true, staleAccepts: 2n });
    await api.sync({ clientName: "billing", instanceId, staleAllowed: true, staleAccepts: 1n });

    const ours = (await watchers()).filter((watcher) => watcher.instanceId === instanceId);
    stream.cancel();

    expect(ours).toMatchObject([
      { clientName: "orders", sdkVersion: "1.2.3", streaming: true, lastSyncAge: undefined },
      { clientName: "billing", streaming: false, staleAllowed: true, staleAccepts: 3n },
    ]);
    expect(ours[0]?.position).toHaveLength(16);
    expect(ours[1]?.position).toHaveLength(16);
    expect(ours[1]?.lastSyncAge).toBeDefined();
  });

  it("keeps pages of the longest names within gRPC's size limit, and lists each watcher once", async () => {
    const { api: freshApi } = await deployment.startAuthority();
    const name = "\u{1f9e5}".repeat(32);
    const instanceIds = Array.from({ length: 6000 }, (_, index) => `${index}`.padEnd(128, "x"));
    for (let from = 0; from < instanceIds.length; from += 250) {
      await Promise.all(
        instanceIds.slice(from, from + 250).map((instanceId) =>
          freshApi.sync({
            ...{ clientName: name, instanceId, sdkVersion: "x".repeat(64) },
            staleAccepts: 2n ** 32n - 1n,
          }),
        ),
      );
    }
    const list = freshApi.admin.listWatchers.bind(freshApi.admin);

    const first = await invoke(list, ListWatchersRequest.create({ pageSize: 1000 }));
    const all = [...first.watchers];
    let { nextPageToken: pageToken } = first;
    while (pageToken !== "") {
      const page = await invoke(list, ListWatchersRequest.create({ pageSize: 1000, pageToken }));
      all.push(...page.watchers);
      pageToken = page.nextPageToken;
    }

    expect(first.totalSize).toBe(5000);
    // The caller's least recently seen watchers are evicted.
    expect(all.map(({ instanceId }) => instanceId).sort()).toEqual(instanceIds.slice(1000).sort());
    // A page of 4,000 of the largest entries is below the default message limit of gRPC clients.
    const bytes = Math.max(...all.map((watcher) => Watcher.encode(watcher).finish().length));
    expect(4000 * bytes).toBeLessThan(4 * 1024 * 1024);
  });

  it("continues after the page token's position, even if watchers were added or removed", async () => {
    const { api: freshApi } = await deployment.startAuthority();
    for (const instanceId of ["b", "d", "f"]) await freshApi.sync({ clientName: "x", instanceId });
    const list = freshApi.admin.listWatchers.bind(freshApi.admin);

    const first = await invoke(list, ListWatchersRequest.create({ pageSize: 2 }));
    for (const instanceId of ["a", "e"]) await freshApi.sync({ clientName: "x", instanceId });
    const { nextPageToken: pageToken } = first;
    const second = await invoke(list, ListWatchersRequest.create({ pageSize: 2, pageToken }));

    expect(first.watchers).toMatchObject([{ instanceId: "b" }, { instanceId: "d" }]);
    expect(second.watchers).toMatchObject([{ instanceId: "e" }, { instanceId: "f" }]);
    expect([second.nextPageToken, second.totalSize]).toEqual(["", 5]);
  });

  it.each([
    ["page_size", { pageSize: 4001 }],
    ["page_token", { pageToken: "no token" }],
    ["page_token", { pageToken: "A".repeat(5000) }],
  ])("rejects an invalid %s (S-43)", async (field, request) => {
    const list = api.admin.listWatchers.bind(api.admin);

    expect(await failure(invoke(list, ListWatchersRequest.create(request)))).toMatchObject({
      code: "INVALID_ARGUMENT",
      metadata: { field },
    });
  });

  it.each([
    ["stale_accepts", { staleAccepts: 2n ** 32n }],
    ["deployment_id", { deploymentId: "x".repeat(129) }],
  ])("does not list a client whose Sync has an invalid %s (S-43)", async (field, request) => {
    expect(await failure(api.sync(request))).toMatchObject({
      code: "INVALID_ARGUMENT",
      metadata: { field },
    });
  });

  it("reports the last Sync of a client that also has a stream", async () => {
    const instanceId = randomUUID();
    const service = deployment.sdk(authority, { clientName: instanceId });
    await service.ready({ signal: AbortSignal.timeout(60_000) });

    const [watcher] = await eventually(async () => {
      const ours = (await watchers()).filter(({ clientName }) => clientName === instanceId);
      return ours.some(({ streaming }) => streaming) && ours;
    });
    await service.close();

    expect(watcher?.lastSyncAge).toBeDefined();
  });
});

describe("RevokeAllSessions", () => {
  it("ends every session of every tenant, with one event in each partition", async () => {
    const { token } = await api.create({ tenantId });
    const elsewhere = await api.create({ tenantId: `${tenantId}-b`, subject: "bob" });

    const reply = await revokeAll({ reasonAdmin: "keys leaked" });

    const { outcome } = await api.validate(token, { tenantId });
    const { outcome: other } = await api.validate(elsewhere.token, { tenantId: `${tenantId}-b` });
    expect([outcome, other]).toEqual([ValidationOutcome.REVOKED, ValidationOutcome.REVOKED]);
    expect(new Set(reply.revisions.map(({ partition }) => partition)).size).toBe(16);
    expect(reply.effectiveWithin).toBeDefined();
    const recorded = await events({ tenantId: "", pageSize: 16 });
    expect(recorded.filter(({ reasonAdmin }) => reasonAdmin === "keys leaked")).toHaveLength(16);
  });

  it("leaves later logins active, even if it is retried with the same request id", async () => {
    const requestId = randomUUID();
    await revokeAll({ requestId });
    const { token } = await api.create({ tenantId });

    await revokeAll({ requestId });

    const { outcome } = await api.validate(token, { tenantId });
    expect(outcome).toBe(ValidationOutcome.VALID);
  });

  it("does nothing without the confirmation phrase", async () => {
    const { token } = await api.create({ tenantId });

    for (const confirm of ["", "yes", "Revoke all sessions", "revoke all sessions "]) {
      expect(await failure(revokeAll({ confirm }))).toMatchObject({
        code: "INVALID_ARGUMENT",
        metadata: { field: "confirm" },
      });
    }
    const { outcome } = await api.validate(token, { tenantId });
    expect(outcome).toBe(ValidationOutcome.VALID);
  });

  it("succeeds only if every partition confirms, and otherwise reports an unknown outcome", async () => {
    let calls = 0;
    const { api: failingApi } = await deployment.startAuthority({
      createStore: wrappedStore({
        before: (method) => {
          if (method === "revokeScope" && ++calls === 16) {
            throw new StoreUnavailableError("away", "no");
          }
        },
      }),
    });
    const requestId = randomUUID();

    expect(await failure(revokeAll({ requestId }, failingApi.admin))).toMatchObject({
      code: "UNAVAILABLE",
      reason: "STORE_OUTCOME_UNKNOWN",
    });
    expect((await revokeAll({ requestId }, failingApi.admin)).revisions).toHaveLength(16);
  });
});

describe("SetIncidentMode", () => {
  const lasts = { seconds: 60n, nanos: 0 };

  it("stops session creation, and returns a retry delay", async () => {
    await setIncident({ lasts, stopCreating: true });

    // Every instance, including this one, learns the mode from its next pull.
    const refusal = await eventually(async () => await failure(api.create({ tenantId })));
    await setIncident({ lasts: { seconds: 0n, nanos: 0 } });
    await eventually(async () => (await api.create({ tenantId })).token !== "");

    expect(refusal).toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      metadata: { incident: "stop_creating" },
    });
    expect(refusal.retryAfterMs).toBeGreaterThan(0);
  });

  it("lowers the bound that a Sync grants, at the first Sync after it", async () => {
    const before = (await api.sync()).maxStaleness;
    const reply = await setIncident({ lasts, maxStaleness: { seconds: 1n, nanos: 0 } });
    const during = (await api.sync()).maxStaleness;
    await setIncident({ lasts: { seconds: 0n, nanos: 0 } });

    expect(before).toEqual({ seconds: 3n, nanos: 0 });
    expect(during).toEqual({ seconds: 1n, nanos: 0 });
    expect((await api.sync()).maxStaleness).toEqual({ seconds: 3n, nanos: 0 });
    // The old bound, plus both clocks' errors, plus the time that another instance may take to
    // learn the mode.
    expect(reply.effectiveWithin).toEqual({ seconds: 3n, nanos: 503_000_000 });
    expect(reply.endsAt).toBeDefined();
  });

  it("makes an SDK bypass its cache until the mode ends", async () => {
    const { token } = await api.create({ tenantId });
    const service = deployment.sdk(authority, { tenantId, clientName: "incident" });
    await warmCache(service, token);

    // One cache miss would not prove that the SDK knows the mode, because a late Sync causes one too.
    const { effectiveWithin } = await setIncident({ lasts, stopCaching: true });
    await sleep(effectiveWithin ? ceilMillis(effectiveWithin) : 0);
    const { cacheable } = await api.validate(token, { tenantId });
    const validationsBefore = await api.validCount();
    expect(await validationOutcome(service, token)).toBe("valid");
    expect(await api.validCount()).toBe(validationsBefore + 1);

    await setIncident({ lasts: { seconds: 0n, nanos: 0 } });
    await warmCache(service, token);
    await service.close();

    expect(cacheable).toBe(false);
  });

  it("rejects a mode that would raise the bound, never end or have no effect", async () => {
    const wrong: [string, Partial<SetIncidentModeRequest>][] = [
      ["lasts", { stopCaching: true }],
      ["lasts", { stopCaching: true, lasts: seconds(7n * 86_400n + 1n) }],
      ["lasts", { lasts: seconds(60n) }],
      ["max_staleness", { lasts, maxStaleness: seconds(4n) }],
      ["max_staleness", { lasts, maxStaleness: { seconds: 0n, nanos: 499_000_000 } }],
    ];
    for (const [field, request] of wrong) {
      expect(await failure(setIncident(request))).toMatchObject({
        code: "INVALID_ARGUMENT",
        metadata: { field },
      });
    }
  });
});

function seconds(value: bigint): { seconds: bigint; nanos: number } {
  return { seconds: value, nanos: 0 };
}
