import { generateKeyPairSync, randomBytes } from "node:crypto";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { SessionClient } from "@coatcheck/client";
import { credentials } from "@grpc/grpc-js";
import { Redis } from "ioredis";
import { parseDocument } from "yaml";

import { HealthClient } from "../../kit/clients/health.ts";
import { bearer, hashOfKey, newServiceKey } from "../../kit/deployment/callers.ts";
import type { Deployment } from "../../kit/deployment/deployment.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import type { Child } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { CURRENT, outputOf, type Build } from "./build.ts";
import type { Fixture } from "./fixture.ts";
import { fixtureFolder, isSince, releasesSince } from "./releases.ts";
import { connect, type Call } from "./wire.ts";

/** Whether the authority writes the data, or reads it before or after the upgrade. */
export type Phase = "write" | "before" | "after";

/** A running authority, and an administrator's access to it. */
export interface Instance {
  readonly address: string;
  readonly build: Build;
  readonly phase: Phase;
  /** Holds the configuration files, certificates and secrets. */
  readonly folder: string;
  readonly redis: Redis;
  readonly call: Call;
  /** Connects the SDK of the authority's build, for the tenant `acme`. */
  readonly connectSdk: () => Promise<SessionClient>;
  /** Starts the `coatcheck` command of the authority's build. */
  readonly start: (args: readonly string[], input?: string) => Child;
  /** Runs that command and returns its output. */
  readonly run: (args: readonly string[], input?: string) => Promise<string>;
}

export type Installation = Awaited<ReturnType<typeof deploy>>;

/**
 * Sets up what an operator of a release had: its configuration files and variables, mutual TLS, a
 * service key, and a Redis without persistence that is reached over TLS as a restricted user.
 */
export async function deploy(owner: Deployment, release: Build, fixture: Fixture) {
  const ca = owner.certificateAuthority();
  const { folder } = ca;
  const { cert, key, certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1,DNS:localhost" });
  const serviceKey = newServiceKey();
  const password = randomBytes(16).toString("hex");
  const sources = releasesSince(fixture.filesOf ?? release.name)
    .map(({ name }) => name)
    .filter((name) => isSince(release.name, name));
  writeFiles(sources, folder, { serviceKey, password });

  const tlsPort = await freePort();
  const server = await owner.startRedis({
    config: {
      "tls-port": String(tlsPort),
      "tls-cert-file": certPath,
      "tls-key-file": keyPath,
      "tls-auth-clients": "no",
    },
  });
  const redis = new Redis(server.url);
  owner.defer(redis.disconnect.bind(redis));
  const rights = [
    "on",
    `>${password}`,
    "~shop:*",
    "&shop:nudge",
    ...fixture.redisCommands.split(" "),
  ];
  await redis.call("ACL", "SETUSER", "coatcheck", ...rights);

  const shared = {
    COATCHECK_REDIS_URL: `rediss://coatcheck:@localhost:${tlsPort}`,
    COATCHECK_REDIS_CA: ca.path,
    COATCHECK_REDIS_PASSWORD_FILE: join(folder, "redis-password"),
    COATCHECK_NAMESPACE: "shop:",
    COATCHECK_CONFIG: join(folder, "coatcheck.yaml"),
    COATCHECK_TLS_CERT: certPath,
    COATCHECK_TLS_KEY: keyPath,
    COATCHECK_TLS_CLIENT_CA: ca.path,
    COATCHECK_DANGEROUS_PLAINTEXT: "0",
    COATCHECK_REFLECTION: "1",
    COATCHECK_METRICS_LISTEN: "127.0.0.1:0",
    COATCHECK_LOG_LEVEL: "warn",
    COATCHECK_MAX_STALENESS: "2500",
    COATCHECK_CA: ca.path,
    COATCHECK_CERT: certPath,
    COATCHECK_CERT_KEY: keyPath,
    COATCHECK_SERVICE_KEY_FILE: join(folder, "service-key"),
  };

  /** Runs `work` against an authority of `build`, and then shuts that down gracefully. */
  async function withInstance<T>(
    build: Build,
    phase: Phase,
    work: (instance: Instance) => Promise<T>,
  ): Promise<T> {
    const environment = { ...shared, ...fixture.environment(folder, phase) };
    if (build === CURRENT)
      environment.COATCHECK_CONFIG = withLongRedisTimeout(shared.COATCHECK_CONFIG);
    const { child, port } = await build.serve(owner, environment);
    const address = `localhost:${port}`;
    const security = credentials.createSsl(ca.cert, key, cert);
    const metadata = bearer(serviceKey);
    const health = new HealthClient(address, security);
    const { call, close } = connect(await release.loadProto(), { address, security, metadata });
    const start: Instance["start"] = (args, input) =>
      build.start(args, { ...environment, COATCHECK_TARGET: address }, input);
    const connectSdk: Instance["connectSdk"] = async () =>
      (await build.loadSdk()).createSessionClient({
        target: address,
        credentials: { rootCertificates: ca.cert, certificateChain: cert, privateKey: key },
        serviceKey,
        tenantId: "acme",
        clientName: "shop",
        ...LONG_TIMING.client,
      });
    try {
      await eventually(async () => (await health.check("")) === "SERVING");
      const run: Instance["run"] = async (args, input) => await outputOf(start(args, input));
      return await work({ address, build, phase, folder, redis, call, connectSdk, start, run });
    } catch (cause) {
      throw new Error(`Failed on build ${build.name}, which logged:\n${child.stderr}`, { cause });
    } finally {
      close();
      health.close();
      await child.kill("SIGTERM");
    }
  }

  return { redis, withInstance };
}

/** Copies a configuration file, and lets Redis take longer than the default on a busy machine. */
function withLongRedisTimeout(path: string): string {
  // The section `policies` may be repeated.
  const file = parseDocument(readFileSync(path, "utf8"), { uniqueKeys: false });
  file.setIn(["limits", "store_wait_max"], "10s");
  writeFileSync(`${path}.patient`, file.toString());
  return `${path}.patient`;
}

function writeFiles(
  releases: readonly string[],
  folder: string,
  { serviceKey, password }: Record<"serviceKey" | "password", string>,
): void {
  for (const templates of releases.map((release) => join(fixtureFolder(release), "files"))) {
    for (const name of existsSync(templates) ? readdirSync(templates) : []) {
      const text = readFileSync(join(templates, name), "utf8")
        .replaceAll("$FOLDER", folder)
        .replaceAll("$KEY_HASH", hashOfKey(serviceKey));
      writeFileSync(join(folder, name), text);
    }
  }
  const { privateKey } = generateKeyPairSync("ed25519");
  writeFileSync(join(folder, "signing-key"), privateKey.export({ type: "pkcs8", format: "pem" }));
  for (const name of ["secret", "delegation-key"])
    writeFileSync(join(folder, name), `${randomBytes(32).toString("base64")}\n`);
  writeFileSync(join(folder, "service-key"), `${serviceKey}\n`);
  writeFileSync(join(folder, "redis-password"), `${password}\n`);
}
