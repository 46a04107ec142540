import type { SessionClient } from "@coatcheck/client";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import type { ValidationSummary } from "../../kit/services/messages.ts";
import { type ServiceProcess, startServiceProcess } from "../../kit/services/service-process.ts";
import { eventually } from "../../kit/time/eventually.ts";

/*
 * F-03, F-04, F-05, F-07, J-10: an SDK on a failing network between healthy processes. I1 must
 * hold: the cache accepts no session later than L after its revocation committed.
 */

const L_MS = 1_000;
/** 500 ppm of L is half a millisecond; the rest is this test's own polling. */
const SLACK_MS = 60;

let calls: TcpProxy;
let streams: TcpProxy;
let issuer: SessionClient;

beforeEach(async () => {
  const authority = await deployment.startAuthority({ maxStalenessMs: L_MS });
  calls = await deployment.startProxy(authority);
  streams = await deployment.startProxy(authority);
  issuer = deployment.sdk(authority);
});

/** The network faults that keep revocations from a client. */
const FAULTS: readonly { readonly name: string; readonly begin: () => void }[] = [
  {
    name: "the server's bytes are stalled, so that they arrive late and look new",
    begin: () => {
      calls.stall("server-to-client");
      streams.stall("server-to-client");
    },
  },
  {
    name: "the client's bytes are stalled",
    begin: () => {
      calls.stall("client-to-server");
      streams.stall("client-to-server");
    },
  },
  {
    name: "everything is dropped silently",
    begin: () => {
      calls.blackhole();
      streams.blackhole();
    },
  },
  {
    name: "every connection is reset",
    begin: () => {
      calls.cut();
      streams.cut();
    },
  },
];

describe.each(FAULTS)("while $name", ({ begin }) => {
  it("a revoked session leaves the cache within L, validations are unavailable, and then recover", async () => {
    const service = deployment.sdk(calls, { watchTarget: streams.address });
    await service.ready({ signal: AbortSignal.timeout(60_000) });
    const revoked = await issuer.create({ subject: "ada" });
    const other = await issuer.create({ subject: "bob" });
    const token = revoked.token.reveal();
    const otherToken = other.token.reveal();
    await warmCache(service, token);
    await warmCache(service, otherToken);

    begin();
    await issuer.revoke({ sessionId: revoked.session.sessionId });
    const committedAtMs = performance.now();
    const droppedAfterMs = await msUntilDropped(service, token, committedAtMs);

    expect(droppedAfterMs).toBeLessThanOrEqual(L_MS + SLACK_MS);
    await eventually(() => service.peek(otherToken) === undefined);
    expect(await validationOutcome(service, otherToken)).toBe("unavailable");

    calls.heal();
    streams.heal();
    await eventually(() => service.status().state === "fresh");
    expect(await validationOutcome(service, token)).toBe("revoked");
    expect(await validationOutcome(service, otherToken)).toBe("valid");
  });
});

describe("the stream alone", () => {
  it("does not keep the lease: with Sync blocked and the stream alive it lapses (F-07)", async () => {
    const service = deployment.sdk(calls, { watchTarget: streams.address });
    await service.ready({ signal: AbortSignal.timeout(60_000) });
    const { token } = await issuer.create({ subject: "ada" });
    await warmCache(service, token.reveal());
    await eventually(() => service.status().isStreaming);

    calls.cut();
    await eventually(() => service.peek(token) === undefined);

    expect(service.status()).toMatchObject({ state: "jeopardy", isStreaming: true });
  });
});

describe("a service process", () => {
  let service: ServiceProcess;

  beforeEach(async () => {
    service = await startServiceProcess("stopped", {
      target: calls.address,
      watchTarget: streams.address,
    });
  });

  afterEach(() => {
    service.kill();
  });

  it("that was stopped (SIGSTOP) for longer than L accepts nothing from the cache when it resumes (F-03)", async () => {
    const { token, session } = await issuer.create({ subject: "ada" });
    async function validate(): Promise<ValidationSummary> {
      return await service.call("validate", { token: token.reveal() });
    }
    await eventually(async () => (await validate()).source === "cache");
    // With the authority unreachable, only the cache could return a result.
    calls.stall("both");
    streams.stall("both");

    process.kill(service.pid, "SIGSTOP");
    await issuer.revoke({ sessionId: session.sessionId });
    const stoppedAtMs = performance.now();
    await eventually(() => performance.now() - stoppedAtMs > L_MS + SLACK_MS);
    process.kill(service.pid, "SIGCONT");

    expect(await validate()).toMatchObject({ kind: "unavailable" });
    calls.heal();
    streams.heal();
    await eventually(async () => (await validate()).outcome === "revoked");
  });
});
