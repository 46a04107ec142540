import { existsSync, readFileSync } from "node:fs";

import { resolveOptions } from "#client/options/client-options.ts";
import { createAuthority } from "#server/authority/create-authority.ts";
import { ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it, onTestFinished } from "vitest";

import { failure } from "../clients/session-api.ts";
import { type ChildOptions, startChild } from "../process/child.ts";
import { callersSection, newServiceKey } from "./callers.ts";
import { Deployment } from "./deployment.ts";
import { LONG_TIMING, PRODUCTION_TIMING } from "./timing.ts";
import { deployment, productionDeployment } from "./vitest.ts";

describe("a deployment", () => {
  it("stops in reverse order, continues after a failed step, and throws its error", async () => {
    const own = new Deployment();
    const stopped: string[] = [];
    own.defer(() => stopped.push("first"));
    own.defer(() => Promise.reject(new Error("failed")));
    own.use({ close: () => stopped.push("last") });

    await expect(own.stop()).rejects.toThrow("failed");
    await own.stop();

    expect(stopped).toEqual(["last", "first"]);
  });

  it("shares one namespace among its instances, and leaves nothing behind", async () => {
    const redis = await deployment.startRedis();
    const inProcess = await deployment.startAuthority({ redis: { url: redis.url } });
    const { child, api } = await deployment.startAuthorityProcess({ redisUrl: redis.url });
    const sdk = deployment.sdk(await deployment.startProxy(inProcess));
    const [folder, namespace] = [deployment.folder(), deployment.namespace];
    const { token } = await sdk.create({ subject: "ada" });
    expect((await api.validate(token.reveal())).outcome).toBe(ValidationOutcome.VALID);

    await deployment.stop();

    expect([child.hasEnded, redis.hasEnded, existsSync(folder)]).toEqual([true, true, false]);
    expect(await failure(deployment.api(inProcess).create())).toMatchObject({
      code: "UNAVAILABLE",
    });
    expect(deployment.namespace).not.toBe(namespace);
  });

  it("passes a custom launcher only the given configuration, and kills its process", async () => {
    let received: ChildOptions["env"];
    const { child } = await deployment.startAuthorityProcess({
      configuration: { limits: {} },
      spawn: ({ env }) => {
        received = env;
        return startChild("server/src/main.ts", { env });
      },
    });
    expect(readFileSync(received?.["COATCHECK_CONFIG"] ?? "", "utf8")).toBe('{"limits":{}}');

    await deployment.stop();

    expect(child.hasEnded).toBe(true);
  });

  it("reloads the configuration of an instance", async () => {
    const { api, reconfigure } = await deployment.startAuthority({ configuration: {} });
    await api.create();

    reconfigure(
      callersSection([{ name: "a", roles: ["admin"], tenants: "*", key: newServiceKey() }]),
    );

    expect(await failure(api.create())).toMatchObject({ reason: "CALLER_UNKNOWN" });
  });

  it("has the long timing, or on request the product's defaults", async () => {
    const [long, production, product] = [
      await deployment.startAuthority(),
      await productionDeployment.startAuthority(),
      deployment.use(await createAuthority()),
    ].map((authority) => authority.stats().maxStalenessMs);
    const { deadlineMs } = resolveOptions({ target: "unused", tenantId: "acme", clientName: "a" });

    expect([long, production]).toEqual([LONG_TIMING.authority.maxStalenessMs, product]);
    expect(PRODUCTION_TIMING.client).toEqual({ deadlineMs });
  });

  it("of a test stops in reverse order with the test's own hooks", () => {
    const stopped: number[] = [];
    onTestFinished(() => {
      expect(stopped).toEqual([3, 2, 1]);
    });
    deployment.defer(() => stopped.push(1));
    onTestFinished(() => void stopped.push(2));
    deployment.defer(() => stopped.push(3));
  });
});
