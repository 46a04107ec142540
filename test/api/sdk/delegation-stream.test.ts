// Exchanges on StreamDelegations, at an authority with Redis (P-117).

import { status } from "@grpc/grpc-js";
import { expect, it } from "vitest";

import {
  CALLERS,
  createUsers,
  delegated,
  delegatingConfiguration,
  UNBOUND,
} from "../../kit/deployment/delegation.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { endWith, startMethodProxy } from "../../kit/network/method-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";

const { url } = await suiteDeployment().startRedis();

/** Caches sessions in a gateway behind a proxy, which denies the methods that match `denied`. */
async function start(count: number, denied = /^$/) {
  const configuration = delegatingConfiguration();
  const authority = await deployment.startAuthority({ configuration, redis: { url } });
  await eventually(() => authority.isReady);
  const proxy = await startMethodProxy(authority.address, denied);
  proxy.interfere = (stream) => endWith(stream, status.PERMISSION_DENIED);
  const clock = new ShiftedClock();
  const gateway = deployment.sdk(proxy.address, { clock, serviceKey: CALLERS.gateway.key });
  await gateway.ready();
  const users = await createUsers(gateway, count);
  await Promise.all(users.map(({ token }) => gateway.validate(token, UNBOUND)));
  async function exchangeAll(terms = {}, first = terms) {
    const results = await Promise.allSettled(
      users.map(({ token }, index) => delegated(gateway, token, index === 0 ? first : terms)),
    );
    return results.filter((result) => result.status === "fulfilled").length;
  }
  return {
    clock,
    proxy,
    exchangeAll,
    count: (name: string) => proxy.methods.filter((each) => each === name).length,
  };
}

it("2,000 cached users all get a token at once, with one unary call", async () => {
  const { exchangeAll, count } = await start(2_000);

  expect(await exchangeAll()).toBe(2_000);
  expect(count("DelegateSession")).toBe(1);
});

it("exchanges do not bypass a proxy's rule against the unary method", async () => {
  const { exchangeAll, count } = await start(10, /^DelegateSession$/);

  expect([await exchangeAll(), await exchangeAll(), count("StreamDelegations")]).toEqual([0, 0, 0]);
});

it("exchanges are unary calls if a proxy does not allow the stream", async () => {
  const { exchangeAll } = await start(10, /^StreamDelegations$/);

  expect(await exchangeAll()).toBe(10);
});

it("a wrong first exchange fails no other, and does not keep them from the stream", async () => {
  const { exchangeAll, count } = await start(10);

  expect(await exchangeAll({}, { audience: ["unknown"] })).toBe(9);
  expect(count("DelegateSession")).toBe(1);
});

it("exchanges obey a proxy's new rule within a minute, and return to the stream without it", async () => {
  const { clock, proxy, exchangeAll, count } = await start(10, /^DelegateSession$/);
  const deny = proxy.interfere;
  proxy.interfere = undefined;
  await exchangeAll();

  proxy.interfere = deny;
  clock.shiftMs = 60_000;
  await exchangeAll({ lifetimeMs: 100_000 });
  expect(await exchangeAll({ lifetimeMs: 200_000 })).toBe(0);

  proxy.interfere = undefined;
  const before = count("DelegateSession");
  expect(await exchangeAll({ lifetimeMs: 300_000 })).toBe(10);
  expect(count("DelegateSession")).toBe(before + 1);
});
