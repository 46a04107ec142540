// The container's health check. It exits with 0 if the authority is healthy.
//
// Usage: node dist/cli/health.js [service] [gRPC address]
//
// The default service "" checks readiness, and "liveness" ignores Redis. The addresses and the TLS
// files come from the authority's environment variables.
//
// The check runs every few seconds within the container's CPU limit, so it loads only what it
// needs. `getBuiltinModule` avoids the lazy exports that an import of a Node module would load.

import type { EventEmitter } from "node:events";

import {
  formatAddress,
  type ListenAddress,
  parseAddress,
  withDefaultHost,
} from "../base/address.ts";
import { systemClock } from "../base/clock.ts";
import { exitOnUnhandledSignals } from "../base/process-one.ts";
import { readHealthVariables } from "../configuration/environment/health-variables.ts";
import { HEALTH_DEADLINE_MS } from "./common/deadlines.ts";

const HTTP_PATHS = new Map([
  ["", "/readyz"],
  ["liveness", "/livez"],
]);

const LOOPBACK_OF_WILDCARD = new Map([
  ["0.0.0.0", "127.0.0.1"],
  ["::", "::1"],
]);

/** Resolves to a status of the gRPC health protocol. Rejects if the authority does not respond. */
async function check([service = "", target]: readonly string[]): Promise<string> {
  const { listen, healthListen, hasTls } = readHealthVariables();
  const path = HTTP_PATHS.get(service);
  if (healthListen !== undefined && path !== undefined && target === undefined) {
    return await checkHttp(
      connectAddress("COATCHECK_HEALTH_LISTEN", withDefaultHost(healthListen)),
      path,
    );
  }
  const grpcTarget = target ?? formatAddress(connectAddress("COATCHECK_LISTEN", listen));
  const address = parseAddress(grpcTarget);
  if (service === "liveness" && address !== undefined) {
    await handshake(address, hasTls);
    return "SERVING";
  }
  const { checkGrpcHealth } = await import("./grpc-health.ts");
  return await checkGrpcHealth(grpcTarget, service);
}

/** Returns the address to connect to, replacing a wildcard listen address with loopback. */
function connectAddress(name: string, text: string): ListenAddress {
  const address = parseAddress(text);
  if (address === undefined || address.port === 0) {
    throw new Error(`Cannot check health: ${name} must be host:port, with a port other than 0`);
  }
  return { ...address, host: LOOPBACK_OF_WILDCARD.get(address.host) ?? address.host };
}

async function checkHttp(address: ListenAddress, path: string): Promise<string> {
  // The default agent can be configured to use a proxy.
  const request = process.getBuiltinModule("node:http").get({ ...address, path, agent: false });
  const { statusCode } = await waitForEvent<{ statusCode: number }>(request, "response");
  return statusCode === 200 ? "SERVING" : "NOT_SERVING";
}

/**
 * Resolves when the server has answered a handshake, which it does only while its event loop runs.
 * TLS 1.3 completes for the client before the server asks for proof of identity, so no certificate
 * is needed. Nothing is sent, so the server's certificate is not verified either.
 */
async function handshake(address: ListenAddress, hasTls: boolean): Promise<void> {
  if (hasTls) {
    // An empty `ca` saves loading the public root certificates.
    const options = { ca: [], rejectUnauthorized: false, maxVersion: "TLSv1.3" as const };
    const tls = process.getBuiltinModule("node:tls");
    await waitForEvent(
      tls.connect({ ...address, ...options, ALPNProtocols: ["h2"] }),
      "secureConnect",
    );
  } else {
    const http2 = process.getBuiltinModule("node:http2");
    await waitForEvent(http2.connect(`http://${formatAddress(address)}`), "remoteSettings");
  }
}

/** Resolves to the argument of an event. Rejects if the connection ends or time runs out first. */
async function waitForEvent<T>(connection: EventEmitter, event: string): Promise<T> {
  return await new Promise((resolve, reject) => {
    connection.once(event, resolve).on("error", reject);
    connection.once("close", () => {
      reject(new Error("The authority closed the connection without a response"));
    });
    systemClock.setTimer(HEALTH_DEADLINE_MS, () => {
      reject(new Error(`The authority did not respond within ${HEALTH_DEADLINE_MS} ms`));
    });
  });
}

function finish(line: string, exitCode: number): void {
  process.stdout.write(`${line}\n`, () => process.exit(exitCode));
}

exitOnUnhandledSignals();
try {
  const status = await check(process.argv.slice(2));
  finish(JSON.stringify({ status }), status === "SERVING" ? 0 : 1);
} catch (error) {
  // A host name with several addresses fails with an AggregateError, which has no message.
  const { message, code } = error as NodeJS.ErrnoException;
  finish(message === "" ? `Cannot connect: ${String(code)}` : message, 1);
}
