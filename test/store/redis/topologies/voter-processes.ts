// Authority processes that can vote, and an Express application that sends them steady traffic.

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { PARTITION_COUNT, subjectPartition } from "#server/session/partition.ts";
import type { SessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/express";
import express, { type ErrorRequestHandler } from "express";

import { productionDeployment as deployment } from "../../../kit/deployment/vitest.ts";
import { freePort, listeningPort } from "../../../kit/process/free-port.ts";
import { print } from "../../../kit/process/print.ts";
import { withLeastPrivilege } from "../../../kit/redis/acl.ts";
import { eventually } from "../../../kit/time/eventually.ts";

export const WINDOW_MS = 5_000;
export const BOUND_MS = 3_003 + WINDOW_MS;

/** The keys of the traffic's counts if no request has failed. */
export const ONLY_SUCCESSES = ["login 200", "logout 200", "page 200"];

/** A subject of each partition. */
const SUBJECTS = Array.from({ length: PARTITION_COUNT }, (_, partition) => {
  let number = 0;
  while (subjectPartition("acme", `probe-${number}`) !== partition) number += 1;
  return `probe-${number}`;
});

export type Variables = Readonly<Record<string, string>>;

/** Returns the variables of a voter that relies on votes. */
export function voting(name: number): Variables {
  return { COATCHECK_VOTER: String(name), COATCHECK_REQUIRE_VOTES: "1" };
}

/** Starts an authority process that keeps its port and its journal through a restart. */
export async function startInstance(redisUrl: string, variables: Variables) {
  const [port, healthPort, journal] = [await freePort(), await freePort(), deployment.folder()];
  function start(env: Variables) {
    return deployment.startAuthorityProcess({
      port,
      redisUrl,
      env: {
        COATCHECK_JOURNAL_DIR: journal,
        COATCHECK_HEALTH_LISTEN: `127.0.0.1:${healthPort}`,
        ...env,
      },
    });
  }
  let running = await start(variables);
  return {
    address: running.address,
    log: () => running.child.stderr,
    kill: () => running.child.kill(),
    stop: () => running.child.kill("SIGTERM"),
    untilReady: () =>
      eventually(async () => (await fetch(`http://127.0.0.1:${healthPort}/readyz`)).ok, {
        intervalMs: 50,
      }),
    /** Each partition has its own election, so one can serve before the others. */
    async untilServing() {
      for (const subject of SUBJECTS) {
        await eventually(() => running.api.create({ subject }), { intervalMs: 50 });
      }
    },
    async restart(env = variables) {
      await running.child.kill("SIGTERM");
      running = await start(env);
    },
  };
}

/** Waits until every instance serves, and returns an SDK client that uses all of them. */
export async function connectToAll(
  instances: readonly Awaited<ReturnType<typeof startInstance>>[],
): Promise<SessionClient> {
  for (const instance of instances) await instance.untilServing();
  const sessions = deployment.sdk(`ipv4:${instances.map(({ address }) => address).join(",")}`);
  await sessions.ready();
  return sessions;
}

/** Starts a primary and a replica that deny CONFIG, and three instances with an endpoint each. */
export async function startVoters(variablesOf = voting) {
  const old = await deployment.startRedis();
  const next = await deployment.startRedis({ replicaOf: old });
  await Promise.all([old, next].map(({ url }) => withLeastPrivilege(url)));
  async function startVoter(name: number) {
    const endpoint = await deployment.startProxy(old);
    const url = `redis://coatcheck:password@${endpoint.address}`;
    return { endpoint, ...(await startInstance(url, variablesOf(name))) };
  }
  const voters = await Promise.all([startVoter(0), startVoter(1), startVoter(2)]);
  return { old, next, voters, sessions: await connectToAll(voters) };
}

/** Revokes a new session, and returns the bound that the authority states. */
export async function statedBoundMs(sessions: SessionClient): Promise<number> {
  const { session } = await sessions.create({ subject: "ada" });
  return (await sessions.revoke({ sessionId: session.sessionId })).effectiveWithinMs;
}

/** Serves the application, and sends requests until `stop` returns the count of each result. */
export async function startTraffic(
  { sessions }: { readonly sessions: SessionClient },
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
  const causes = new Set<string>();
  // eslint-disable-next-line max-params -- Express knows an error middleware by its four parameters
  app.use(((error: Error, req, _res, next) => {
    causes.add(`${req.path}: ${String(error.cause)}`);
    next(error);
  }) satisfies ErrorRequestHandler);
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
    for (const cause of causes) print(cause);
    causes.clear();
    return counts;
  }
  deployment.defer(stop);
  return { stop, loggedInAtMs: () => loggedInAtMs };
}
