// P-04: a validation refuses an anonymous session unless the call allows it.

import type { Validation } from "@coatcheck/client";
import { delegationHeaders } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import {
  ADA,
  delegated,
  rotated,
  startDelegating,
  UNBOUND,
} from "../../kit/deployment/delegation.ts";
import { SIGNED_HEADER, startSigning, usageOf } from "../../kit/deployment/signed-sessions.ts";
import { eventually } from "../../kit/time/eventually.ts";

const GUEST = { anonymous: true, device: ADA.device, attributes: { cart: "hat" } } as const;
const ALLOW = { ...UNBOUND, allowAnonymous: true };
/** It has no session, so no code can read the guest's data by mistake. */
const REFUSED = { kind: "invalid", outcome: "anonymous" };

async function start() {
  const started = await startDelegating();
  const { token, session } = await started.gateway.create(GUEST);
  return { ...started, guest: token, sessionId: session.sessionId };
}

function cartOf(result: Validation | undefined) {
  return result?.kind === "valid" ? result.session.attributes.get("cart") : result;
}

describe("a guest", () => {
  it("is refused by every method, on a cache miss and on a hit", async () => {
    const { connect, guest } = await start();
    const service = await connect("orders", { tenantIds: ["acme", "other"] });
    const acme = service.tenant("acme");

    expect(await service.validateAnyTenant(guest, UNBOUND)).toEqual(REFUSED);
    expect(await service.validateAnyTenant(guest, UNBOUND)).toEqual(REFUSED);
    expect(acme.peek(guest, UNBOUND)).toEqual(REFUSED);
    for (const options of [
      {},
      { allowAnonymous: false },
      { versionHint: 9 },
      { binding: ADA.device },
    ])
      expect(await acme.validate(guest, { ...UNBOUND, ...options })).toEqual(REFUSED);

    expect(service.status().counters.misses).toBe(1);
  });

  it("is accepted with allowAnonymous from the entry that a refusal has cached", async () => {
    const { orders, guest } = await start();
    await orders.validate(guest, UNBOUND);

    expect(orders.peek(guest, ALLOW)).toMatchObject({ kind: "valid", source: "cache" });
    expect(cartOf(await orders.validate(guest, ALLOW))).toBe("hat");
    expect(cartOf(await orders.validateAnyTenant(guest, ALLOW))).toBe("hat");
    expect(await orders.validate(guest, UNBOUND)).toEqual(REFUSED);
  });

  it.for([true, false])(
    "gets each call's own result from a shared miss: %s first",
    async (first) => {
      const { orders, guest } = await start();

      const calls = [first, !first].map((allowAnonymous) =>
        orders.validate(guest, { ...UNBOUND, allowAnonymous }),
      );

      expect(orders.status().inFlight).toBe(1);
      expect((await Promise.all(calls)).map(cartOf)).toEqual(
        first ? ["hat", REFUSED] : [REFUSED, "hat"],
      );
    },
  );

  it("gets a stale result only with allowAnonymous", async () => {
    const { authority, clock, orders, guest } = await start();
    const stale = { maxStaleOnErrorMs: 30_000 };
    await orders.validate(guest, ALLOW);
    await authority.close();
    await clock.advance(10_000);

    expect(await orders.validate(guest, { ...stale, ...UNBOUND })).toEqual(REFUSED);
    expect(orders.status().counters.staleAccepts).toBe(0);
    expect(await orders.validate(guest, { ...stale, ...ALLOW })).toMatchObject({ kind: "stale" });
  });

  it("is asked to log in and not to step up, but fails the audience and binding first", async () => {
    const { orders, guest } = await start();

    expect(await orders.validate(guest, { ...UNBOUND, requirements: { minAal: 2 } })).toEqual(
      REFUSED,
    );
    expect(await orders.validate(guest, { audienceClientIds: ["tv"] })).toMatchObject({
      outcome: "not-found",
    });
    expect(await orders.validate(guest, { binding: { userAgent: "curl" } })).toMatchObject({
      outcome: "binding-mismatch",
    });
  });

  it("is not reported to the authority as a refusal", async () => {
    const { orders, guest } = await start();
    await orders.validate(guest, UNBOUND);
    await orders.validate(guest, UNBOUND);

    await orders.close();

    expect(orders.status().counters).toMatchObject({ refusalsReported: 0, refusalsDropped: 0 });
  });

  it("can be delegated, and its delegation token needs the option too", async () => {
    const { gateway, orders, guest } = await start();
    const job = await delegated(gateway, guest);
    const accept = { acceptDelegation: true };

    expect(await orders.validate(job, accept)).toEqual(REFUSED);
    expect(orders.peek(job, accept)).toEqual(REFUSED);
    expect(cartOf(await orders.validate(job, { ...accept, ...ALLOW }))).toBe("hat");
  });

  it("is refused if a signed session fills the cache", async () => {
    const { admit, gateway, replica } = await startSigning();
    const { client } = await replica();
    const { token } = await gateway.create(GUEST);
    const headers: Record<string, string> = await delegationHeaders(await admit(token), {
      audience: ["orders"],
    });
    const job = headers["authorization"]?.replace("Bearer ", "");
    const options = { acceptDelegation: true, signedSession: headers[SIGNED_HEADER] };

    expect(await client.validate(job, options)).toEqual(REFUSED);
    expect(cartOf(await client.validate(job, { ...options, ...ALLOW }))).toBe("hat");
    expect(usageOf(client)).toEqual({ used: 1, misses: 0 });
  });

  it("keeps its cart through a stream, a rotation and a login", async () => {
    const { clock, gateway, orders, guest, sessionId } = await start();
    const carts: unknown[] = [];
    const { signal } = orders.follow(guest, {
      onAttributes: (attributes) => carts.push(attributes?.get("cart")),
    });
    await eventually(() => orders.peek(guest, ALLOW));

    await gateway.update(sessionId, { set: { cart: "coat" }, invalidateCaches: true });
    await eventually(() => carts.includes("coat"));
    const renewed = await rotated(gateway, guest, "periodic");
    await clock.advance(120_000);
    expect(cartOf(await orders.validate(renewed, ALLOW))).toBe("coat");
    // The retired token can no longer read the session, so the follower checks its token family.
    await gateway.update(sessionId, { set: { theme: "dark" }, invalidateCaches: true });
    await eventually(() => carts.includes(undefined) || signal.aborted);
    expect(signal.aborted).toBe(false);

    const login = await gateway.rotate(renewed, { trigger: "login", bindSubject: "ada" });

    expect(
      cartOf(await orders.validate(login.kind === "rotated" ? login.token : "", UNBOUND)),
    ).toBe("coat");
    await eventually(() => signal.aborted);
    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "rotated" });
  });
});
