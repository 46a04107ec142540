import { styleText } from "node:util";

import { isLoopback } from "../base/address.ts";
import type { Log } from "../base/log.ts";
import { quoteForShell, sanitizeLine } from "../base/sanitize.ts";
import { evictionNotice } from "../configuration/environment/eviction-notice.ts";
import type { EnvironmentSettings } from "../configuration/environment/read-environment.ts";
import { VARIABLES } from "../configuration/environment/variables.ts";

/** The description of a started authority, from which the start-up output is made. */
interface BannerInfo {
  readonly address: string;
  readonly version: string;
  readonly config: EnvironmentSettings;
  /** True if callers are configured, so that every call is authenticated. */
  readonly hasCallers: boolean;
  /**
   * How long a replaced Redis primary may keep responding, in ms. Infinity if nothing limits that,
   * and undefined if it is not known yet.
   */
  readonly stalePrimaryWindowMs: number | undefined;
  /**
   * True if the authority runs from a clone, in which importing the SDK needs a TypeScript loader.
   */
  readonly isFromSource: boolean;
  /** True if the output may contain colour codes. */
  readonly isColoured: boolean;
}

/**
 * Returns the text for stdout. A configured authority prints only the start-up line. The
 * development default adds its warnings and three examples to paste.
 */
export function formatBanner(info: BannerInfo): string {
  const colorize: Colorize = (style, text) => (info.isColoured ? styleText(style, text) : text);
  if (isConfigured(info.config)) return `${startLine(info, colorize)}\n`;
  return [
    "",
    startLine(info, colorize),
    "",
    colorize("yellow", "  MEMORY STORE: all sessions are lost when this process stops."),
    colorize("yellow", "  Use it only for development and tests."),
    colorize("yellow", "  NO CALLERS CONFIGURED: every program on this machine has full access."),
    "",
    colorize("dim", "# Create a session with grpcurl, if you have it installed:"),
    grpcurl(info),
    "",
    ...program(info, colorize),
    "",
    colorize(
      "dim",
      "# To store sessions in Redis 7 or later with appendonly yes, stop this process and run:",
    ),
    startOnRedis(info),
    "",
    "",
  ].join("\n");
}

/** Logs the warnings of a configured authority. The development default has them in its banner. */
export function logStartWarnings({ address, config, hasCallers }: BannerInfo, log: Log): void {
  if (!isConfigured(config)) return;
  if (config.redisUrl === undefined) {
    log.warn(
      { store: "memory" },
      "sessions are stored in memory and are lost when this process stops; set COATCHECK_REDIS_URL to store them in Redis",
    );
  }
  if (!hasCallers) {
    const reach = isLoopback(config.listen.host) ? "on this machine" : "that reaches this address";
    log.warn(
      { address },
      `no callers are configured, so every program ${reach} has full access; list callers in the COATCHECK_CONFIG file to require authentication`,
    );
  }
  const eviction = evictionNotice(config);
  if (eviction !== undefined) log.warn({ idleMs: config.evictIdleAfterMs }, eviction);
}

/** Callers need no check of their own, because they come from the configuration file. */
function isConfigured({ redisUrl, configurationPath, tls }: EnvironmentSettings): boolean {
  return redisUrl !== undefined || configurationPath !== undefined || tls !== undefined;
}

type Colorize = (style: "bold" | "dim" | "yellow", text: string) => string;

/** Scripts wait for this line, and read the address between "listens on" and the comma. */
function startLine(info: BannerInfo, colorize: Colorize): string {
  const { address, version, config } = info;
  // The Redis URL is never shown, because it may contain a password.
  const store = config.redisUrl === undefined ? "memory" : `Redis (key prefix ${config.namespace})`;
  return (
    `${colorize("bold", `Coatcheck ${version}`)} listens on ${colorize("bold", address)}, ` +
    `with sessions in ${store} and ${describeBound(info)}`
  );
}

/** States the bound as revocations do, without their allowance of 0.1 % for clock drift. */
function describeBound({ config, stalePrimaryWindowMs: windowMs }: BannerInfo): string {
  if (windowMs === undefined) return "a staleness bound that is unknown until Redis is available";
  if (windowMs === Infinity) return "no staleness bound if Redis fails over";
  return `a staleness bound of ${(config.maxStalenessMs + windowMs) / 1000} s`;
}

/**
 * Returns the command that starts an authority on a local Redis, with this one's other variables.
 */
function startOnRedis({ config, isFromSource }: BannerInfo): string {
  const all: NodeJS.ProcessEnv = { ...config.given, COATCHECK_REDIS_URL: "redis://127.0.0.1:6379" };
  const words = Object.keys(VARIABLES).flatMap((name) => {
    const value = all[name];
    return value === undefined ? [] : [`${name}=${quoteForShell(sanitizeLine(value))}`];
  });
  return [...words, isFromSource ? "npm start" : "node_modules/.bin/coatcheck serve"].join(" ");
}

function grpcurl({ address, config, isFromSource }: BannerInfo): string {
  const folder = isFromSource ? "proto" : "node_modules/@coatcheck/proto";
  const files = `-import-path ${folder} -proto coatcheck/v1/session_service.proto `;
  const schema = config.reflection === false ? files : "";
  return [
    `grpcurl -plaintext ${schema}\\`,
    `  -d '{"tenant_id":"acme","subject":"alice"}' \\`,
    `  ${address} coatcheck.v1.SessionService/CreateSession`,
  ].join("\n");
}

/**
 * Returns a first program that uses the SDK. In a clone, it is wrapped in a command that runs it.
 */
function program({ address, isFromSource }: BannerInfo, colorize: Colorize): string[] {
  const lines = [
    'import { createSessionClient } from "@coatcheck/client";',
    "const sessions = createSessionClient({",
    `  target: "${address}", tenantId: "acme", clientName: "orders",`,
    '  credentials: "plaintext",',
    "});",
    'const { token } = await sessions.create({ subject: "alice" });',
    "console.log((await sessions.validate(token)).kind); // valid, invalid or unavailable",
    "await sessions.close();",
  ];
  return isFromSource
    ? [
        colorize(
          "dim",
          "# Create and validate a session with the SDK. Run this in the same directory:",
        ),
        "node --conditions=@coatcheck/source --input-type=module <<'END'",
        ...lines,
        "END",
      ]
    : [colorize("dim", "# Create and validate a session with the SDK:"), ...lines];
}
