// The log's warnings about the listeners' certificates and those of callers.

import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { credentials } from "@grpc/grpc-js";
import { expect, it } from "vitest";

import { callersSection } from "../../kit/deployment/callers.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { DatedCa, dateOf, DAY_MS, type Days, TODAY_MS } from "../../kit/tls/dated-ca.ts";

const CHECK_MS = 600_000;
const SERVER = "DNS:localhost,IP:127.0.0.1";
const ORDERS = "DNS:orders.test";
const ca = new DatedCa();
const { folder } = suiteDeployment().certificateAuthority();
const tls = {
  certPath: join(folder, "server.pem"),
  keyPath: join(folder, "server.key"),
  clientCaPath: join(folder, "clients.pem"),
};

function install(days: Days): void {
  const { cert, key } = ca.issue(SERVER, days);
  writeFileSync(tls.certPath, cert);
  writeFileSync(tls.keyPath, key);
}

async function start(days: Days, clientCas = ca.certificate()) {
  install(days);
  writeFileSync(tls.clientCaPath, clientCas);
  const [log, clock] = [new CollectedLog(), new ManualClock(TODAY_MS)];
  const configuration = callersSection([
    { name: "orders", roles: ["issuer"], tenants: ["acme"], dnsNames: ["orders.test"] },
  ]);
  const authority = await deployment.startAuthority({ tls, log, clock, configuration });
  /** Calls on a new connection, which stays open. */
  async function call({ cert, key }: { cert: string; key: string }): Promise<void> {
    const pems = [ca.certificate(), key, cert].map((pem) => Buffer.from(pem));
    const security = credentials.createSsl(...pems);
    await deployment
      .api(authority.address, { security })
      .create({ tenantId: "acme", subject: randomUUID() });
  }
  /** Returns the warnings since the last call. */
  function taken(): string[] {
    const entries = log.entries.splice(0).filter(({ fields }) => "certificate" in fields);
    return entries.map(({ level, message }) => `${level} ${message}`);
  }
  return { authority, log, clock, call, taken };
}

it("warns when the window of its own certificate opens, until a renewal", async () => {
  const { authority, clock, taken } = await start([-1, 89]);
  expect(taken()).toEqual([]);

  clock.stepWall(59 * DAY_MS);
  clock.advance(CHECK_MS);
  expect(taken()).toEqual([
    `warn ${tls.certPath}: the certificate "DNS:localhost, IP Address:127.0.0.1" expires at ${dateOf(89)}. ` +
      "Renew it with coatcheck certificates renew or your own CA (docs/operations/certificates.md#renew-a-certificate)",
  ]);

  install([-1, 365]);
  authority.reload();
  clock.stepWall(31 * DAY_MS);
  clock.advance(CHECK_MS);
  expect(taken()).toEqual([]);
});

it("warns once about a caller, however many certificates it has", async () => {
  const { log, call } = await start([-1, 365]);

  for (let count = 0; count < 10; count += 1) await call(ca.issue(ORDERS, [-80, 10 + count]));

  expect(log.entries.filter(({ level }) => level === "warn").map(({ fields }) => fields)).toEqual([
    { certificate: "the caller orders", expiresAt: dateOf(10), peer: "127.0.0.1" },
  ]);
});

it("checks only a sample of a storm of handshakes", async () => {
  const { clock, call, taken } = await start([-1, 365]);
  const [fresh, old] = [ca.issue(ORDERS, [-1, 89]), ca.issue(ORDERS, [-80, 10])];

  for (let count = 0; count < 100; count += 1) await call(fresh);
  await call(old);
  expect(taken()).toEqual([]);

  clock.advance(50);
  await call(old);
  expect(taken()).toEqual([expect.stringContaining("the caller orders")]);
});

it("judges a caller by its new connections, and not by one that outlasts a renewal", async () => {
  const { clock, call, taken } = await start([-1, 365]);
  const old = ca.issue(ORDERS, [-1, 89]);
  await call(old);

  clock.stepWall(60 * DAY_MS);
  clock.advance(CHECK_MS);
  await call(ca.issue(ORDERS, [-1, 365]));
  expect(taken()).toEqual([]);

  await call(old);
  expect(taken()).toEqual([expect.stringContaining(`the caller orders: the certificate`)]);
});

it("warns about a client CA only if a caller depends on it", async () => {
  const [ending, extended] = [new DatedCa("ending"), new DatedCa("extended")];
  const bundle = [ending, extended].map((each) => each.certificate([-80, 10])).join("");
  const { call, taken } = await start([-1, 365], bundle + extended.certificate());

  await call(extended.issue(ORDERS, [-1, 89]));
  expect(taken()).toEqual([]);

  await call(ending.issue(ORDERS, [-1, 89]));
  expect(taken()).toEqual([
    expect.stringContaining(`the caller orders: the CA "CN=ending" expires at ${dateOf(10)}`),
  ]);
});
