import { machineNowMs } from "#server/base/clock.ts";
import { readEnvironment } from "#server/configuration/environment/read-environment.ts";
import { createSessionClient, type SessionClient } from "@coatcheck/client";

import { startTcpProxy, type TcpProxy } from "../test/kit/network/tcp-proxy.ts";
import { freePort } from "../test/kit/process/free-port.ts";
import {
  type ForkedProcess,
  forkEntry,
  type ServiceProcess,
  startServiceProcess,
} from "../test/kit/services/service-process.ts";
import { createNarrator, type Narrator } from "./narrator.ts";

/*
 * Runs an authority and two services as separate processes on one machine, with proxies between
 * them that simulate network failures. Every printed result is measured or checked in this run. If
 * a check fails, the demo prints it and exits with code 1.
 */

const EXTRA_USERS = 300;
const LOGIN_CONCURRENCY = 20;
const HIT_ROUNDS = 50;
/** Includes the SDK's reconnect backoff, which grows to 4 s during a slow start. */
const START_TIMEOUT_MS = 30_000;
/** The demo's key prefix, which keeps it apart from other sessions in a shared Redis. */
const NAMESPACE = "coatcheck-demo:";
const SIGNALS = [
  ["SIGHUP", 1],
  ["SIGINT", 2],
  ["SIGTERM", 15],
] as const;

interface Demo {
  readonly narrator: Narrator;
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
  const narrator = createNarrator(process.stdout);
  const children: ForkedProcess[] = [];
  process.once("exit", () => {
    for (const child of children) {
      child.kill();
    }
  });
  for (const [signal, number] of SIGNALS) {
    // The default signal action would skip the exit handlers, which stop the child processes and
    // restore the cursor.
    process.once(signal, () => process.exit(128 + number));
  }
  const startedMs = machineNowMs();
  const demo = await startDemo(narrator, children);
  const { phone, laptop, tablet } = await logInOnThreeDevices(demo);
  await validateInBothServices(demo, [phone, laptop, tablet]);
  await revokeOne(demo, phone);
  await logOutEverywhereButHere(demo, { here: laptop, there: tablet });
  await cutTheStream(demo);
  await cutSyncToo(demo, laptop);
  await demo.issuer.close();
  narrator.heading(`All checks passed in ${seconds(machineNowMs() - startedMs)}.`);
}

async function startDemo(narrator: Narrator, children: ForkedProcess[]): Promise<Demo> {
  const { redisUrl } = readEnvironment();
  narrator.heading("Start a session authority and two services as separate processes");
  const port = await freePort();
  const target = `127.0.0.1:${String(port)}`;
  // The authority takes its store from the environment, as `npm start` does.
  const authority = forkEntry("authority", new URL("authority.ts", import.meta.url), {
    env: { COATCHECK_LISTEN: target, COATCHECK_NAMESPACE: NAMESPACE, COATCHECK_LOG_LEVEL: "warn" },
  });
  children.push(authority);
  const issuer = createSessionClient({
    target,
    tenantId: "acme",
    clientName: "identity",
    credentials: "plaintext",
  });
  await narrator.wait(
    "starting the authority",
    untilReady(issuer, authority),
    () =>
      `authority, pid ${String(authority.pid)}, ` +
      (redisUrl !== undefined
        ? `stores sessions in Redis under the key prefix ${NAMESPACE}`
        : "stores sessions in memory until it exits"),
  );
  const calls = await startTcpProxy({ targetPort: port });
  const streams = await startTcpProxy({ targetPort: port });
  const targets = { target: calls.address, watchTarget: streams.address };
  const services = await narrator.wait(
    "starting two services",
    Promise.all(["orders", "billing"].map((name) => startServiceProcess(name, targets))),
    (started) => started.map(({ name, pid }) => `${name}, pid ${String(pid)}`).join(" · "),
  );
  children.push(...services);
  return { narrator, services, issuer, calls, streams };
}

async function untilReady(issuer: SessionClient, authority: ForkedProcess): Promise<void> {
  const signal = AbortSignal.timeout(START_TIMEOUT_MS);
  try {
    await Promise.race([issuer.ready({ signal }), authority.ended]);
  } catch (error) {
    if (!signal.aborted) throw error;
    const { redisUrl } = readEnvironment();
    throw new Error(
      `the authority was not ready within ${seconds(START_TIMEOUT_MS)}` +
        (redisUrl === undefined
          ? ""
          : "; check that the Redis at COATCHECK_REDIS_URL is reachable"),
      { cause: error },
    );
  }
}

async function logInOnThreeDevices(
  demo: Demo,
): Promise<Record<"phone" | "laptop" | "tablet", Login>> {
  demo.narrator.heading("Ada logs in on three devices");
  const phone = await logIn(demo, "ada", "phone");
  const laptop = await logIn(demo, "ada", "laptop");
  const tablet = await logIn(demo, "ada", "tablet");
  return { phone, laptop, tablet };
}

async function logIn(demo: Demo, subject: string, device: string): Promise<Login> {
  const created = await demo.issuer.create({ subject, clientId: "web", device: { id: device } });
  const login = {
    device,
    sessionId: created.session.sessionId,
    token: created.token.reveal(),
  };
  demo.narrator.success(`${device}: session ${login.sessionId}`);
  return login;
}

async function validateInBothServices(demo: Demo, logins: readonly Login[]): Promise<void> {
  demo.narrator.heading(
    "Both services validate every token, first by calling the authority and then from their caches",
  );
  const extraTokens = await demo.narrator.wait(
    `logging in ${String(EXTRA_USERS)} more users`,
    logInExtraUsers(demo),
    (tokens) => `${String(tokens.length)} more users logged in`,
  );
  const tokens = [...logins.map(({ token }) => token), ...extraTokens];
  for (const service of demo.services) {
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
    demo.narrator.success(
      `${service.name}: ${perSecond(byRpc)} by RPC, ${perSecond(fromCache)} from cache ` +
        `(${(fromCache / byRpc).toFixed(0)} times as fast)`,
    );
  }
}

async function logInExtraUsers(demo: Demo): Promise<string[]> {
  const tokens: string[] = [];
  while (tokens.length < EXTRA_USERS) {
    const batch = Array.from({ length: LOGIN_CONCURRENCY }, async (_none, index) => {
      return await demo.issuer.create({ subject: `user-${String(tokens.length + index)}` });
    });
    tokens.push(...(await Promise.all(batch)).map(({ token }) => token.reveal()));
  }
  return tokens;
}

async function revokeOne(demo: Demo, phone: Login): Promise<void> {
  demo.narrator.heading("Ada's phone is stolen, so she revokes its session");
  const tookMs = await revokeAndMeasure(demo, phone, () =>
    demo.issuer.revoke({ sessionId: phone.sessionId }, { reason: "user-logout" }),
  );
  demo.narrator.success(
    `both caches stopped accepting the session ${tookMs.toFixed(1)} ms after the revoke call`,
  );
  await expectEverywhere(demo, phone, "revoked");
}

async function logOutEverywhereButHere(
  demo: Demo,
  { here, there }: { here: Login; there: Login },
): Promise<void> {
  demo.narrator.heading("Ada logs out on every device except the laptop");
  const tookMs = await revokeAndMeasure(demo, there, () =>
    demo.issuer.revokeSubject("ada", {
      exceptSessionId: here.sessionId,
      reason: "user-logout",
    }),
  );
  demo.narrator.success(
    `both caches stopped accepting the tablet's session ${tookMs.toFixed(1)} ms after the revoke call`,
  );
  await expectEverywhere(demo, there, "revoked");
  await expectEverywhere(demo, here, "valid");
}

async function cutTheStream(demo: Demo): Promise<void> {
  demo.narrator.heading(
    "The revocation stream fails, but periodic Sync requests still deliver revocations in time",
  );
  const tablet = await logIn(demo, "ada", "tablet");
  demo.streams.cut();
  await everyService(demo, (service) =>
    service.call("awaitState", { state: "fresh", streaming: false }),
  );
  await expectEverywhere(demo, tablet, "valid");
  const boundMs = demo.issuer.status().maxStalenessMs;
  const tookMs = await demo.narrator.wait(
    "revoking the tablet's session and waiting for the next Sync",
    revokeAndMeasure(demo, tablet, () =>
      demo.issuer.revoke({ sessionId: tablet.sessionId }, { reason: "user-logout" }),
    ),
    (ms) =>
      `both caches stopped accepting the session ${ms.toFixed(0)} ms after the revoke call ` +
      `(guaranteed: ${String(boundMs)} ms)`,
  );
  expect(
    tookMs <= boundMs,
    `the revocation took ${tookMs.toFixed(0)} ms, which exceeds the staleness bound of ${String(boundMs)} ms`,
  );
  await expectEverywhere(demo, tablet, "revoked");
}

async function cutSyncToo(demo: Demo, laptop: Login): Promise<void> {
  demo.narrator.heading(
    "The services lose all contact with the authority, so they stop trusting their caches",
  );
  await expectEverywhere(demo, laptop, "valid");
  const cutAtMs = machineNowMs();
  demo.calls.cut();
  await demo.narrator.wait(
    "waiting for the cache leases to expire",
    everyService(demo, (service) => service.call("awaitState", { state: "jeopardy" })),
    () => `both cache leases expired ${seconds(machineNowMs() - cutAtMs)} after the network failed`,
  );
  await expectEverywhere(demo, laptop, "unavailable");
  const healedAtMs = machineNowMs();
  demo.calls.heal();
  demo.streams.heal();
  await demo.narrator.wait(
    "the network is restored; waiting for the services to reconnect",
    everyService(demo, (service) =>
      service.call("awaitState", { state: "fresh", streaming: true }),
    ),
    () =>
      `both services renewed their leases and streams ${seconds(machineNowMs() - healedAtMs)} after the network was restored`,
  );
  await expectEverywhere(demo, laptop, "valid");
}

/** Returns the time in ms from the revoke call until the last cache stops accepting the session. */
async function revokeAndMeasure(
  demo: Demo,
  login: Login,
  revoke: () => Promise<unknown>,
): Promise<number> {
  const drops = everyService(demo, (service) => service.call("reportDrop", login));
  const sentAtMs = machineNowMs();
  const [instants] = await Promise.all([drops, revoke()]);
  return Math.max(...instants.map(({ atMs }) => atMs - sentAtMs));
}

async function expectEverywhere(demo: Demo, login: Login, expected: string): Promise<void> {
  const results = await everyService(demo, (service) => service.call("validate", login));
  const outcomes = results.map(({ kind, outcome }) => (kind === "invalid" ? outcome : kind));
  const names = demo.services.map(({ name }) => name).join(" and ");
  expect(
    outcomes.every((outcome) => outcome === expected),
    `expected ${names} to report "${expected}" for the ${login.device}'s token, but got ${outcomes.join(", ")}`,
  );
  demo.narrator.success(
    `${names} validate the ${login.device}'s token; the result is "${expected}"`,
  );
}

function everyService<T>(demo: Demo, call: (service: ServiceProcess) => Promise<T>): Promise<T[]> {
  return Promise.all(demo.services.map(call));
}

function expect(condition: boolean, message: string): void {
  if (!condition) {
    throw new Error(message);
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
