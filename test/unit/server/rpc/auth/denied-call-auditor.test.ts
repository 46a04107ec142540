import { silentLog } from "#server/base/log.ts";
import { RpcError } from "#server/calls/status.ts";
import { LOCAL_CALLER } from "#server/configuration/callers/caller.ts";
import { DeniedCallAuditor } from "#server/rpc/auth/denied-call-auditor.ts";
import type { AuditTrail, DeniedCall } from "#server/store/audit-trail.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import { Metadata } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

const REFUSAL = new RpcError("CALLER_NOT_ALLOWED", "no");
const CALL = {
  metadata: new Metadata(),
  getPath: () => "/coatcheck.v1.SessionService/CreateSession",
  getAuthContext: () => ({}),
  getPeer: () => "192.0.2.7:1",
};

class Bench {
  readonly clock = new ManualClock();
  readonly appended: DeniedCall[] = [];
  isUnreachable = false;
  caller = "local";
  readonly denied: DeniedCallAuditor;

  constructor() {
    const trail: Pick<AuditTrail, "appendDenied"> = {
      appendDenied: (_partition, calls) => {
        if (this.isUnreachable) return Promise.reject(new StoreUnavailableError("away", "no"));
        this.appended.push(...calls);
        return Promise.resolve();
      },
    };
    const authentication = { identify: () => ({ ...LOCAL_CALLER, name: this.caller }) };
    this.denied = new DeniedCallAuditor({
      trail,
      clock: this.clock,
      log: silentLog,
      authentication,
    });
  }

  note(calls: number, request: object = { tenantId: "acme" }): void {
    for (let index = 0; index < calls; index += 1) this.denied.recordCall(CALL, request, REFUSAL);
  }

  /** Fills the queue of denied calls, using as many callers as that takes. */
  flood(): void {
    for (const caller of ["a", "b", "c", "d", "e"]) {
      this.caller = caller;
      this.note(64);
    }
  }

  async flush(): Promise<void> {
    this.clock.advance(100);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

let bench: Bench;

beforeEach(() => {
  bench = new Bench();
});

describe("denied calls", () => {
  it("are written in batches of 64, one every 100 ms, however many there are", async () => {
    bench.flood();

    expect(bench.appended).toHaveLength(0);
    await bench.flush();
    expect(bench.appended).toHaveLength(64);
    await bench.flush();
    expect(bench.appended).toHaveLength(128);
  });

  it("wait in a bounded queue, and the overflow is dropped and counted", async () => {
    bench.flood();

    expect(bench.denied.dropped).toBe(64);
    for (let round = 0; round < 6; round += 1) await bench.flush();
    expect(bench.appended).toHaveLength(256);
  });

  it("of one caller fill at most a quarter of the queue, so that a flood hides no other caller", async () => {
    bench.note(1_000);
    expect(bench.denied.dropped).toBe(1_000 - 64);
    bench.caller = "other";
    bench.note(1);

    await bench.flush();
    await bench.flush();
    expect(bench.appended.map(({ caller }) => caller)).toContain("other");
    // Writing a denied call frees its place in the queue.
    bench.caller = "local";
    bench.note(64);
    expect(bench.denied.dropped).toBe(1_000 - 64);
  });

  it("record a stream's tenant if it has only one, and the session id but never the token", async () => {
    bench.note(1, { tenantIds: ["globex"] });
    bench.note(1, { tenantIds: ["globex", "initech"] });
    bench.note(1, { target: { $case: "sessionId", value: "0a" } });
    bench.note(1, { target: { $case: "token", value: "cc1_secret" } });
    await bench.flush();

    expect(bench.appended.map(({ tenantId, sessionId }) => [tenantId, sessionId])).toEqual([
      ["globex", ""],
      ["", ""],
      ["", "0a"],
      ["", ""],
    ]);
  });

  it("are dropped and counted while the store is unreachable, and recorded again afterwards", async () => {
    bench.isUnreachable = true;
    bench.note(3);
    await bench.flush();

    bench.isUnreachable = false;
    bench.note(1);
    await bench.flush();

    expect(bench.denied.dropped).toBe(3);
    expect(bench.appended).toHaveLength(1);
  });

  it("have their unvalidated identifiers sanitized and truncated", async () => {
    bench.note(1, { tenantId: `a\r\nb${"x".repeat(1_000)}`, sessionId: 7 });
    await bench.flush();

    expect(bench.appended).toMatchObject([{ tenantId: `a??b${"x".repeat(124)}`, sessionId: "" }]);
  });

  it("are recorded only for authentication and authorization failures", async () => {
    bench.denied.recordCall(CALL, {}, new RpcError("INVALID_FIELD", "no"));
    bench.denied.recordCall(CALL, {}, new RpcError("RATE_LIMITED", "no"));
    bench.denied.recordCall(CALL, {}, new RpcError("CALLER_UNKNOWN", "no"));
    await bench.flush();

    expect(bench.appended).toMatchObject([{ statusCode: 16 }]);
  });
});

describe("the session id of a denied call", () => {
  it.each([
    [{ sessionId: "id" }],
    [{ sessionId: "", ownedSessionId: "id" }],
    [{ target: { $case: "sessionId", value: "id" } }],
    [{ target: { $case: "ownedSessionId", value: "id" } }],
  ])("is recorded from any request field that carries it: %j", async (request) => {
    bench.note(1, request);
    await bench.flush();

    expect(bench.appended).toMatchObject([{ sessionId: "id" }]);
  });

  it("is empty if the request had a token, which is never recorded", async () => {
    bench.note(1, { target: { $case: "token", value: "secret" } });
    await bench.flush();

    expect(bench.appended).toMatchObject([{ sessionId: "" }]);
  });
});
