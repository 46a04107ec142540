import { isIP } from "node:net";

import { type Command, InvalidArgumentError, Option } from "commander";

import { VOTER_COUNT } from "../../base/voters.js";
import type { InitFlags } from "../actions/init.js";
import { parseWholeNumber, tenantArgument } from "../common/arguments.js";
import type { Printer } from "../common/print.js";
import { HEALTH_PORT_OFFSET, PORT_MAX } from "../init/ports.js";

/** macOS rejects a server certificate that is valid for more than 825 days. */
const DAYS_MAX = 820;
const HOST_NAME = /^(?=.{1,253}$)(\*\.)?((?!-)[a-z\d-]{1,63}(?<!-)(\.(?!$)|$))+$/;
const VOTERS = { voters: true, ports: [7443, 7444, 7445] };

export function addInitCommand(program: Command, printer: () => Printer): void {
  const initCommand = program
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
      ).implies(VOTERS),
    )
    .option(
      "--load-test",
      "also write a caller for the load-test command; it can create sessions in every tenant",
    )
    .action(async (directory: string, _options: unknown, command: Command) => {
      const { init } = await import("../actions/init.js");
      await init(directory, command.optsWithGlobals<InitFlags>(), printer());
    });
  for (const option of sentinelOptions()) {
    initCommand.addOption(option.implies({ ...VOTERS, sentinel: true }).conflicts("redisPort"));
  }
}

function sentinelOptions(): Option[] {
  return [
    new Option("--sentinel", "write a production setup: three Redis nodes, Sentinels and voters"),
    new Option(
      "--addresses <list>",
      "private IPv4 addresses of three hosts, each of which gets its own directory; implies --sentinel",
    ).argParser(addressesArgument),
    new Option("--redis-ports <list>", "ports of the three Redis nodes; implies --sentinel")
      .argParser(portsArgument)
      .default([7379, 7380, 7381], "7379,7380,7381"),
    new Option("--sentinel-ports <list>", "ports of the three Sentinels; implies --sentinel")
      .argParser(portsArgument)
      .default([26379, 26380, 26381], "26379,26380,26381"),
  ];
}

function addressesArgument(text: string): readonly string[] {
  const addresses = text.split(",").map((address) => address.trim());
  const usable = new Set(
    addresses.filter((address) => isIP(address) === 4 && address !== "0.0.0.0"),
  );
  if (addresses.length !== VOTER_COUNT || usable.size !== VOTER_COUNT) {
    throw new InvalidArgumentError(
      "It must list three different hosts' IPv4 addresses, without ports.",
    );
  }
  if (new Set(addresses.map((address) => address.startsWith("127."))).size > 1) {
    throw new InvalidArgumentError("The other hosts cannot reach a loopback address.");
  }
  return addresses;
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
