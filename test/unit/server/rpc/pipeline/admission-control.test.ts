import { CallerDirectory } from "#server/configuration/callers/caller-directory.js";
import type { Role } from "#server/configuration/callers/caller.js";
import { LoadShedder } from "#server/overload/shedding/load-shedder.js";
import { Authentication } from "#server/rpc/auth/authentication.js";
import { AdmissionControl } from "#server/rpc/pipeline/admission-control.js";
import { UndecodableRequest } from "#server/rpc/validation/decode-errors.js";
import { toRpcError } from "#server/rpc/wire/status.js";
import { SessionServiceService } from "@coatcheck/proto";
import { Metadata } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { hashOfKey, newServiceKey } from "../../../../kit/deployment/callers.js";

const { path } = SessionServiceService.createSession;
const KEY = newServiceKey();

/** A call that is wrong in every way, but for what is right of it. */
interface Asked {
  readonly request?: unknown;
  readonly key?: string;
  readonly role?: Role;
  readonly inFlight?: number;
}

/** Goes through admission control as a unary call does, and returns the reason it is refused for. */
function refusal(asked: Asked): string {
  const { request = new UndecodableRequest(), key = "", role = "auditor" } = asked;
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
  const overload = new LoadShedder(limits, { delayMs: () => 0, storeWaitMs: () => 0 });
  for (let call = 0; call < (asked.inFlight ?? 1); call += 1) overload.enter(path, "other", 1);
  const admission = new AdmissionControl({
    connections: { claim: () => undefined },
    authentication: new Authentication(() => directory),
    overload,
  });
  const metadata = new Metadata();
  metadata.set("authorization", `Bearer ${key}`);
  try {
    const caller = admission.admit(
      { metadata, getPath: () => path, getAuthContext: () => ({}) },
      request,
    );
    admission.enter(path, request, caller.name);
    return "none";
  } catch (error) {
    const told = toRpcError(error);
    return told.details.metadata?.["shed"] === undefined ? told.reason : "shed";
  }
}

const READABLE = { request: { tenantId: "acme" } };
const KNOWN = { ...READABLE, key: KEY };
const ALLOWED: Asked = { ...KNOWN, role: "issuer" };

describe("admission control", () => {
  it.each([
    ["2: readable", {}, "INVALID_FIELD"],
    ["3: identity", READABLE, "CALLER_UNKNOWN"],
    ["4: rights", KNOWN, "CALLER_NOT_ALLOWED"],
    ["5: load", ALLOWED, "shed"],
  ])("takes step %s, before the steps after it", (_, asked, reason) => {
    expect(refusal(asked)).toBe(reason);
  });

  it("lets in a call with which all is right", () => {
    expect(refusal({ ...ALLOWED, inFlight: 0 })).toBe("none");
  });
});
