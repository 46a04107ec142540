import { setFlagsFromString } from "node:v8";

import type { Authority, InternalOptions } from "./authority/authority.ts";
import { formatBanner, logStartWarnings } from "./authority/banner.ts";
import { createAuthority } from "./authority/create-authority.ts";
import type { RunningAuthority } from "./authority/running-authority.ts";
import { isLoopback } from "./base/address.ts";
import { systemClock } from "./base/clock.ts";
import { ExpiryMonitor } from "./base/expiry-monitor.ts";
import type { Log } from "./base/log.ts";
import { SERVER_VERSION } from "./base/version.ts";
import { flattenQuotedValues } from "./configuration/environment/command-variables.ts";
import {
  type EnvironmentSettings,
  EnvironmentError,
  readEnvironment,
  readEnvironmentWarnings,
} from "./configuration/environment/read-environment.ts";
import { ConfigurationFileError } from "./configuration/read-file.ts";
import {
  type LiveRedisCredentials,
  PasswordFileError,
  redisCredentials,
} from "./configuration/redis-credentials.ts";
import { UnsafeRedisError } from "./store/redis/doctor/preflight.ts";
import { createRedisStore } from "./store/redis/redis-store.ts";
import { createProcessLog, stopOnUncaught } from "./telemetry/logging.ts";
import { exitImmediately, queueConsole, stdout, writeFatal } from "./telemetry/output.ts";
import { CertificateError } from "./transport/certificate-files.ts";

/*
 * The program of the authority process. It reads the configuration, starts the authority,
 * prints the start-up output and handles signals.
 *
 * Exit codes:
 * - 0: a clean shutdown after SIGTERM or SIGINT.
 * - 1: the start failed, or an error was not caught.
 * - 2: the configuration is invalid.
 * - 4: Redis failed the preflight check.
 * - 130: a second signal interrupted the shutdown.
 */

// Without a listener, Node opens a debugger on SIGUSR1. Anyone who can send that signal could then
// read every token that passes through the process (S-30).
process.on("SIGUSR1", () => undefined);

// After a burst, V8 would allocate the objects of all later calls in the old generation, where they
// retain each call's other objects until a full collection.
setFlagsFromString("--no-allocation-site-pretenuring");

await main();

async function main(): Promise<void> {
  queueConsole();
  const config = readEnvironmentOrExit();
  const log = createProcessLog(config.logLevel);
  for (const warning of readEnvironmentWarnings()) {
    log.warn({ doubt: warning }, "an environment variable has an invalid value and is ignored");
  }
  let credentials: LiveRedisCredentials;
  let authority: RunningAuthority;
  try {
    credentials = redisCredentials(config.redisLogin, log, new ExpiryMonitor(log, systemClock));
    authority = await createAuthority({ ...authorityOptions(config, credentials, log), log });
  } catch (error) {
    exitWithError(
      error instanceof Error ? error.message : "Cannot start the authority",
      exitCodeOf(error),
    );
  }
  stopOnSignals(authority, log);
  process.on("SIGHUP", () => {
    authority.reload();
    credentials.reload();
  });
  const bannerInfo = {
    address: authority.address,
    version: SERVER_VERSION,
    config,
    hasCallers: authority.hasCallers,
    stalePrimaryWindowMs: authority.stalePrimaryWindowMs,
    isFromSource: import.meta.filename.endsWith(".ts"),
    isColoured: process.stdout.isTTY,
  };
  logStartWarnings(bannerInfo, log);
  stdout.write(formatBanner(bannerInfo));
}

function authorityOptions(
  config: EnvironmentSettings,
  credentials: LiveRedisCredentials,
  log: Log,
): InternalOptions {
  const { redisUrl, namespace } = config;
  return {
    listen: config.listen,
    maxStalenessMs: config.maxStalenessMs,
    reflection: config.reflection ?? isLoopback(config.listen.host),
    callersEndReflection: config.reflection === undefined,
    metricsListen: config.metricsListen,
    healthListen: config.healthListen,
    otlp: config.otlp,
    auditPath: config.auditPath,
    noAudit: config.noAudit,
    noWriteStreams: config.noWriteStreams,
    archivePath: config.archivePath,
    dangerousPlaintext: config.dangerousPlaintext,
    tls: config.tls,
    configurationPath: config.configurationPath,
    ...(redisUrl === undefined
      ? {}
      : {
          areRedisCredentialsRejected: () => credentials.isRejected(),
          createStore: (options) =>
            createRedisStore({
              ...options,
              url: redisUrl,
              namespace,
              journalPath: config.journalPath,
              evictUnusedAfterMs: config.evictUnusedAfterMs,
              evictIdleAfterMs: config.evictIdleAfterMs,
              credentials,
              log,
              dangerousRedis: config.dangerousRedis,
              ...config.redisSafety,
            }),
        }),
  };
}

function exitCodeOf(error: unknown): number {
  if (error instanceof UnsafeRedisError) return 4;
  return isConfigurationError(error) ? 2 : 1;
}

function isConfigurationError(error: unknown): boolean {
  return (
    error instanceof ConfigurationFileError ||
    error instanceof CertificateError ||
    error instanceof PasswordFileError ||
    error instanceof RangeError
  );
}

function readEnvironmentOrExit(): EnvironmentSettings {
  try {
    return readEnvironment();
  } catch (error) {
    if (!(error instanceof EnvironmentError)) throw error;
    exitWithError(error.message, 2);
  }
}

function exitWithError(message: string, exitCode: number): never {
  writeFatal(`${flattenQuotedValues(message)}\n`);
  process.exit(exitCode);
}

function stopOnSignals(authority: Authority, log: Log): void {
  let isStopping = false;
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    process.on(signal, () => {
      if (isStopping) exitImmediately(130);
      isStopping = true;
      drainAndExit(authority, 0);
    });
  }
  stopOnUncaught(log, () => {
    if (isStopping) process.exit(1);
    isStopping = true;
    drainAndExit(authority, 1);
  });
}

function drainAndExit(authority: Authority, exitCode: number): void {
  authority.drain().then(
    () => process.exit(exitCode),
    () => process.exit(1),
  );
}
