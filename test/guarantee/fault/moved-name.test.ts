import { promises as dns, type LookupAddress } from "node:dns";
import { once } from "node:events";
import { createServer } from "node:net";

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { validationOutcome } from "../../kit/clients/sdk.ts";
import type { Instance } from "../../kit/deployment/deployment.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

/*
 * J-35: a DNS name whose only address died, and that now resolves to a live one. The mock of
 * `dns.lookup` is removed after each test.
 */

const NAME = "authority.test";
/** A loopback address at which nothing listens. */
const DEAD_ADDRESS = "127.0.0.2";
/** Far above the interval at which the name may be looked up, far below the 30 s of grpc-js. */
const TIMEOUT_MS = 20_000;

let authority: Instance;
/** The address that the name resolves to, or undefined if the lookup fails. */
let address: string | undefined;
let lookups: number;

beforeEach(async () => {
  authority = await deployment.startAuthority();
  address = DEAD_ADDRESS;
  lookups = 0;
  vi.spyOn(dns, "lookup").mockImplementation((async (name: string): Promise<LookupAddress[]> => {
    expect(name).toBe(NAME);
    lookups += 1;
    if (address === undefined) throw new Error("ENOTFOUND");
    return await Promise.resolve([{ address, family: 4 }]);
  }) as unknown as typeof dns.lookup);
});

afterEach(async () => {
  // The clients must stop before the mock does, or they would ask the real resolver.
  await deployment.stop();
  vi.restoreAllMocks();
});

describe("a name that resolves to a new address", () => {
  it("is looked up again soon, and calls reach the authority there", async () => {
    const { token } = await createAt(authority.address);
    const service = deployment.sdk(`dns:///${NAME}:${String(authority.port)}`);
    await eventually(async () => (await validationOutcome(service, token)) === "unavailable");
    const lookupsBefore = lookups;

    address = "127.0.0.1";

    await eventually(async () => (await validationOutcome(service, token)) === "valid", {
      timeoutMs: TIMEOUT_MS,
    });
    expect(lookups).toBeGreaterThan(lookupsBefore);
  });

  it("is looked up again while its old address accepts connections but hangs", async () => {
    const { token } = await createAt(authority.address);
    const hung = createServer((socket) => socket.on("error", () => undefined).resume());
    await once(hung.listen(authority.port, DEAD_ADDRESS), "listening");
    deployment.defer(() => void hung.close());
    const service = deployment.sdk(`dns:///${NAME}:${String(authority.port)}`);
    expect(await validationOutcome(service, token)).toBe("unavailable");

    address = "127.0.0.1";

    // The watch stream makes no calls, so no periodic lookup could move it.
    await eventually(() => service.status().isStreaming, { timeoutMs: TIMEOUT_MS });
    await eventually(async () => (await validationOutcome(service, token)) === "valid");
  });

  it("is looked up again if a network failure has hit both the connections and DNS", async () => {
    address = "127.0.0.1";
    const proxy = await deployment.startProxy(authority);
    const service = deployment.sdk(`dns:///${NAME}:${String(proxy.port)}`);
    await eventually(() => service.create());
    proxy.blackholeExisting();
    [address, lookups] = [undefined, 0];
    await eventually(
      () =>
        service.create({ deadlineMs: 100 }).then(
          () => false,
          () => lookups >= 5,
        ),
      { timeoutMs: TIMEOUT_MS },
    );

    address = "127.0.0.1";

    expect(await eventually(() => service.create())).toHaveProperty("token");
  });

  it("logs no user out while its lookup fails, and is looked up again", async () => {
    const { token } = await createAt(authority.address);
    address = undefined;
    const service = deployment.sdk(`dns:///${NAME}:${String(authority.port)}`);
    await eventually(
      async () => (await validationOutcome(service, token)) === "unavailable" && lookups > 1,
    );

    address = "127.0.0.1";

    await eventually(async () => (await validationOutcome(service, token)) === "valid");
  });
});

async function createAt(target: string): Promise<{ token: string }> {
  const issuer = deployment.sdk(target);
  const { token } = await issuer.create({ subject: "ada" });
  await issuer.close();
  return { token: token.reveal() };
}
