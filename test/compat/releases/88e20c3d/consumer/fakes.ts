// In this release, an object may omit a member that was added after its type first appeared, and
// reading such a member does not yield `undefined`.

import assert from "node:assert/strict";

import type {
  ClientStatus,
  SessionClient,
  StatusCounters,
  TenantSessions,
  Validation,
  ValidResult,
} from "@coatcheck/client";
import { type Added, GetStatsRequest, type RevokeSessionResponse } from "@coatcheck/proto";

declare module "@coatcheck/client" {
  interface ValidResult {
    readonly ownNote?: string;
  }
  interface ClientStatus {
    readonly ownNote?: string;
  }
  interface StatusCounters {
    readonly ownNote?: string;
  }
}

export async function useFakes(client: SessionClient): Promise<void> {
  await fakeValidations(client);
  fakeStatus(client);
  assert.equal(client.status().ownNote ?? client.status().counters.ownNote, undefined);

  let request = GetStatsRequest.create({ days: 2 });
  const own: Added<{ days: number }> = request;
  assert.equal(own.days + 1, 3);
  request = {};
  assert.equal(GetStatsRequest.decode(GetStatsRequest.encode(request).finish()).days, 0);
  const response: Pick<RevokeSessionResponse, "found" | "recoveredSessionId"> = { found: true };
  assert.ok(response.found);
}

async function fakeValidations(client: SessionClient): Promise<void> {
  const { token, session } = await client.create({ subject: "ada" });
  const fields = { session, ageMs: 0, superseded: false, bindingWarnings: [] };
  const valid: ValidResult = { kind: "valid", source: "cache", ...fields };
  const fakes: Pick<SessionClient & TenantSessions, "validate" | "peek">[] = [
    client,
    client.tenant(session.tenantId),
    { validate: (...call) => client.validate(...call), peek: client.peek.bind(client) },
    { validate: (): Promise<Validation> => Promise.resolve(valid), peek: () => valid },
    {
      validate: (given, options) =>
        Promise.resolve({ ...valid, superseded: given === options?.tenantId }),
      peek: (given) => (given === null ? undefined : { kind: "valid", source: "cache", ...fields }),
    },
  ];
  for (const fake of fakes) assert.equal((await fake.validate(token)).kind, "valid");

  for (const method of ["validate", "validateAnyTenant", "peek"] as const) {
    assert.notEqual((await client[method](token))?.kind, "invalid");
  }
  for (const either of [client, client.tenant(session.tenantId)]) await either.validate(token);

  const mocked: Awaited<ReturnType<SessionClient["validate"]>> = {
    kind: "valid",
    source: "cache",
    ...fields,
  };
  const results = [await client.validate(token), await client.validateAnyTenant(token)];
  results.push(valid, mocked);
  let result = await client.validate(token);
  if (result.kind === "valid") assert.ok(result.holdsForMs >= 0);
  result = await ((): Promise<Validation> => Promise.resolve(valid))();
  assert.equal(result, valid);
}

function fakeStatus(client: SessionClient): void {
  let status = client.status();
  const { awaitedEnds, coveredTenants, counters: all, ...older } = status;
  const { refusalsReported, refusalsDropped, ...olderCounters } = all;
  assert.deepEqual([awaitedEnds.dropped, coveredTenants, refusalsDropped], [0, 1, 0]);
  assert.ok(refusalsReported >= 0);

  const counters: StatusCounters = olderCounters;
  const faked: ClientStatus = { ...older, counters };
  const fake: Pick<SessionClient, "status"> = { status: () => ({ ...older, counters }) };
  const mocked: ReturnType<SessionClient["status"]> = { ...older, counters: olderCounters };
  status = faked;
  assert.deepEqual([fake.status(), mocked], [status, status]);
}
