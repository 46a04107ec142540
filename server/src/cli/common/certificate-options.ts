import { isIP } from "node:net";

import { InvalidArgumentError, Option } from "commander";

import { parseWholeNumber } from "./arguments.ts";

/* The options that `init` and `certificates` share. */

export const DEFAULT_DAYS = 90;

/** macOS rejects a server certificate that is valid for more than 825 days. */
const DAYS_MAX = 820;
const HOST_NAME = /^(?=.{1,253}$)(\*\.)?((?!-)[a-z\d-]{1,63}(?<!-)(\.(?!$)|$))+$/;

export function daysOption(description: string): Option {
  return new Option("--days <number>", description).argParser((text) =>
    parseWholeNumber(text, DAYS_MAX),
  );
}

export function hostOption(description: string): Option {
  return new Option("--host <name>", `${description}; you can repeat this option`)
    .argParser((text, previous: readonly string[]) => [...previous, hostArgument(text)])
    .default([]);
}

export function hostArgument(text: string): string {
  const host = text
    .trim()
    .toLowerCase()
    .replace(/^\[(.*)\]$/, "$1");
  if (isIP(host) === 4 || HOST_NAME.test(host)) return host;
  // The URL parser rewrites an embedded IPv4 address, which the certificate library cannot read.
  if (isIP(host) === 6 && !host.includes("%"))
    return new URL(`tcp://[${host}]`).hostname.slice(1, -1);
  throw new InvalidArgumentError("It must be an ASCII host name or an IP address, without a port.");
}
