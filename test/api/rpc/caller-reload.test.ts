import { RevocationReason, WatchRevocationsRequest } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { type SessionApi, failure } from "../../kit/clients/session-api.js";
import {
  callersSection,
  keyedCaller,
  newServiceKey,
  type TestCaller,
} from "../../kit/deployment/callers.js";
import type { Instance } from "../../kit/deployment/deployment.js";
import { deployment } from "../../kit/deployment/vitest.js";
import { eventually } from "../../kit/time/eventually.js";
import { TestWatch } from "./watch-client.js";

// Shows that a caller may do what the configuration says now, on open streams too (S-27, S-28).

const BOTH = ["acme", "globex"];
const ROLES = ["issuer", "validator", "revoker"];
const reader = keyedCaller("reader", ["validator"], BOTH);
const writer = keyedCaller("writer", ROLES, "*");

let authority: Instance;

beforeEach(async () => {
  authority = await deployment.startAuthority({ configuration: callersSection([reader, writer]) });
});

function apiOf({ key }: TestCaller): SessionApi {
  return deployment.api(authority, { serviceKey: key });
}

async function watch(
  caller: TestCaller,
  request: Partial<WatchRevocationsRequest> = {},
): Promise<TestWatch> {
  const { revocations } = apiOf(caller);
  const stream = new TestWatch(
    revocations.watchRevocations(WatchRevocationsRequest.fromPartial(request)),
  );
  deployment.defer(() => {
    stream.call.cancel();
  });
  await eventually(() => stream.kinds().includes("opened") || stream.refusal !== undefined);
  return stream;
}

function configure(...callers: readonly TestCaller[]): void {
  authority.reconfigure(callersSection(callers));
}

function tenantsOf(stream: TestWatch): string[] {
  return stream.messages.flatMap(({ body }) =>
    body?.$case === "batch" ? body.value.events.map(({ tenantId }) => tenantId) : [],
  );
}

async function endAll(tenantId: string, subject: string): Promise<void> {
  const api = apiOf(writer);
  await api.create({ tenantId, subject });
  await api.revokeSubject({ tenantId, subject, reason: RevocationReason.ADMIN });
}

describe("an open stream of a caller whose rights a reload changes", () => {
  const losses: [string, TestCaller[], object][] = [
    ["its role", [{ ...reader, roles: ["issuer"] }, writer], { reason: "CALLER_NOT_ALLOWED" }],
    ["its key", [{ ...reader, key: newServiceKey() }, writer], { reason: "CALLER_UNKNOWN" }],
    ["its place in the file", [writer], { reason: "CALLER_UNKNOWN" }],
  ];

  it.each(losses)("ends at once where it loses %s", async (_, callers, refusal) => {
    const stream = await watch(reader);

    configure(...callers);
    const told = stream.messages.length;
    await stream.ended;

    expect(stream.refusal).toMatchObject(refusal);
    // Nothing that was sent after the change was on its way.
    expect(stream.messages.length).toBe(told);
  });

  it("ends at once where a tenant that it named is not its own any more", async () => {
    const stream = await watch(reader, { tenantIds: BOTH });
    const kept = await watch(reader, { tenantIds: ["acme"] });

    configure({ ...reader, tenants: ["acme"] }, writer);
    await stream.ended;
    await endAll("acme", "alice");

    expect(stream.refusal).toMatchObject({ reason: "CALLER_NOT_ALLOWED" });
    await eventually(() => tenantsOf(kept).length === 1);
    expect(kept.refusal).toBeUndefined();
  });

  it.each([
    ["narrowed", ["acme"]],
    ["widened", "*" as const],
  ])("is to reconnect where the tenants that it did not name are %s", async (_, tenants) => {
    const stream = await watch(reader);

    configure({ ...reader, tenants }, writer);
    await stream.ended;

    expect(stream.refusal).toMatchObject({ code: "UNAVAILABLE", reason: "DRAINING" });
  });

  it("resumes with its position, and gets from there on what it may see now", async () => {
    const { heads, deploymentId } = await apiOf(reader).sync();
    const first = await watch(reader, { position: heads, deploymentId });
    await endAll("globex", "before");
    await eventually(() => tenantsOf(first).length === 1);

    configure({ ...reader, tenants: ["acme"] }, writer);
    await first.ended;
    await endAll("globex", "after");
    await endAll("acme", "after");
    const resumed = await watch(reader, { position: heads, deploymentId });
    await eventually(() => tenantsOf(resumed).length > 0);
    const synced = await apiOf(reader).sync({ position: heads, deploymentId });

    expect(tenantsOf(first)).toEqual(["globex"]);
    expect(tenantsOf(resumed)).toEqual(["acme"]);
    expect(synced.events.map(({ tenantId }) => tenantId)).toEqual(["acme"]);
    // An event that it may not see is covered all the same, or it could never be fresh.
    expect(new Map(synced.ranges.map(({ through }) => [through?.partition, through]))).toEqual(
      new Map(synced.heads.map((head) => [head.partition, head])),
    );
  });

  it("goes on where only others' rights change, and an SDK stays fresh", async () => {
    const stream = await watch(reader);
    const service = deployment.sdk(authority, { serviceKey: reader.key });
    await service.ready();
    await eventually(() => service.status().isStreaming);

    configure(reader, { ...writer, tenants: BOTH });
    await endAll("acme", "alice");
    await eventually(() => tenantsOf(stream).length === 1);

    expect(stream.refusal).toBeUndefined();
    expect(service.status()).toMatchObject({ state: "fresh", isStreaming: true });
  });

  it("is where callers are configured for the first time the local caller's no more", async () => {
    const { api, reconfigure } = await deployment.startAuthority({ configuration: "policies: {}" });
    const stream = new TestWatch(
      api.revocations.watchRevocations(WatchRevocationsRequest.fromPartial({})),
    );
    await eventually(() => stream.kinds().includes("opened"));

    reconfigure(callersSection([writer]));
    await stream.ended;

    expect(stream.refusal).toMatchObject({ code: "UNAUTHENTICATED", reason: "CALLER_UNKNOWN" });
    expect(await failure(api.sync())).toMatchObject({ reason: "CALLER_UNKNOWN" });
  });
});

describe("a unary call", () => {
  it("is asked about anew each time, on a connection that stays open", async () => {
    const api = apiOf(reader);
    const { token } = await apiOf(writer).create();
    await api.validate(token);

    configure({ ...reader, tenants: ["globex"] }, writer);

    expect(await failure(api.validate(token))).toMatchObject({ reason: "CALLER_NOT_ALLOWED" });
    expect(await failure(api.sync({ tenantIds: ["acme"] }))).toMatchObject({
      reason: "CALLER_NOT_ALLOWED",
    });
  });

  it("is known by each of two keys while one is exchanged for the other", async () => {
    const successor = newServiceKey();
    const section = callersSection([reader, writer]) as { callers: object[] };
    const both = callersSection([{ ...reader, key: successor }]) as {
      callers: { service_key_hashes: string[] }[];
    };
    const [entry] = section.callers as { service_key_hashes: string[] }[];
    entry?.service_key_hashes.push(...(both.callers[0]?.service_key_hashes ?? []));
    authority.reconfigure(section);

    expect((await apiOf(reader).sync()).heads).toHaveLength(16);
    expect((await apiOf({ ...reader, key: successor }).sync()).heads).toHaveLength(16);
  });
});
