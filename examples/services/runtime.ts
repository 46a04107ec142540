// The logger, the certificates and the life cycle that all programs share.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { trace } from "@opentelemetry/api";
import { pino } from "pino";

import { type Name, TENANT } from "./programs.ts";
import { telemetry } from "./telemetry.ts";

/** How long a program may drain. A stream or a silent connection would otherwise delay its exit. */
const DRAIN_MS = 5_000;

export const log = pino({ base: { name: process.env["OTEL_SERVICE_NAME"], pid: process.pid } });

function env(name: string): string {
  const value = process.env[name];
  if (value === undefined) throw new Error(`Set ${name}, as with --env-file=setup/<name>.env`);
  return value;
}

/** Reads the CA and the program's certificate, which serves it as a server and as a client. */
export function readTls(): Record<"ca" | "cert" | "key", Buffer> {
  return {
    ca: readFileSync(env("COATCHECK_CA")),
    cert: readFileSync(env("COATCHECK_CERT")),
    key: readFileSync(env("COATCHECK_CERT_KEY")),
  };
}

/** Runs `main` with a ready client. The signal aborts on SIGTERM, and `main` then drains its work. */
export async function run(
  name: Name,
  main: (sessions: SessionClient, stopping: AbortSignal) => Promise<void>,
): Promise<void> {
  const sessions = createSessionClient({
    target: env("COATCHECK_TARGET"),
    credentials: {
      rootCertificatesFile: env("COATCHECK_CA"),
      certificateChainFile: env("COATCHECK_CERT"),
      privateKeyFile: env("COATCHECK_CERT_KEY"),
    },
    tenantId: TENANT,
    clientName: name,
    logger: log,
    tracerProvider: trace.getTracerProvider(),
  });
  try {
    await sessions.ready();
    const stopping = new AbortController();
    for (const signal of ["SIGTERM", "SIGINT"]) {
      process.on(signal, () => {
        log.info("draining");
        stopping.abort();
      });
    }
    const overdue = once(stopping.signal, "abort").then(() => sleep(DRAIN_MS));
    await Promise.race([main(sessions, stopping.signal), overdue]);
  } finally {
    // The client closes last, because calls need it while they drain.
    await sessions.close();
    await telemetry?.shutdown().catch((error: unknown) => {
      log.warn(error, "cannot export the last spans");
    });
  }
  log.info("stopped");
  process.exit();
}

/** Reports that the program is serving, also to start.ts. */
export function announce(fields: object = {}): void {
  log.info(fields, "started");
  process.send?.("started");
}
