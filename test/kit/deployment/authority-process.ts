import { randomBytes } from "node:crypto";

import { ROOT, startChild, type Child } from "../process/child.js";
import { freePort } from "../process/free-port.js";

/** The options of a replica. */
interface AuthorityProcessOptions {
  readonly redisUrl: string;
  /** Replicas with the same namespace are one deployment. */
  readonly namespace: string;
  readonly port?: number;
  /** The longest wait until it listens, in ms. @default as long as `waitForLine` waits */
  readonly startTimeoutMs?: number;
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Flags for node itself. */
  readonly nodeArgs?: readonly string[];
}

/** An authority as a process of its own. */
export interface AuthorityProcess {
  readonly child: Child;
  readonly port: number;
  readonly address: string;
}

/** A namespace that no other test has. */
export function freshNamespace(): string {
  return `t${randomBytes(6).toString("hex")}:`;
}

/**
 * Starts `server/src/main.ts` and waits until it listens. It waits for Redis for as long as a busy
 * machine may take; a test of a Redis that is away leaves `COATCHECK_CONFIG` out.
 */
export async function startAuthorityProcess(
  options: AuthorityProcessOptions,
): Promise<AuthorityProcess> {
  const port = options.port ?? (await freePort());
  const address = `127.0.0.1:${String(port)}`;
  const child = startChild("server/src/main.ts", {
    env: {
      COATCHECK_LISTEN: address,
      COATCHECK_REDIS_URL: options.redisUrl,
      // A test Redis keeps nothing on disk unless a test asks.
      COATCHECK_DANGEROUS_REDIS: "1",
      COATCHECK_NAMESPACE: options.namespace,
      COATCHECK_LOG_LEVEL: "warn",
      COATCHECK_CONFIG: `${ROOT}test/kit/deployment/relaxed-limits.yaml`,
      ...options.env,
    },
    nodeArgs: options.nodeArgs ?? [],
  });
  await child.waitForLine(/listens on/, options.startTimeoutMs);
  return { child, port, address };
}
