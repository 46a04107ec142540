// The types that this release added, and the fakes that it accepts.

import assert from "node:assert/strict";

import type { DelegationTerms, SessionClient } from "@coatcheck/client";
import { coatcheck, type GrpcOptions } from "@coatcheck/client/grpc";
import {
  DelegateSessionRequest,
  DelegateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";

export async function useFakes(client: SessionClient): Promise<void> {
  const { token } = await client.create({ subject: "cy" });
  const terms: DelegationTerms = { audience: ["orders"] };
  const fake: Required<Pick<SessionClient, "delegate">> = {
    delegate: () => Promise.resolve({ kind: "delegated", token, validForMs: 1_000 }),
  };
  assert.equal((await fake.delegate(token, terms)).kind, "delegated");

  const options: GrpcOptions = {
    acceptDelegation: (call) => call.getAuthContext().transportSecurityType === "ssl",
    passive: ({ metadata }) => metadata.get("poll").length > 0,
  };
  assert.equal(typeof coatcheck(client, options), "function");

  const request: DelegateSessionRequest = {
    tenantId: "acme",
    token: token.reveal(),
    audience: ["orders"],
    lifetime: undefined,
  };
  const response: DelegateSessionResponse = {
    outcome: ValidationOutcome.REVOKED,
    delegationToken: "",
    validFor: undefined,
    ended: undefined,
  };
  const encoded = DelegateSessionRequest.encode(request).finish();
  assert.deepEqual(DelegateSessionRequest.decode(encoded), request);
  const decoded = DelegateSessionResponse.decode(DelegateSessionResponse.encode(response).finish());
  assert.deepEqual(decoded, response);
}
