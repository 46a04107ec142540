// The SDK's writes on their streams, at a real authority (P-111 to P-119).

import { constants, type ServerHttp2Stream } from "node:http2";

import type { SessionClientOptions } from "@coatcheck/client";
import { status } from "@grpc/grpc-js";
import { describe, expect, it, vi } from "vitest";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { endWith, type Forward, startMethodProxy } from "../../kit/network/method-proxy.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

function ignore(): void {
  // The test expects this failure.
}

function bufferRequest(stream: ServerHttp2Stream, forward: Forward): true {
  const chunks: Buffer[] = [];
  stream.on("data", (chunk: Buffer) => chunks.push(chunk));
  stream.on("end", () => forward().end(Buffer.concat(chunks)));
  return true;
}

async function start(client: Partial<SessionClientOptions> = {}, options: InstanceOptions = {}) {
  const intercept: Intercept = {};
  const authority = await deployment.startAuthority({
    createStore: wrappedStore(intercept),
    ...options,
  });
  const proxy = await startMethodProxy(authority.address);
  const sdk = deployment.sdk(proxy.address, client);
  /** Makes each kind of write once, and returns the distinct methods that the proxy saw. */
  async function writeAll(): Promise<string[]> {
    const { session, token } = await sdk.create({ subject: "ada" });
    await sdk.update(session.sessionId, { set: { plan: "gold" } });
    expect(await sdk.rotate(token, { trigger: "periodic" })).toMatchObject({ kind: "rotated" });
    expect(await sdk.revoke({ sessionId: session.sessionId })).toMatchObject({ found: true });
    await sdk.revokeSubject("ada");
    return [...new Set(proxy.methods)];
  }
  return { authority, proxy, sdk, intercept, writeAll };
}

const ISSUER = "StreamIssuerWrites";
const REVOKER = "StreamRevokerWrites";
const AS_ISSUER = ["CreateSession", "UpdateSession", "RotateSession"];
const AS_REVOKER = ["RevokeSession", "RevokeSubjectSessions"];

describe("the SDK's writes (P-111)", () => {
  it("travel on the stream of their role", async () => {
    const { writeAll } = await start();
    expect(await writeAll()).toEqual([ISSUER, REVOKER]);
  });

  it("include activity reports", async () => {
    const { sdk, proxy } = await start({ touchFlushMs: 100 });
    // A touch is due after a quarter of the idle timeout.
    const { token } = await sdk.create({ subject: "ada", idleTimeoutMs: 4_000 });
    await eventually(async () => {
      await sdk.validate(token);
      return sdk.status().counters.touchesReported > 0;
    });
    expect(proxy.methods).toContain("StreamValidatorWrites");
    expect(proxy.methods).not.toContain("TouchSessions");
  });

  it("are unary calls with `batching: false`", async () => {
    const { writeAll } = await start({ batching: false });
    expect(await writeAll()).toEqual([...AS_ISSUER, ...AS_REVOKER]);
  });

  it.each([true, false])("are each sent once (P-139, batching: %s)", async (batching) => {
    const { writeAll, proxy } = await start({ batching });
    await writeAll();
    await writeAll();
    const unary = proxy.methods.filter((method) => !method.startsWith("Stream"));
    const once = batching ? [] : [...AS_ISSUER, ...AS_REVOKER];
    expect(unary).toEqual([...once, ...once]);
  });

  it("are unary calls if they are large, and then fail alone", async () => {
    const { sdk, proxy } = await start();
    const attributes = Object.fromEntries([1, 2, 3, 4, 5].map((key) => [key, "x".repeat(60_000)]));

    const results = await Promise.allSettled([
      sdk.create({ subject: "ada" }),
      sdk.create({ subject: "bob", attributes }),
    ]);

    expect(results).toMatchObject([
      { status: "fulfilled" },
      { reason: { reason: "invalid-field", applied: "no" } },
    ]);
    expect(proxy.methods.toSorted()).toEqual(["CreateSession", ISSUER]);
  });

  it("can be cancelled with a signal", async () => {
    const { sdk, intercept } = await start();
    const controller = new AbortController();
    intercept.before = async () => {
      controller.abort();
      await new Promise(ignore);
    };

    await expect(sdk.create({ subject: "ada", signal: controller.signal })).rejects.toMatchObject({
      reason: "cancelled",
      applied: "unknown",
    });
  });

  it("carry the current service key", async () => {
    let serviceKey = newServiceKey();
    const configuration = callersSection([
      { name: "web", roles: ["issuer"], tenants: "*", key: serviceKey },
    ]);
    const { sdk } = await start({ serviceKey: () => serviceKey }, { configuration });
    await sdk.create({ subject: "ada" });

    serviceKey = newServiceKey();

    await expect(sdk.create({ subject: "ada" })).rejects.toMatchObject({
      reason: "caller-unknown",
      applied: "no",
    });
  });
});

describe("a write whose stream breaks (P-113)", () => {
  it("takes effect once, although its first result was lost", async () => {
    const { sdk, proxy, intercept } = await start();
    const { session } = await sdk.create({ subject: "ada" });
    await sdk.close();
    const writer = deployment.sdk(proxy.address);
    const writes: string[] = [];
    proxy.interfere = (stream, forward) => {
      proxy.interfere = undefined;
      stream.pipe(forward(true));
      intercept.after = (method) => {
        writes.push(method);
        if (writes.includes("create") && writes.includes("update"))
          stream.close(constants.NGHTTP2_INTERNAL_ERROR);
      };
      return true;
    };

    const [created, updated] = await Promise.all([
      writer.create({ subject: "bob" }),
      writer.update(session.sessionId, { set: { a: "b" }, expectedVersion: session.version }),
    ]);

    expect(writes.filter((method) => method === "create")).toHaveLength(2);
    expect((await writer.list("bob")).sessions).toMatchObject([
      { sessionId: created.session.sessionId },
    ]);
    expect(updated.session.version).toBe(session.version + 1);
  });
});

describe("a refused write stream (P-117)", () => {
  it("is not tried again for each write, if the authority has turned it off", async () => {
    const logger = { info: vi.fn(), warn: vi.fn() };
    const { proxy, writeAll } = await start({ logger }, { noWriteStreams: true });

    await writeAll();

    expect(proxy.methods).toEqual([ISSUER, ...AS_ISSUER, REVOKER, ...AS_REVOKER]);
    expect(logger.info).toHaveBeenCalledWith(expect.stringContaining(ISSUER), {
      reason: "not-implemented",
    });
  });

  it.each([
    { code: status.PERMISSION_DENIED, applied: "no" },
    { code: status.UNKNOWN, applied: "unknown" },
  ])("leaves `applied` at $applied after a proxy's status $code", async ({ code, applied }) => {
    const { sdk, proxy } = await start();
    proxy.interfere = (stream) => endWith(stream, code);

    await expect(sdk.create({ subject: "ada", policy: "missing" })).rejects.toMatchObject({
      reason: "unknown-policy",
      applied,
    });
  });

  it("is given up behind a proxy that buffers whole requests, and no write fails", async () => {
    const { sdk, proxy } = await start();
    proxy.interfere = bufferRequest;

    while (!proxy.methods.includes("CreateSession")) await sdk.create({ subject: "ada" });

    expect(proxy.methods[0]).toBe(ISSUER);
  });

  it("is given up behind such a proxy if the deadline is shorter than the wait for it", async () => {
    const { sdk, proxy } = await start({ deadlineMs: 300 });
    proxy.interfere = bufferRequest;

    while (!proxy.methods.includes("CreateSession"))
      await sdk.create({ subject: "ada" }).catch(ignore);

    expect(proxy.methods[0]).toBe(ISSUER);
  });

  it("does not make queued writes wait for such a proxy again", async () => {
    const { sdk, proxy } = await start();
    proxy.interfere = bufferRequest;

    await Promise.all(Array.from({ length: 50 }, (_, n) => sdk.create({ subject: `user-${n}` })));

    expect(proxy.methods).toContain("CreateSession");
  });

  it("that a proxy ends without a response applies its write once", async () => {
    const { sdk, proxy, intercept } = await start();
    proxy.interfere = (stream, forward) => {
      intercept.after = (method) => {
        if (method === "create" && !stream.headersSent) endWith(stream, status.OK);
      };
      stream.pipe(forward(true));
      return true;
    };

    const { session } = await sdk.create({ subject: "ada" });

    expect((await sdk.list("ada")).sessions).toMatchObject([{ sessionId: session.sessionId }]);
  });

  it("that cannot connect fails each write under the name of its own method", async () => {
    const sdk = deployment.sdk(`127.0.0.1:${await freePort()}`);

    await expect(sdk.create({ subject: "ada" })).rejects.toThrow(/^CreateSession failed/);
  });
});

describe("the SDK's revocations (P-119)", () => {
  it("are not delayed by hundreds that wait for `everywhere`", async () => {
    const { sdk, intercept } = await start({}, { maxStalenessMs: 60_000 });
    const [first, second] = await Promise.all([
      sdk.create({ subject: "ada" }),
      sdk.create({ subject: "bob" }),
    ]);
    const allCommitted = Promise.withResolvers<undefined>();
    let commits = 0;
    intercept.after = (method) => {
      if (method === "revoke" && ++commits === 600) allCommitted.resolve(undefined);
    };
    const waits = Array.from({ length: 600 }, () =>
      sdk.revoke({ token: first.token }, { propagation: "everywhere", deadlineMs: 120_000 }),
    );
    const settled = Promise.allSettled(waits);

    await allCommitted.promise;
    expect(await sdk.revoke({ token: second.token })).toMatchObject({ found: true });

    await sdk.close();
    expect(await settled).toMatchObject(
      Array(600).fill({ reason: { reason: "closed", applied: "unknown" } }),
    );
  });
});
