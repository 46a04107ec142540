import { setTimeout as sleep } from "node:timers/promises";

import { SessionAuthorityError, type SessionClient, type Token } from "@coatcheck/client";
import { delegationHeaders, SessionGate, SessionRefusal } from "@coatcheck/client/http";
import { PrometheusExporter } from "@opentelemetry/exporter-prometheus";
import { MeterProvider } from "@opentelemetry/sdk-metrics";
import { Redis } from "ioredis";

import type { Deployment } from "../../kit/deployment/deployment.ts";
import { keysSection } from "../../kit/deployment/encryption-keys.ts";
import { freePort } from "../../kit/process/free-port.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";

/** A Redis, an authority whose certificate expires soon, and services that generate load. */
export interface LoadedSystem {
  readonly redis: RedisServer;
  readonly issuer: SessionClient;
  /** A token that was rotated at the start. Presenting it more than 30 s later counts as reuse. */
  readonly retired: Token;
  /** The address of each metrics endpoint, by Prometheus job name. */
  readonly jobs: Readonly<Record<string, string>>;
  /** True if every service has a valid lease and cached sessions. */
  readonly isWarm: () => boolean;
  readonly tellRedis: (command: string, ...args: string[]) => Promise<void>;
}

const VALIDATORS = 4;
const USERS = 20;
const ROUND_MS = 100;

export async function startLoadedSystem(owner: Deployment): Promise<LoadedSystem> {
  const redis = await owner.startRedis({ config: { maxmemory: "16mb" } });
  const ca = owner.certificateAuthority();
  const { certPath, keyPath } = ca.issue({ names: "DNS:localhost", days: 5 });
  const coatcheck = `127.0.0.1:${await freePort()}`;
  const instance = await owner.startAuthorityProcess({
    redisUrl: redis.url,
    configuration: {
      policies: { default: { rotation_grace: "0s" } },
      delegation: { ...keysSection(owner, { ids: ["one"], write: "one" }), signed_sessions: true },
      limits: { event_loop_delay_max: "0s" },
    },
    env: {
      COATCHECK_METRICS_LISTEN: coatcheck,
      COATCHECK_TLS_CERT: certPath,
      COATCHECK_TLS_KEY: keyPath,
      // The other two voters never start.
      COATCHECK_VOTER: "0",
      COATCHECK_JOURNAL_DIR: owner.folder(),
      // Without an expected number of Redis replicas, the instance reports no missing ones.
      COATCHECK_REDIS_REPLICAS: "0",
    },
  });
  const port = await freePort();
  const meterProvider = new MeterProvider({
    readers: [new PrometheusExporter({ host: "127.0.0.1", port })],
  });
  owner.defer(() => meterProvider.shutdown());
  function connect(): SessionClient {
    const credentials = { rootCertificates: ca.cert };
    return owner.sdk(`localhost:${instance.port}`, { credentials, meterProvider });
  }
  const issuer = connect();
  await issuer.ready();
  const retired = await eventually(async () => {
    const { token } = await issuer.create({ subject: "ada" });
    await issuer.rotate(token, { trigger: "periodic" });
    return token;
  });
  const validators = Array.from({ length: VALIDATORS }, connect);
  const stop = new AbortController();
  const load = Promise.all([
    serveUsers(issuer, validators, stop.signal),
    delegateUsers(issuer, connect(), stop.signal),
  ]);
  owner.defer(async () => {
    stop.abort();
    await load;
  });
  return {
    redis,
    issuer,
    retired,
    jobs: { coatcheck, orders: `127.0.0.1:${port}` },
    isWarm: () =>
      validators
        .map((each) => each.status())
        .every(({ state, entries }) => state === "fresh" && entries >= USERS / 2),
    tellRedis: async (command, ...args) => {
      const client = new Redis(redis.url);
      await client.call(command, ...args).finally(() => {
        client.disconnect();
      });
    },
  };
}

/**
 * Generates load until aborted. Each round validates every user's token, logs one user in and logs
 * the oldest out. The first validator accepts stale results during an outage.
 */
async function serveUsers(
  issuer: SessionClient,
  validators: readonly SessionClient[],
  signal: AbortSignal,
): Promise<void> {
  const tokens: Token[] = [];
  for (let round = 0; !signal.aborted; round += 1) {
    const validations = validators.flatMap((validator, index) =>
      tokens.map((token) =>
        validator.validate(token, index === 0 ? { maxStaleOnErrorMs: 30_000 } : {}),
      ),
    );
    await Promise.all([...validations, sleep(ROUND_MS)]);
    try {
      tokens.push((await issuer.create({ subject: `user-${round}` })).token);
      const token = tokens.length > USERS ? tokens.shift() : undefined;
      if (token !== undefined) await issuer.revoke({ token }, { reason: "user-logout" });
    } catch (error) {
      if (!(error instanceof SessionAuthorityError)) throw error;
    }
  }
}

/**
 * Generates signed sessions until aborted. Each round sends a new user's headers to the receiver.
 * Some sessions are too large to sign, and some signed sessions arrive truncated.
 */
async function delegateUsers(
  gateway: SessionClient,
  receiver: SessionClient,
  signal: AbortSignal,
): Promise<void> {
  const gate = new SessionGate(gateway);
  for (let round = 0; !signal.aborted; round += 1) {
    await sleep(ROUND_MS);
    try {
      const attributes = { notes: "x".repeat(round % 20 === 0 ? 4_000 : 10) };
      const { token } = await gateway.create({ subject: `visitor-${round}`, attributes });
      const { coatcheck } = await gate.open({
        native: undefined,
        method: "GET",
        ipAddress: undefined,
        header: (name) => (name === "authorization" ? `Bearer ${token.reveal()}` : undefined),
        onEnd: () => undefined,
      });
      const headers = await delegationHeaders(coatcheck, { audience: ["orders"] });
      await receiver.validate(headers["authorization"]?.slice("Bearer ".length), {
        acceptDelegation: true,
        signedSession: headers["coatcheck-signed-session"]?.slice(
          0,
          round % 10 === 5 ? -9 : undefined,
        ),
      });
      await gateway.revoke({ token }, { reason: "user-logout" });
    } catch (error) {
      if (!(error instanceof SessionAuthorityError || error instanceof SessionRefusal)) throw error;
    }
  }
}
