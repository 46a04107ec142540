import { machineNowMs } from "#server/base/clock.js";
import { readEnvironment } from "#server/configuration/environment/read-environment.js";
import { createSessionClient, type SessionClient } from "@coatcheck/client";

import { startTcpProxy, type TcpProxy } from "../test/kit/network/tcp-proxy.js";
import { freePort } from "../test/kit/process/free-port.js";
import {
  type Actor,
  DEMO_NAMESPACE,
  type DemoAuthority,
  type ServiceProcess,
  startAuthority,
  startServiceProcess,
} from "../test/kit/services/service-process.js";
import { createNarrator, type Narrator } from "./narrator.js";

/*
 * Runs an authority and two services as separate processes on one machine, with proxies between
 * them that simulate network failures. Every printed result is measured or checked in this run. If
 * a check fails, the demo prints it and exits with code 1.
 */

const CROWD = 300;
const CROWD_AT_ONCE = 20;
const HIT_ROUNDS = 50;
const START_MS = 15_000;
const SIGNALS = [
  ["SIGHUP", 1],
  ["SIGINT", 2],
  ["SIGTERM", 15],
] as const;

interface Stage {
  readonly tell: Narrator;
  readonly services: readonly ServiceProcess[];
  /** The login service's client. It creates and revokes sessions, and bypasses the proxies. */
  readonly issuer: SessionClient;
  /** The proxy for both services' unary calls, including Syncs. */
  readonly calls: TcpProxy;
  /** The proxy for both services' revocation streams. */
  readonly streams: TcpProxy;
}

interface Login {
  readonly device: string;
  readonly sessionId: string;
  readonly token: string;
}

async function main(): Promise<void> {
  const tell = createNarrator(process.stdout);
  const actors: Actor[] = [];
  process.once("exit", () => {
    for (const actor of actors) {
      actor.kill();
    }
  });
  for (const [signal, number] of SIGNALS) {
    // The default signal action would skip the exit handlers, which stop the child processes and
    // restore the cursor.
    process.once(signal, () => process.exit(128 + number));
  }
  const startedMs = machineNowMs();
  const stage = await raiseTheCurtain(tell, actors);
  const { phone, laptop, tablet } = await logInOnThreeDevices(stage);
  await validateInBothServices(stage, [phone, laptop, tablet]);
  await revokeOne(stage, phone);
  await logOutEverywhereButHere(stage, { here: laptop, there: tablet });
  await cutTheStream(stage);
  await cutSyncToo(stage, laptop);
  await stage.issuer.close();
  tell.chapter(`All checks passed in ${seconds(machineNowMs() - startedMs)}.`);
}

async function raiseTheCurtain(tell: Narrator, actors: Actor[]): Promise<Stage> {
  const { redisUrl } = readEnvironment();
  tell.chapter("Start a session authority and two services as separate processes");
  const port = await freePort();
  const authority = startAuthority(port);
  actors.push(authority);
  const target = `127.0.0.1:${String(port)}`;
  const issuer = createSessionClient({
    target,
    tenantId: "acme",
    clientName: "identity",
    credentials: "plaintext",
  });
  await tell.wait(
    "starting the authority",
    untilReady(issuer, authority),
    () =>
      `authority, pid ${String(authority.pid)}, ` +
      (redisUrl !== undefined
        ? `stores sessions in Redis under the key prefix ${DEMO_NAMESPACE}`
        : "stores sessions in memory until it exits"),
  );
  const calls = await startTcpProxy({ targetPort: port });
  const streams = await startTcpProxy({ targetPort: port });
  const targets = { target: calls.address, watchTarget: streams.address };
  const services = await tell.wait(
    "starting two services",
    Promise.all(["orders", "billing"].map((name) => startServiceProcess(name, targets))),
    (started) => started.map(({ name, pid }) => `${name}, pid ${String(pid)}`).join(" · "),
  );
  actors.push(...services);
  return { tell, services, issuer, calls, streams };
}

async function untilReady(issuer: SessionClient, authority: DemoAuthority): Promise<void> {
  const signal = AbortSignal.timeout(START_MS);
  try {
    await Promise.race([issuer.ready({ signal }), authority.ended]);
  } catch (error) {
    if (!signal.aborted) throw error;
    const { redisUrl } = readEnvironment();
    throw new Error(
      `the authority was not ready within ${seconds(START_MS)}` +
        (redisUrl === undefined
          ? ""
          : "; check that the Redis at COATCHECK_REDIS_URL is reachable"),
      { cause: error },
    );
  }
}

async function logInOnThreeDevices(
  stage: Stage,
): Promise<Record<"phone" | "laptop" | "tablet", Login>> {
  stage.tell.chapter("Ada logs in on three devices");
  const phone = await logIn(stage, "ada", "phone");
  const laptop = await logIn(stage, "ada", "laptop");
  const tablet = await logIn(stage, "ada", "tablet");
  return { phone, laptop, tablet };
}

async function logIn(stage: Stage, subject: string, device: string): Promise<Login> {
  const created = await stage.issuer.create({ subject, clientId: "web", device: { id: device } });
  const login = {
    device,
    sessionId: created.session.sessionId,
    token: created.token.reveal(),
  };
  stage.tell.fact(`${device}: session ${login.sessionId}`);
  return login;
}

async function validateInBothServices(stage: Stage, logins: readonly Login[]): Promise<void> {
  stage.tell.chapter(
    "Both services validate every token, first by calling the authority and then from their caches",
  );
  const crowd = await stage.tell.wait(
    `logging in ${String(CROWD)} more users`,
    logInCrowd(stage),
    (tokens) => `${String(tokens.length)} more users logged in`,
  );
  const tokens = [...logins.map(({ token }) => token), ...crowd];
  for (const service of stage.services) {
    const first = await service.call("validateAll", { tokens, rounds: 1 });
    const again = await service.call("validateAll", { tokens, rounds: HIT_ROUNDS });
    expect(
      first.fromCache === 0,
      `${service.name} had cache hits for tokens that it had never validated`,
    );
    expect(
      again.fromCache === again.validations,
      `${service.name} called the authority for tokens that should have been cached`,
    );
    const rates = [first, again].map((run) => run.validations / run.seconds);
    const [byRpc = 0, fromCache = 0] = rates;
    stage.tell.fact(
      `${service.name}: ${perSecond(byRpc)} by RPC, ${perSecond(fromCache)} from cache ` +
        `(${(fromCache / byRpc).toFixed(0)} times as fast)`,
    );
  }
}

async function logInCrowd(stage: Stage): Promise<string[]> {
  const tokens: string[] = [];
  while (tokens.length < CROWD) {
    const some = Array.from({ length: CROWD_AT_ONCE }, async (_none, index) => {
      return await stage.issuer.create({ subject: `user-${String(tokens.length + index)}` });
    });
    tokens.push(...(await Promise.all(some)).map(({ token }) => token.reveal()));
  }
  return tokens;
}

async function revokeOne(stage: Stage, phone: Login): Promise<void> {
  stage.tell.chapter("Ada's phone is stolen, so she revokes its session");
  const tookMs = await revokeAndMeasure(stage, phone, () =>
    stage.issuer.revoke({ sessionId: phone.sessionId }, { reason: "user-logout" }),
  );
  stage.tell.fact(
    `both caches stopped accepting the session ${tookMs.toFixed(1)} ms after the revoke call`,
  );
  await expectEverywhere(stage, phone, "revoked");
}

async function logOutEverywhereButHere(
  stage: Stage,
  { here, there }: { here: Login; there: Login },
): Promise<void> {
  stage.tell.chapter("Ada logs out on every device except the laptop");
  const tookMs = await revokeAndMeasure(stage, there, () =>
    stage.issuer.revokeSubject("ada", {
      exceptSessionId: here.sessionId,
      reason: "user-logout",
    }),
  );
  stage.tell.fact(
    `both caches stopped accepting the tablet's session ${tookMs.toFixed(1)} ms after the revoke call`,
  );
  await expectEverywhere(stage, there, "revoked");
  await expectEverywhere(stage, here, "valid");
}

async function cutTheStream(stage: Stage): Promise<void> {
  stage.tell.chapter(
    "The revocation stream fails, but periodic Sync requests still deliver revocations in time",
  );
  const tablet = await logIn(stage, "ada", "tablet");
  stage.streams.cut();
  await everyService(stage, (service) =>
    service.call("awaitState", { state: "fresh", streaming: false }),
  );
  await expectEverywhere(stage, tablet, "valid");
  const boundMs = stage.issuer.status().maxStalenessMs;
  const tookMs = await stage.tell.wait(
    "revoking the tablet's session and waiting for the next Sync",
    revokeAndMeasure(stage, tablet, () =>
      stage.issuer.revoke({ sessionId: tablet.sessionId }, { reason: "user-logout" }),
    ),
    (ms) =>
      `both caches stopped accepting the session ${ms.toFixed(0)} ms after the revoke call ` +
      `(guaranteed: ${String(boundMs)} ms)`,
  );
  expect(
    tookMs <= boundMs,
    `the revocation took ${tookMs.toFixed(0)} ms, which exceeds the staleness bound of ${String(boundMs)} ms`,
  );
  await expectEverywhere(stage, tablet, "revoked");
}

async function cutSyncToo(stage: Stage, laptop: Login): Promise<void> {
  stage.tell.chapter(
    "The services lose all contact with the authority, so they stop trusting their caches",
  );
  await expectEverywhere(stage, laptop, "valid");
  const cutAtMs = machineNowMs();
  stage.calls.cut();
  await stage.tell.wait(
    "waiting for the cache leases to expire",
    everyService(stage, (service) => service.call("awaitState", { state: "jeopardy" })),
    () => `both cache leases expired ${seconds(machineNowMs() - cutAtMs)} after the network failed`,
  );
  await expectEverywhere(stage, laptop, "unavailable");
  const healedAtMs = machineNowMs();
  stage.calls.heal();
  stage.streams.heal();
  await stage.tell.wait(
    "the network is restored; waiting for the services to reconnect",
    everyService(stage, (service) =>
      service.call("awaitState", { state: "fresh", streaming: true }),
    ),
    () =>
      `both services renewed their leases and streams ${seconds(machineNowMs() - healedAtMs)} after the network was restored`,
  );
  await expectEverywhere(stage, laptop, "valid");
}

/** Returns the time in ms from the revoke call until the last cache stops accepting the session. */
async function revokeAndMeasure(
  stage: Stage,
  login: Login,
  revoke: () => Promise<unknown>,
): Promise<number> {
  const drops = everyService(stage, (service) => service.call("reportDrop", login));
  const sentAtMs = machineNowMs();
  const [instants] = await Promise.all([drops, revoke()]);
  return Math.max(...instants.map(({ atMs }) => atMs - sentAtMs));
}

async function expectEverywhere(stage: Stage, login: Login, expected: string): Promise<void> {
  const answers = await everyService(stage, (service) => service.call("validate", login));
  const said = answers.map(({ kind, outcome }) => (kind === "invalid" ? outcome : kind));
  const names = stage.services.map(({ name }) => name).join(" and ");
  expect(
    said.every((word) => word === expected),
    `expected ${names} to report "${expected}" for the ${login.device}'s token, but got ${said.join(", ")}`,
  );
  stage.tell.fact(`${names} validate the ${login.device}'s token; the result is "${expected}"`);
}

function everyService<T>(stage: Stage, ask: (service: ServiceProcess) => Promise<T>): Promise<T[]> {
  return Promise.all(stage.services.map(ask));
}

function expect(holds: boolean, otherwise: string): void {
  if (!holds) {
    throw new Error(otherwise);
  }
}

function perSecond(rate: number): string {
  return `${Math.round(rate).toLocaleString("en")} validations/s`;
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

main().then(
  () => process.exit(0),
  (error: unknown) => {
    process.stderr.write(
      `\nThe demo failed: ${error instanceof Error ? error.message : String(error)}\n`,
    );
    process.exit(1);
  },
);
