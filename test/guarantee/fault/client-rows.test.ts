import type { SessionClient, Token, Validation } from "@coatcheck/client";
import { beforeEach, describe, expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import type { Instance } from "../../kit/deployment/deployment.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";

/*
 * The client's rows of docs/internals/faults.md, between healthy processes: replies that an event
 * overtakes, an unreachable stream or authority, and a blocked event loop.
 */

const L_MS = 2_000;
/** Allows for this test's polling, and for the clock drift ρ. */
const SLACK_MS = 60;

let authority: Instance;
let calls: TcpProxy;
let streams: TcpProxy;
let issuer: SessionClient;
let service: SessionClient;

beforeEach(async () => {
  authority = await deployment.startAuthority({ maxStalenessMs: L_MS });
  calls = await deployment.startProxy(authority);
  streams = await deployment.startProxy(authority);
  issuer = deployment.sdk(authority);
  service = deployment.sdk(calls, { watchTarget: streams.address });
  await service.ready({ signal: AbortSignal.timeout(60_000) });
  await eventually(() => service.status().isStreaming);
});

/** Starts a validation, and returns once its response is stalled in the proxy. */
async function holdResponse(token: Token): Promise<{ readonly response: Promise<Validation> }> {
  const sent = calls.bytes["client-to-server"];
  calls.stall("server-to-client");
  const response = service.validate(token);
  await eventually(() => calls.bytes["client-to-server"] > sent);
  // After two round trips on another connection, the authority has processed the validation.
  await issuer.list("nobody");
  await issuer.list("nobody");
  return { response };
}

/** Resolves when the service receives the next revocation. */
async function nextRevocation(): Promise<void> {
  await new Promise<void>((resolve) => {
    const stop = service.onRevoked(() => {
      stop();
      resolve();
    });
  });
}

describe("a delayed reply", () => {
  it("does not revive a session whose revocation overtook it (F-08, J-14)", async () => {
    const { token, session } = await issuer.create({ subject: "ada" });
    const held = await holdResponse(token);
    const revocationReceived = nextRevocation();
    await issuer.revoke({ sessionId: session.sessionId });
    await revocationReceived;
    calls.heal();

    expect(await held.response).toMatchObject({ kind: "invalid", outcome: "revoked" });
    expect(service.status().entries).toBe(0);
  });

  it("is discarded if it arrives later than L (F-08)", async () => {
    const { token, session } = await issuer.create({ subject: "ada" });
    streams.cut();
    const held = await holdResponse(token);
    await issuer.revoke({ sessionId: session.sessionId });

    expect((await held.response).kind).toBe("unavailable");
    const givenUpAtMs = performance.now();
    await eventually(() => performance.now() - givenUpAtMs > L_MS);
    calls.heal();
    await eventually(() => service.status().state === "fresh");

    expect(service.peek(token)?.kind).not.toBe("valid");
    expect(await validationOutcome(service, token.reveal())).toBe("revoked");
  });

  it("is rejected if its subject was revoked, even a subject that the cache has never seen (F-09)", async () => {
    const { token } = await issuer.create({ subject: "ada" });
    const held = await holdResponse(token);
    const revocationReceived = nextRevocation();
    await issuer.revokeSubject("ada");
    await revocationReceived;
    calls.heal();

    expect(await held.response).toMatchObject({ kind: "invalid", outcome: "revoked" });
    expect(service.status().entries).toBe(0);
  });

  it("keeps nothing open once the client is closed", async () => {
    const { token } = await issuer.create({ subject: "ada" });
    const held = await holdResponse(token);
    const closing = service.close();

    expect(await held.response).toEqual({ kind: "unavailable", reason: "closed" });
    await closing;
    await eventually(() => streams.connectionCount === 0);
  });
});

describe("a login right after the subject was logged out everywhere", () => {
  it("is valid and cached, while the earlier sessions are revoked (F-10, I11)", async () => {
    const before = await issuer.create({ subject: "ada" });
    await warmCache(service, before.token.reveal());
    for (let logins = 0; logins < 20; logins += 1) {
      const revocationReceived = nextRevocation();
      await issuer.revokeSubject("ada");
      const after = await issuer.create({ subject: "ada" });
      expect(await validationOutcome(service, after.token.reveal())).toBe("valid");
      await revocationReceived;
      await warmCache(service, after.token.reveal());
      expect(await validationOutcome(service, before.token.reveal())).toBe("revoked");
    }
  });
});

describe("without the stream", () => {
  it("Sync alone keeps the cache fresh and drops what was revoked within L (F-06)", async () => {
    const { token, session } = await issuer.create({ subject: "ada" });
    const other = await issuer.create({ subject: "bob" });
    await warmCache(service, token.reveal());
    await warmCache(service, other.token.reveal());
    streams.cut();
    await eventually(() => !service.status().isStreaming);

    await issuer.revoke({ sessionId: session.sessionId });
    const droppedAfterMs = await msUntilDropped(service, token.reveal(), performance.now());

    expect(droppedAfterMs).toBeLessThanOrEqual(L_MS + SLACK_MS);
    expect(service.status().state).toBe("fresh");
    expect(service.peek(other.token)?.kind).toBe("valid");
  });
});

describe("an idle system", () => {
  it("keeps every partition fresh, and delivers the next revocation in time (F-16)", async () => {
    const { token, session } = await issuer.create({ subject: "ada" });
    await warmCache(service, token.reveal());
    const { resets, syncFailures } = service.status().counters;
    const states = new Set<string>();
    const quietSinceMs = performance.now();
    await eventually(() => {
      for (const { state } of service.status().partitions) states.add(state);
      return performance.now() - quietSinceMs > 2 * L_MS;
    });
    expect([...states]).toEqual(["fresh"]);

    await issuer.revoke({ sessionId: session.sessionId });
    const droppedAfterMs = await msUntilDropped(service, token.reveal(), performance.now());
    expect(droppedAfterMs).toBeLessThanOrEqual(L_MS + SLACK_MS);
    expect(service.status().counters).toMatchObject({ resets, syncFailures });
  });
});

describe("an authority that cannot be reached for a while", () => {
  it("logs no user out, and the client recovers by itself (F-29)", async () => {
    const tokens: string[] = [];
    for (let index = 0; index < 50; index += 1) {
      tokens.push((await issuer.create({ subject: `user-${index}` })).token.reveal());
    }
    for (const token of tokens) await warmCache(service, token);
    const follows = tokens.map((token) => service.follow(token));
    calls.cut();
    streams.cut();
    // An entry's own lease may outlast its partition's.
    await eventually(() => tokens.every((token) => service.peek(token) === undefined));

    const during = await Promise.all(
      tokens.map(async (token) => await validationOutcome(service, token)),
    );
    expect(new Set(during)).toEqual(new Set(["unavailable"]));
    calls.heal();
    streams.heal();
    await eventually(() => service.status().state === "fresh");

    // The resume has no gap, so the cache serves again without 50 requests to the authority.
    const after = tokens.map((token) => service.peek(token)?.kind);
    expect(new Set(after)).toEqual(new Set(["valid"]));
    expect(follows.filter(({ signal }) => signal.aborted)).toEqual([]);
  });
});

describe("a connection that is followed", () => {
  it("is closed once its session can no longer be proven valid", async () => {
    const { token, session } = await issuer.create({ subject: "ada" });
    const cutOff = deployment.sdk(calls, { followUnprovenMaxMs: 1_000 });
    await cutOff.ready({ signal: AbortSignal.timeout(60_000) });
    const { signal } = cutOff.follow(token);
    await warmCache(cutOff, token.reveal());

    calls.blackhole();
    await issuer.revoke({ sessionId: session.sessionId });
    await eventually(() => signal.aborted);

    expect(signal.reason).toEqual({ kind: "unavailable", reason: "timeout" });
  });
});

describe("an event loop that is blocked for 5 s", () => {
  it("accepts nothing from the cache when it resumes, even before it reads the event (J-04)", async () => {
    const { address } = await deployment.startAuthorityProcess({
      env: { COATCHECK_CONFIG: undefined },
    });
    const blocked = deployment.sdk(address);
    await blocked.ready({ signal: AbortSignal.timeout(60_000) });
    const { token, session } = await blocked.create({ subject: "ada" });
    await warmCache(blocked, token.reveal());
    const revoker = deployment.startChild("test/guarantee/fault/revoke-later.ts", {
      args: [address, session.sessionId, "200"],
    });
    await revoker.waitForLine(/ready/);

    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5_000);

    // The event is still unread in a socket buffer.
    expect(blocked.status().tombstones).toBe(0);
    expect(blocked.peek(token)).toBeUndefined();
    expect(await validationOutcome(blocked, token.reveal())).not.toBe("valid");
    await eventually(async () => (await validationOutcome(blocked, token.reveal())) === "revoked");
    await revoker.waitForLine(/revoked/);
  });
});

describe("a service's memory", () => {
  it("holds no token after 10,000 validations, and nothing keeps the process alive (S-20, B-17)", async () => {
    const probe = deployment.startChild("test/guarantee/fault/heap-probe.ts", {
      args: [authority.address, "1000"],
      nodeArgs: ["--expose-gc"],
    });
    const exit = await probe.exited;

    expect(exit, probe.stderr).toEqual({ code: 0, signal: null });
    expect(JSON.parse(probe.stdout)).toMatchObject({ found: 1, keepsOwn: true });
  });
});
