import { isIP } from "node:net";

import { type Command, InvalidArgumentError, Option } from "commander";

import type { InitFlags } from "../actions/init.js";
import { parseWholeNumber, tenantArgument } from "../common/arguments.js";
import type { Printer } from "../common/print.js";
import { HEALTH_PORT_OFFSET, PORT_MAX } from "../init/ports.js";

/** macOS rejects a server certificate that is valid for more than 825 days. */
const DAYS_MAX = 820;
const HOST_NAME = /^(?=.{1,253}$)(\*\.)?((?!-)[a-z\d-]{1,63}(?<!-)(\.(?!$)|$))+$/;

export function addInitCommand(program: Command, printer: () => Printer): void {
  program
    .command("init")
    .argument("[directory]", "directory for the files", "coatcheck-setup")
    .option("--tenant <id>", "tenant that the services may access", tenantArgument, "acme")
    .addOption(
      new Option("--ports <list>", "gRPC ports, separated by commas; one for each instance")
        .argParser(portsArgument)
        .default([7443, 7444], "7443,7444"),
    )
    .option(
      "--health-ports <list>",
      `HTTP health ports, one for each instance; by default its gRPC port plus ${HEALTH_PORT_OFFSET}`,
      portsArgument,
    )
    .option(
      "--redis-port <port>",
      "port of Redis",
      (text) => parseWholeNumber(text, PORT_MAX),
      7379,
    )
    .option(
      "--host <name>",
      "further host name or IP address for the authority's certificate; you can repeat this option",
      (text, previous: readonly string[]) => [...previous, hostArgument(text)],
      [],
    )
    .option(
      "--days <number>",
      "days until the certificates expire",
      (t) => parseWholeNumber(t, DAYS_MAX),
      90,
    )
    .addOption(
      new Option(
        "--voters",
        "make the first three instances voters, and every instance require their votes; --ports then defaults to 7443,7444,7445",
      ).implies({ ports: [7443, 7444, 7445] }),
    )
    .option(
      "--load-test",
      "also write a caller for the load-test command; it can create sessions in every tenant",
    )
    .action(async (directory: string, _options: unknown, command: Command) => {
      const { init } = await import("../actions/init.js");
      await init(directory, command.optsWithGlobals<InitFlags>(), printer());
    });
}

function portsArgument(text: string): readonly number[] {
  return text.split(",").map((port) => parseWholeNumber(port, PORT_MAX));
}

function hostArgument(text: string): string {
  const host = text.trim().toLowerCase();
  if (isIP(host) === 4 || HOST_NAME.test(host)) return host;
  // The URL parser rewrites an embedded IPv4 address, which the certificate library cannot read.
  if (isIP(host) === 6 && !host.includes("%"))
    return new URL(`tcp://[${host}]`).hostname.slice(1, -1);
  throw new InvalidArgumentError("It must be an ASCII host name or an IP address, without a port.");
}
