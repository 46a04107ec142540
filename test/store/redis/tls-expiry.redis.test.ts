// The warnings of the log and the doctor about the certificates of Redis and its Sentinels.

import { ExpiryMonitor } from "#server/base/expiry-monitor.ts";
import { redisCredentials } from "#server/configuration/redis-credentials.ts";
import { createRedisStore } from "#server/store/redis/redis-store.ts";
import { beforeEach, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { connectionsTo, untilServing } from "../../kit/redis/clients.ts";
import { storeOptions } from "../../kit/redis/harness.ts";
import { passwordOf, type SampleNode, SampleRedis } from "../../kit/redis/samples.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { DatedCa, dateOf, DAY_MS, type Days, TODAY_MS } from "../../kit/tls/dated-ca.ts";

const LOGIN = `coatcheck:${passwordOf("coatcheck")}`;
const CHECK_MS = 600_000;
const FRESH: Days = [-1, 365];
const ca = new DatedCa();
let redis: SampleRedis;
let caPath: string;

beforeEach(() => {
  redis = deployment.use(new SampleRedis());
  caPath = redis.write("ca.pem", ca.certificate());
});

/** Writes a certificate and its key, and replaces earlier ones of that name. */
function issue(name: string, days: Days): { certPath: string; keyPath: string } {
  const { cert, key } = ca.issue("IP:127.0.0.1", days);
  return { certPath: redis.write(`${name}.pem`, cert), keyPath: redis.write(`${name}.key`, key) };
}

function serving(name: string, days: Days): Record<string, string> {
  const { certPath, keyPath } = issue(name, days);
  const files = { "tls-cert-file": certPath, "tls-key-file": keyPath, "tls-ca-cert-file": caPath };
  return { ...files, "tls-replication": "yes" };
}

/** Starts a Sentinel, and returns its TLS port. */
async function startSentinel(primary: SampleNode, days: Days): Promise<number> {
  const port = await freePort();
  const config = Object.entries({ ...serving(`sentinel-${port}`, days), "tls-port": port });
  await redis.startSentinel(primary, { lines: config.map((line) => line.join(" ")) });
  return port;
}

function environment(url: string, days: Days = FRESH): Record<string, string> {
  const { certPath, keyPath } = issue("client", days);
  return {
    COATCHECK_REDIS_URL: url,
    COATCHECK_REDIS_CA: caPath,
    COATCHECK_REDIS_CERT: certPath,
    COATCHECK_REDIS_KEY: keyPath,
  };
}

/** Returns the error of a strict doctor, and the first sentences of its check `certificates`. */
async function doctor(env: Record<string, string>): Promise<{ failed: string; found: string[] }> {
  const { stdout, stderr } = await runCli(["--json", "doctor", "--strict"], env);
  const rows = JSON.parse(stdout) as Record<"level" | "check" | "detail", string>[];
  const found = rows
    .filter(({ check }) => check === "certificates")
    .map(({ level, detail }) => `${level} ${detail.split(". ")[0]}`);
  return { failed: stderr, found };
}

function served(port: number, day: number): string {
  return (
    `the Redis node or Sentinel at 127.0.0.1:${port}: the certificate "IP Address:127.0.0.1" ` +
    `${day < 0 ? "expired" : "expires"} at ${dateOf(day)}`
  );
}

it("logs daily from the start of the window, until Redis has loaded a renewal", async () => {
  const { port, admin } = await redis.startNode(serving("node", [-1, 89]));
  const [log, clock] = [new CollectedLog(), new ManualClock(TODAY_MS)];
  const monitor = new ExpiryMonitor(log, {
    // This lets days pass without the checks in between.
    monotonicMs: () => clock.wallMs(),
    wallMs: () => clock.wallMs(),
    setTimer: (delayMs, run) => clock.setTimer(delayMs, run),
  });
  const files = { passwordPath: undefined, caPath, ...issue("client", FRESH) };
  const credentials = redisCredentials(files, log, monitor);
  let handshakes = 0;
  const store = deployment.use(
    createRedisStore(
      storeOptions(`rediss://${LOGIN}@127.0.0.1:${port}`, {
        credentials: () => ({
          ...credentials(),
          onHandshake: (handshake) => {
            handshakes += 1;
            monitor.onHandshake(handshake);
          },
        }),
      }),
    ),
  );
  await store.start();
  await untilServing(store);
  /** Lets days pass, and returns what is logged by the end of the next check's handshake. */
  async function after(days: number): Promise<string[]> {
    const before = handshakes;
    clock.stepWall(days * DAY_MS);
    clock.advance(CHECK_MS);
    await eventually(() => handshakes > before);
    return log.entries.splice(0).map(({ message }) => message.split(". ")[0] ?? "");
  }
  async function connectionIds(): Promise<unknown[]> {
    return (await connectionsTo(admin)).map((line) => line.split(" ")[0]);
  }
  const connections = await connectionIds();
  expect(log.entries).toEqual([]);

  expect(await after(59)).toEqual([served(port, 89)]);
  expect(await after(0.9)).toEqual([]);

  const { certPath } = issue("node", FRESH);
  expect(await after(0.1)).toEqual([served(port, 89)]);

  await admin.config("SET", "tls-cert-file", certPath);
  expect(await after(31)).toEqual([]);
  expect(await connectionIds()).toEqual(expect.arrayContaining(connections));
});

it("names each file, node and Sentinel in the doctor and in an instance's log", async () => {
  const primary = await redis.startNode(serving("primary", [-80, 11]));
  const replica = await deployment.startRedis({
    config: {
      ...serving("replica", [-80, 12]),
      masteruser: "replication",
      masterauth: passwordOf("replication"),
    },
    replicaOf: primary.server,
  });
  const ending = await startSentinel(primary, [-80, 13]);
  const expired = await startSentinel(primary, [-80, -1]);
  const hosts = [ending, expired, await startSentinel(primary, FRESH)].map(
    (port) => `127.0.0.1:${port}`,
  );
  const url = `rediss+sentinel://${LOGIN}@${hosts.join(",")}/main`;
  const env = environment(url, [-80, 14]);
  const inBoth = [
    served(primary.port, 11),
    served(ending, 13),
    served(expired, -1),
    `${env["COATCHECK_REDIS_CERT"]}: the certificate "IP Address:127.0.0.1" expires at ${dateOf(14)}`,
  ];

  const { found } = await doctor(env);
  const { child } = await deployment.startAuthorityProcess({
    redisUrl: url,
    namespace: "cc:",
    env,
  });

  expect(found.toSorted()).toEqual(
    [...inBoth, served(replica.announcedPort, 12)].map((each) => `warn ${each}`).sort(),
  );
  await eventually(() => {
    expect(
      inBoth.map((each) => child.stderr.split(JSON.stringify(each).slice(1, -1)).length - 1),
    ).toEqual([1, 1, 1, 1]);
    return true;
  });
});

it("checks the files of the authority and of a caller, and never fails the doctor", async () => {
  const { port } = await redis.startNode(serving("node", FRESH));
  const env = environment(`rediss://${LOGIN}@127.0.0.1:${port}`);
  const [authority, caller] = [issue("authority", [-80, 10]), issue("caller", [-80, -1])];

  const before = await doctor(env);
  const after = await doctor({
    ...env,
    COATCHECK_TLS_CERT: authority.certPath,
    COATCHECK_TLS_KEY: authority.keyPath,
    COATCHECK_TLS_CLIENT_CA: `${caPath}.missing`,
    COATCHECK_CERT: caller.certPath,
  });

  expect(before.found).toEqual(["ok none expires soon (files and servers checked: 3)"]);
  expect(after.found).toEqual([
    expect.stringMatching(/^warn Cannot use .*ca\.pem\.missing/),
    expect.stringContaining(`warn ${authority.certPath}: the certificate`),
    expect.stringMatching(/^warn .*caller\.pem: .* expired at/),
  ]);
  expect(after.failed).not.toContain("certificates");
});

it("names the expired certificate that keeps the doctor from reaching Redis", async () => {
  const { port } = await redis.startNode(serving("node", [-80, -1]));

  const { code, stderr } = await runCli(
    ["doctor"],
    environment(`rediss://${LOGIN}@127.0.0.1:${port}`),
  );

  expect(stderr).toContain(`Warning: ${served(port, -1)}. Renew it`);
  expect(code).toBe(3);
});
