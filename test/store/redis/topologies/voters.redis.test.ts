// Three voting processes behind an Express application, on a Redis that denies CONFIG.

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { coatcheck } from "@coatcheck/client/express";
import express from "express";
import { expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../../../kit/clients/sdk.js";
import { productionDeployment as deployment } from "../../../kit/deployment/vitest.js";
import { freePort, listeningPort } from "../../../kit/process/free-port.js";
import { print } from "../../../kit/process/print.js";
import { withLeastPrivilege } from "../../../kit/redis/acl.js";
import { eventually } from "../../../kit/time/eventually.js";

const WINDOW_MS = 5_000;
const BOUND_MS = 3_003 + WINDOW_MS;

async function startVoters() {
  const old = await deployment.startRedis();
  const next = await deployment.startRedis({ replicaOf: old });
  await Promise.all([old, next].map(({ url }) => withLeastPrivilege(url)));
  async function startVoter(name: number) {
    const endpoint = await deployment.startProxy(old);
    const options = {
      port: await freePort(),
      redisUrl: `redis://coatcheck:password@${endpoint.address}`,
      env: {
        COATCHECK_VOTER: String(name),
        COATCHECK_REQUIRE_VOTES: "1",
        COATCHECK_JOURNAL_DIR: deployment.folder(),
      },
    };
    let running = await deployment.startAuthorityProcess(options);
    return {
      endpoint,
      address: running.address,
      kill: () => running.child.kill(),
      untilServing: () => eventually(() => running.api.create(), { intervalMs: 50 }),
      async restart() {
        await running.child.kill("SIGTERM");
        running = await deployment.startAuthorityProcess(options);
      },
    };
  }
  const voters = await Promise.all([startVoter(0), startVoter(1), startVoter(2)]);
  for (const voter of voters) await voter.untilServing();
  const sessions = deployment.sdk(`ipv4:${voters.map(({ address }) => address).join(",")}`);
  await sessions.ready();
  return { old, next, voters, sessions };
}

/** Serves the application, and sends requests until `stop` returns the count of each result. */
async function startTraffic(
  { sessions }: Awaited<ReturnType<typeof startVoters>>,
  maxStaleOnErrorMs = 0,
) {
  const auth = coatcheck(sessions, { maxStaleOnErrorMs, cookie: { secure: false } });
  const app = express().use(auth);
  app.get("/page", auth.require(), (_req, res) => res.sendStatus(200));
  app.post("/login", async (req, res) => {
    await req.coatcheck.login({ subject: `user-${Math.random()}` });
    res.sendStatus(200);
  });
  app.post("/logout", async (req, res) => {
    await req.coatcheck.logout();
    res.sendStatus(200);
  });
  const server = deployment.use(app.use(auth.refusals).listen(0, "127.0.0.1"));
  await once(server, "listening");
  const counts: Record<string, number> = {};
  let loggedInAtMs = 0;
  async function send(name: string, cookie = ""): Promise<string> {
    const response = await fetch(`http://127.0.0.1:${listeningPort(server.address())}/${name}`, {
      method: name === "page" ? "GET" : "POST",
      headers: { cookie },
    });
    await response.arrayBuffer();
    const key = `${name} ${response.status}`;
    counts[key] = (counts[key] ?? 0) + 1;
    if (key === "login 200") loggedInAtMs = performance.now();
    return response.headers.getSetCookie()[0]?.split(";")[0] ?? "";
  }
  let isRunning = true;
  async function repeat(step: () => Promise<unknown>): Promise<void> {
    while (isRunning) await Promise.all([step(), sleep(100)]);
  }
  const cookies = await Promise.all(Array.from({ length: 8 }, () => send("login")));
  await Promise.all(cookies.map((cookie) => send("page", cookie)));
  const loops = [
    ...cookies.map((cookie) => repeat(() => send("page", cookie))),
    repeat(async () => {
      const cookie = await send("login");
      if (cookie !== "") await send("logout", cookie);
    }),
  ];
  async function stop(): Promise<Record<string, number>> {
    isRunning = false;
    await Promise.all(loops);
    return counts;
  }
  deployment.defer(stop);
  return { stop, loggedInAtMs: () => loggedInAtMs };
}

it("fails no request while the replica is dead for two minutes", { timeout: 300_000 }, async () => {
  const fleet = await startVoters();
  const { next, voters, sessions } = fleet;
  const traffic = await startTraffic(fleet);
  const bounds = new Set<number>();
  async function recordBound(): Promise<void> {
    const { session } = await sessions.create({ subject: "ada" });
    bounds.add((await sessions.revoke({ sessionId: session.sessionId })).effectiveWithinMs);
  }

  await next.kill();
  const outage = sleep(120_000);
  for (const voter of voters) {
    await sleep(15_000);
    await voter.restart();
    await voter.untilServing();
    await recordBound();
  }
  await outage;
  await recordBound();

  const counts = await traffic.stop();
  print(JSON.stringify({ counts, bounds: [...bounds] }));
  expect(Object.keys(counts).sort()).toEqual(["login 200", "logout 200", "page 200"]);
  expect([...bounds]).toEqual([BOUND_MS]);
});

it("serves cached pages through a failover of 20 s that also loses a voter", async () => {
  const fleet = await startVoters();
  const { old, next, voters } = fleet;
  const traffic = await startTraffic(fleet, 60_000);
  await sleep(3_000);

  await Promise.all([old.kill(), voters[0].kill()]);
  await sleep(20_000);
  await next.admin.replicaof("NO", "ONE");
  for (const { endpoint } of voters) endpoint.redirect(next.port);
  const switchedAtMs = performance.now();
  await eventually(() => traffic.loggedInAtMs() > switchedAtMs);
  const serviceAfterMs = Math.round(performance.now() - switchedAtMs);
  await sleep(10_000);

  const counts = await traffic.stop();
  print(JSON.stringify({ counts, serviceAfterMs }));
  expect(Object.keys(counts).filter((key) => key.startsWith("page"))).toEqual(["page 200"]);
  expect(serviceAfterMs).toBeLessThan(5_000);
});

it.each([1, 2])(
  "keeps the bound while %i of three stay with a writable old primary",
  async (count) => {
    const fleet = await startVoters();
    const { old, next, voters, sessions } = fleet;
    await startTraffic(fleet);
    const [onOld, onNew] = [deployment.sdk(voters[0]), deployment.sdk(voters[2])];
    const [majority, minority] = count === 1 ? [onNew, onOld] : [onOld, onNew];
    const first = await sessions.create({ subject: "ada" });
    const second = await sessions.create({ subject: "bob" });
    await Promise.all([onOld, onNew].map((client) => warmCache(client, first.token.reveal())));
    await old.admin.set("marker", "replicated");
    await old.admin.wait(1, 0);

    await next.admin.replicaof("NO", "ONE");
    for (const { endpoint } of voters.slice(count)) endpoint.redirect(next.port);
    await onOld.revoke({ sessionId: second.session.sessionId });
    const revoked = await eventually(() => majority.revoke({ sessionId: first.session.sessionId }));
    const revokedAtMs = performance.now();
    const dropping = msUntilDropped(minority, first.token.reveal(), revokedAtMs);
    await sleep(WINDOW_MS);
    await expect(minority.create({ subject: "eve" })).rejects.toThrow();
    const acceptedForMs = Math.round(await dropping);
    print(JSON.stringify({ count, acceptedForMs, bound: revoked.effectiveWithinMs }));
    expect(acceptedForMs).toBeLessThanOrEqual(revoked.effectiveWithinMs);

    for (const { endpoint } of voters) endpoint.targetPort = next.port;
    for (const { token } of [first, second]) {
      await eventually(async () => (await validationOutcome(onNew, token.reveal())) === "revoked");
    }
  },
);
