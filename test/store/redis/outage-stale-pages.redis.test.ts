// Redis only: pages that accept stale sessions ride out a failover (S-22).

import { session } from "@coatcheck/client/express-session";
import { expect, it } from "vitest";

import { startApplication } from "../../adapters/express-session/application.ts";
import { Visitor } from "../../adapters/express-session/visitor.ts";
import { WEB_FRAMEWORKS } from "../../adapters/web/frameworks/http.ts";
import { Browser, startApplication as startSite } from "../../adapters/web/site.ts";
import { warmCache } from "../../kit/clients/sdk.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";

const OUTAGE_MS = 20_000;
/** The part of the outage that the test waits for. The SDK's clock skips the rest. */
const WAITED_MS = 2_000;

it("serves cached users while the primary and an instance die and a replica is promoted", async () => {
  const primary = await deployment.startRedis();
  const replica = await deployment.startRedis({ replicaOf: primary });
  const endpoint = await deployment.startProxy(primary);
  const redis = { url: endpoint.redisUrl };
  const doomed = await deployment.startProxy(await deployment.startAuthority({ redis }));
  const others = [
    await deployment.startAuthority({ redis }),
    await deployment.startAuthority({ redis }),
  ];
  const clock = new ShiftedClock();
  const target = `ipv4:${[doomed, ...others].map(({ address }) => address).join(",")}`;
  const sessions = deployment.sdk(target, { clock, deadlineMs: 3_000 });
  await sessions.ready();
  const options = { clock, maxStaleOnErrorMs: 300_000, rotation: { everyMs: 600_000 } };
  const browser = new Browser([await startSite(WEB_FRAMEWORKS["Express 5"], sessions, options)]);
  const rolling = session(sessions, {
    subject: "passport",
    ...options,
    rolling: true,
    cookie: { maxAge: 3_600_000 },
  });
  const visitor = new Visitor([await startApplication(rolling)]);
  async function readPages(): Promise<string[]> {
    const [page, home] = await Promise.all([browser.get("user"), visitor.read("/")]);
    return [page.is, home.slice(0, 20)];
  }
  const served = ["200 ada", '200 {"user":{"id":7}'];
  await Promise.all([browser.logIn(), visitor.logIn(7)]);
  for (const token of [browser.token, visitor.token ?? ""]) await warmCache(sessions, token);
  expect(await readPages()).toEqual(served);
  // The entries are now much older than the stale limit, and both rotations are due.
  clock.shiftMs += 610_000;
  await eventually(() => sessions.status().state === "fresh");
  await primary.admin.set("marker", "1");
  await primary.admin.wait(1, 0);
  const resets = sessions.status().counters.resets["new-generation"] ?? 0;

  endpoint.blackhole();
  await Promise.all([primary.kill(), doomed.close()]);
  const pages = [await readPages()];
  clock.shiftMs += OUTAGE_MS - WAITED_MS;
  const endsAtMs = performance.now() + WAITED_MS;
  while (performance.now() < endsAtMs) pages.push(await readPages());
  await replica.admin.replicaof("NO", "ONE");
  endpoint.redirect(replica.port);
  endpoint.heal();
  await eventually(async () => {
    pages.push(await readPages());
    return sessions.peek(browser.token)?.kind === "valid" && sessions.status().state === "fresh";
  });

  expect(pages).toEqual(pages.map(() => served));
  const { counters } = sessions.status();
  expect(counters.staleAccepts).toBeGreaterThan(0);
  expect(counters.resets["new-generation"]).toBeGreaterThan(resets);
  expect((await browser.post((coatcheck) => coatcheck.logout())).is).toBe("200 nobody");
});
