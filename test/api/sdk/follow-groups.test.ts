// Revokes groups of sessions at a real authority, while another client follows them.

import type { SessionClient, Validation } from "@coatcheck/client";
import { expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

async function start() {
  const authority = await deployment.startAuthority({
    configuration: { policies: { default: { rotation_grace: "0s" } } },
  });
  const [issuer, service] = [deployment.sdk(authority), deployment.sdk(authority)];
  await service.ready();
  async function follow(subject: string) {
    const { token, session } = await issuer.create({ subject });
    await warmCache(service, token.reveal());
    return { token, sessionId: session.sessionId, signal: service.follow(token).signal };
  }
  return { issuer, service, follow };
}

async function outcomeOf({ signal }: { readonly signal: AbortSignal }): Promise<string> {
  await eventually(() => signal.aborted);
  const reason = signal.reason as Validation;
  return reason.kind === "invalid" ? reason.outcome : reason.kind;
}

function countCalls(service: SessionClient): number {
  return service.status().counters.misses;
}

it("ends a subject's followers without a call, but not the exempt one or a later login", async () => {
  const { issuer, service, follow } = await start();
  const [rotated, exempt] = [await follow("ada"), await follow("ada")];
  await issuer.rotate(rotated.token, { trigger: "periodic" });
  const calls = countCalls(service);

  await issuer.revokeSubject("ada", { exceptSessionId: exempt.sessionId });

  expect(await outcomeOf(rotated)).toBe("revoked");
  expect(countCalls(service)).toBe(calls);
  const later = await follow("ada");
  expect([exempt.signal.aborted, later.signal.aborted]).toEqual([false, false]);
});

it("ends all of a tenant's followers without a call", async () => {
  const { issuer, service, follow } = await start();
  const follows = await Promise.all(Array.from({ length: 40 }, (_, user) => follow(`user${user}`)));
  const calls = countCalls(service);

  await issuer.revokeTenant();

  expect(new Set(await Promise.all(follows.map(outcomeOf)))).toEqual(new Set(["revoked"]));
  expect(countCalls(service)).toBe(calls);
});
