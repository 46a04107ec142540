import {
  delegationHeaders,
  delegationToken,
  forwardingHeaders,
  type GateOptions,
  type RequestSession,
} from "@coatcheck/client/http";
import { describe, expect, it, vi } from "vitest";

import { gateOf, startDelegating } from "../../kit/deployment/delegation.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, connect, FRAMEWORKS, openSite, startApplication } from "./site.ts";

const DEVICE = { ipAddress: "203.0.113.7", userAgent: "Firefox", deviceId: "laptop" };
const TERMS = { audience: ["orders"] };

/** Logs a device-bound user in at a gateway, and starts a service with a cache of its own. */
async function start(
  framework = onNode,
  options: GateOptions<unknown> = { acceptDelegation: true },
) {
  const { browser, authority, clock } = await openSite(onNode, { binding: () => DEVICE });
  const sessions = connect(authority.address, clock);
  await sessions.ready();
  const service = new Browser([await startApplication(framework, sessions, options)]);
  await browser.logIn({ policy: "bound" });
  let headers: Record<string, string> = {};
  await browser.post(async (coatcheck) => (headers = await delegationHeaders(coatcheck, TERMS)));
  return { browser, service, headers };
}

it.for(FRAMEWORKS)(
  "a service in %s accepts a delegation token only by option",
  async ([, framework]) => {
    let isAccepted: unknown = true;
    const { service, headers } = await start(framework, { acceptDelegation: () => isAccepted });

    expect((await service.get("user", { headers })).is).toBe("200 ada");
    for (isAccepted of [false, Promise.resolve(false)])
      expect((await service.get("user", { headers })).is).toBe("401 no-token");
  },
);

describe("a delegation token", () => {
  it("is refused by default and as a cookie, and travels without device data", async () => {
    const warnings = [];
    const logger = { info: () => undefined, warn: (message) => warnings.push(message) };
    const entrance = await start(onNode, { logger });
    const { service, headers } = await start();
    const cookie = headers.authorization.replace("Bearer ", "__Host-session=");

    expect((await entrance.service.get("user", { headers: entrance.headers })).is).toBe(
      "401 no-token",
    );
    expect(warnings).toEqual(["ignored a delegation token"]);
    expect((await service.get("user", { headers: { cookie } })).is).toBe("401 malformed");
    expect(JSON.stringify(headers)).not.toMatch(/203\.0|Firefox|laptop/);
  });

  it("in a cookie causes no warning, because no option would accept it", async () => {
    const { authority, clock } = await openSite(onNode);
    const warn = vi.fn();
    const logger = { info: () => undefined, warn };
    const sessions = deployment.sdk(authority.address, { clock, logger });
    const options = { logger, binding: () => DEVICE };
    const service = new Browser([await startApplication(onNode, sessions, options)]);
    const { headers } = await start();
    const cookie = headers.authorization.replace("Bearer ", "__Host-session=");

    expect((await service.get("user", { headers: { cookie } })).is).toBe("401 malformed");
    expect(warn).not.toHaveBeenCalledWith("ignored a delegation token", expect.anything());
  });

  it("authorizes no change or exchange, but can be passed on", async () => {
    const { browser, service, headers } = await start();

    const changes: ((coatcheck: RequestSession) => unknown)[] = [
      (coatcheck) => coatcheck.update({ set: { role: "admin" } }),
      (coatcheck) => coatcheck.logout(),
      (coatcheck) => coatcheck.login({ subject: "bob" }),
      (coatcheck) => coatcheck.rotate({ trigger: "reauthentication" }),
      (coatcheck) => delegationToken(coatcheck, TERMS),
    ];
    for (const change of changes)
      expect((await service.post(change, { headers })).is).toBe("403 wrong-client");

    let passed;
    await service.post((coatcheck) => (passed = forwardingHeaders(coatcheck)), { headers });
    expect(passed).toEqual(headers);
    expect((await service.post((coatcheck) => coatcheck.ensureAnySession(), { headers })).is).toBe(
      "200 ada",
    );
    expect(
      (await service.post((coatcheck) => coatcheck.require({ minAal: 3 }), { headers })).is,
    ).toBe("403 insufficient-aal");
    expect((await browser.session()).version).toBe(1);
  });

  it("shows the service an update that the gateway has just made", async () => {
    const { browser, service, headers } = await start();
    await service.get("user", { headers });
    let cart;

    await browser.post(async (coatcheck) => {
      await coatcheck.update({ set: { cart: "hat" }, invalidateCaches: false });
      await service.get("user", {
        headers: await delegationHeaders(coatcheck, TERMS),
        handler: ({ session }) => (cart = session?.attributes.get("cart")),
      });
    });

    expect(cart).toBe("hat");
  });
});

describe("a gateway", () => {
  async function startGate(options: GateOptions<unknown>) {
    const started = await startDelegating();
    const admit = gateOf(started.gateway, { clock: started.clock, ...options });
    const open = admit.bind(undefined, started.token);
    return { ...started, open, first: await delegationToken(await open(), TERMS) };
  }

  it("reuses no token for a request that failed the CSRF check or the binding", async () => {
    const { open } = await startGate({ csrf: { secrets: ["s".repeat(32)] } });

    await expect(delegationToken(await open("POST"), TERMS)).rejects.toMatchObject({
      code: "csrf-token",
    });
    await expect(delegationToken(await open("GET", "curl"), TERMS)).rejects.toMatchObject({
      code: "binding-mismatch",
    });
  });

  it("rides out an outage with a stale session, but not with an expiring token", async () => {
    const { authority, clock, gateway, open, first } = await startGate({
      maxStaleOnErrorMs: 300_000,
    });
    authority.startOutage();

    await clock.advance(200_000);
    const request = await open();
    const { misses } = gateway.status().counters;
    expect(await delegationToken(request, TERMS)).toBe(first);
    expect(gateway.status().counters.misses - misses).toBe(0);
    await clock.advance(99_500);

    await expect(delegationToken(await open(), TERMS)).rejects.toMatchObject({ status: 503 });
  });
});
