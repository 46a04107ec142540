import { toRpcError } from "#server/calls/status.ts";
import { CallerDirectory } from "#server/configuration/callers/caller-directory.ts";
import type { Role } from "#server/configuration/callers/caller.ts";
import { LoadShedder } from "#server/overload/shedding/load-shedder.ts";
import { Authentication } from "#server/rpc/auth/authentication.ts";
import { AdmissionControl } from "#server/rpc/pipeline/admission-control.ts";
import { UndecodableRequest } from "#server/rpc/validation/decode-errors.ts";
import { SessionServiceService, UpdateSessionRequest } from "@coatcheck/proto";
import { Metadata } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { hashOfKey, newServiceKey } from "../../../../kit/deployment/callers.ts";

const { path } = SessionServiceService.createSession;
const KEY = newServiceKey();

/** A call that fails every check, except as these fields override. */
interface CallInput {
  readonly request?: unknown;
  readonly key?: string;
  readonly role?: Role;
  readonly inFlight?: number;
}

/** Passes a unary call through admission control, and returns the reason for its refusal. */
function refusal(input: CallInput): string {
  const { request = new UndecodableRequest(), key = "", role = "auditor" } = input;
  const record = { name: "edge", roles: [role], tenants: undefined, uris: [], dnsNames: [] };
  const directory = new CallerDirectory([
    { ...record, serviceKeyHashes: [hashOfKey(KEY).slice("sha256:".length)] },
  ]);
  const limits = {
    callsInFlightMax: 1,
    callsPerCallerMax: 0,
    eventLoopDelayMaxMs: 0,
    storeWaitMaxMs: 1,
  };
  const shedder = new LoadShedder(limits, { delayMs: () => 0, storeWaitMs: () => 0 });
  for (let call = 0; call < (input.inFlight ?? 1); call += 1) shedder.enter(path, "other", 1);
  const admission = new AdmissionControl({
    connections: { claim: () => undefined },
    authentication: new Authentication(() => directory),
    shedder,
  });
  const metadata = new Metadata();
  metadata.set("authorization", `Bearer ${key}`);
  try {
    const caller = admission.admit(
      { metadata, getPath: () => path, getAuthContext: () => ({}) },
      request,
    );
    admission.acquireCapacity(path, request, caller.name);
    return "none";
  } catch (error) {
    const result = toRpcError(error);
    return result.details.metadata?.["shed"] === undefined ? result.reason : "shed";
  }
}

const DECODABLE = { request: { tenantId: "acme" } };
const KNOWN = { ...DECODABLE, key: KEY };
const ALLOWED: CallInput = { ...KNOWN, role: "issuer" };

describe("admission control", () => {
  it.each([
    ["2 (decoding)", {}, "INVALID_FIELD"],
    ["3 (authentication)", DECODABLE, "CALLER_UNKNOWN"],
    ["4 (authorization)", KNOWN, "CALLER_NOT_ALLOWED"],
    ["5 (load)", ALLOWED, "shed"],
  ])("runs check %s before the later checks", (_, input, reason) => {
    expect(refusal(input)).toBe(reason);
  });

  it.each([
    ["a renewal", true, { setPrivate: new Map([["a/heartbeat", "1"]]) }],
    ["a forced event", false, { removePrivate: ["a/heartbeat"], writeEvent: true }],
    ["a release", true, { removePrivate: ["a/heartbeat"], invalidateCaches: true }],
    ["a new lease", false, { setPrivate: new Map(Object.entries({ a: "1", "a/heartbeat": "1" })) }],
    ["another private write", false, { setPrivate: new Map([["a", "1"]]) }],
    ["a release with public data", false, { removePrivate: ["a/heartbeat"], remove: ["cart"] }],
  ])("under overload, admits %s of a refresher: %s", (_, isAdmitted, fields) => {
    const shedder = new LoadShedder(
      { callsInFlightMax: 100, callsPerCallerMax: 1, eventLoopDelayMaxMs: 1, storeWaitMaxMs: 1 },
      { delayMs: () => 10, storeWaitMs: () => 10 },
    );
    shedder.enter(SessionServiceService.revokeSession.path, "shop", 1);
    const admission = new AdmissionControl({
      connections: { claim: () => undefined },
      authentication: new Authentication(() => new CallerDirectory([])),
      shedder,
    });
    const request = { ...UpdateSessionRequest.decode(Buffer.alloc(0)), ...fields };

    const acquire = expect(() =>
      admission.acquireCapacity(SessionServiceService.updateSession.path, request, "shop"),
    );

    (isAdmitted ? acquire.not : acquire).toThrow("overloaded");
    expect(shedder.inFlight).toBe(isAdmitted ? 2 : 1);
  });

  it("admits a call that passes every check", () => {
    expect(refusal({ ...ALLOWED, inFlight: 0 })).toBe("none");
  });
});
