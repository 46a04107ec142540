// Released instances keep serving beside a current one that has aged the log down to nothing.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../kit/clients/sdk.js";
import {
  type AuthorityProcess,
  freshNamespace,
  startAuthorityProcess,
} from "../kit/deployment/authority-process.js";
import { runCli } from "../kit/process/run-cli.js";
import { type RedisServer, startRedisServer } from "../kit/redis/start-redis.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";
import { RELEASES } from "./support/releases.js";

const directory = mkdtempSync(join(tmpdir(), "coatcheck-aged-"));
const configuration = join(directory, "coatcheck.yaml");

let server: RedisServer;
let redis: Redis;

beforeAll(async () => {
  const limits = { log_retention: "1s", event_loop_delay_max: "0s", store_wait_max: "10s" };
  writeFileSync(configuration, JSON.stringify({ limits }));
  server = await startRedisServer({ config: { appendonly: "yes" } });
  redis = new Redis(server.url);
});

afterAll(async () => {
  redis.disconnect();
  await server.close();
  rmSync(directory, { recursive: true });
});

async function running(starting: Promise<AuthorityProcess>): Promise<AuthorityProcess> {
  const instance = await starting;
  onTestFinished(async () => {
    await instance.child.kill();
  });
  return instance;
}

async function connect({ address: target }: AuthorityProcess): Promise<SessionClient> {
  const options = { target, tenantId: "acme", clientName: "test", deadlineMs: 60_000 };
  const client = createSessionClient({ ...options, credentials: "plaintext" });
  onTestFinished(() => client.close());
  await client.ready({ signal: AbortSignal.timeout(60_000) });
  return client;
}

/** Has `other` revoke a session that `client` has cached, and returns its token. */
async function revokeCached(client: SessionClient, other: SessionClient): Promise<string> {
  const token = (await client.create({ subject: "ada" })).token.reveal();
  await warmCache(client, token);
  await other.revokeSubject("ada");
  await msUntilDropped(client, token, performance.now());
  expect(await validationOutcome(client, token)).toBe("revoked");
  return token;
}

describe.each(RELEASES)("release $name", ({ name }) => {
  it("runs, starts and revokes on a log that has aged out", async () => {
    const namespace = freshNamespace();
    const env = { COATCHECK_REDIS_URL: server.url, COATCHECK_NAMESPACE: namespace };
    const [older, current] = await Promise.all([
      running(new Build(name).serve(env)),
      running(
        startAuthorityProcess({
          redisUrl: server.url,
          namespace,
          env: { COATCHECK_CONFIG: configuration },
        }),
      ),
    ]);
    const [atOlder, atCurrent] = [await connect(older), await connect(current)];
    const token = await revokeCached(atCurrent, atOlder);
    const [log = ""] = await redis.keys(`${namespace}*:log`);
    const head = log.replace(/log$/, "head");
    const revision = await redis.hmget(head, "gen", "seq");
    const logged = [older, current].map(({ child }) => child.stdout + child.stderr);

    await eventually(async () => (await redis.exists(log)) === 0, { timeoutMs: 60_000 });

    expect(await redis.hmget(head, "gen", "seq")).toEqual(revision);
    const atStarted = await connect(await running(new Build(name).serve(env)));
    expect(await validationOutcome(atStarted, token)).toBe("revoked");
    await revokeCached(atOlder, atStarted);
    await revokeCached(atStarted, atCurrent);
    await revokeCached(atCurrent, atOlder);
    for (const [index, { child }] of [older, current].entries()) {
      expect((child.stdout + child.stderr).replace(logged[index] ?? "", "")).not.toMatch(/lost/i);
    }
  });
});

it("coatcheck sessions find filters by subject although release ae8e04c9 does not", async () => {
  const authority = await running(new Build("ae8e04c9").serve());
  const client = await connect(authority);
  await client.create({ subject: "bob" });
  const { sessionId } = (await client.create({ subject: "ada" })).session;

  const { stdout } = await runCli(["sessions", "find", "--subject", "ada", "--ids"], {
    COATCHECK_TARGET: authority.address,
  });

  expect(stdout).toBe(`${sessionId}\n`);
});
