import { RevocationReason, WatchRevocationsRequest } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { type SessionApi, failure } from "../../kit/clients/session-api.ts";
import {
  callersSection,
  keyedCaller,
  newServiceKey,
  type TestCaller,
} from "../../kit/deployment/callers.ts";
import type { Instance } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { TestWatch } from "./watch-client.ts";

// A reload changes a caller's permissions immediately, even on open streams (S-27, S-28).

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

  it.each(losses)("ends immediately if the caller loses %s", async (_, callers, refusal) => {
    const stream = await watch(reader);

    configure(...callers);
    const messagesBefore = stream.messages.length;
    await stream.ended;

    expect(stream.refusal).toMatchObject(refusal);
    // No message was sent after the change.
    expect(stream.messages.length).toBe(messagesBefore);
  });

  it("ends immediately if the caller loses a tenant that the stream named", async () => {
    const stream = await watch(reader, { tenantIds: BOTH });
    const unaffected = await watch(reader, { tenantIds: ["acme"] });

    configure({ ...reader, tenants: ["acme"] }, writer);
    await stream.ended;
    await endAll("acme", "alice");

    expect(stream.refusal).toMatchObject({ reason: "CALLER_NOT_ALLOWED" });
    await eventually(() => tenantsOf(unaffected).length === 1);
    expect(unaffected.refusal).toBeUndefined();
  });

  it.each([
    ["narrowed", ["acme"]],
    ["widened", "*" as const],
  ])(
    "must reconnect if it named no tenants and the caller's tenants are %s",
    async (_, tenants) => {
      const stream = await watch(reader);

      configure({ ...reader, tenants }, writer);
      await stream.ended;

      expect(stream.refusal).toMatchObject({ code: "UNAVAILABLE", reason: "DRAINING" });
    },
  );

  it("resumes from its position with the events that the caller may now see", async () => {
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
    // The position must also advance past hidden events, or the client could never become fresh.
    expect(new Map(synced.ranges.map(({ through }) => [through?.partition, through]))).toEqual(
      new Map(synced.heads.map((head) => [head.partition, head])),
    );
  });

  it("stays open if only other callers' rights change, and an SDK stays fresh", async () => {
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

  it("ends for the local caller when callers are first configured", async () => {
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
  it("is authorized again each time, even on an open connection", async () => {
    const api = apiOf(reader);
    const { token } = await apiOf(writer).create();
    await api.validate(token);

    configure({ ...reader, tenants: ["globex"] }, writer);

    expect(await failure(api.validate(token))).toMatchObject({ reason: "CALLER_NOT_ALLOWED" });
    expect(await failure(api.sync({ tenantIds: ["acme"] }))).toMatchObject({
      reason: "CALLER_NOT_ALLOWED",
    });
  });

  it("is authenticated by either key during a key rotation", async () => {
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
