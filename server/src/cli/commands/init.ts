import { isIP } from "node:net";

import { type Command, InvalidArgumentError, Option } from "commander";

import { isLoopback } from "../../base/address.ts";
import { VOTER_COUNT } from "../../base/voters.ts";
import type { InitFlags } from "../actions/init.ts";
import { parseWholeNumber, tenantArgument } from "../common/arguments.ts";
import {
  daysOption,
  DEFAULT_DAYS,
  hostArgument,
  hostOption,
} from "../common/certificate-options.ts";
import type { Printer } from "../common/print.ts";
import { HEALTH_PORT_OFFSET, PORT_MAX } from "../init/ports.ts";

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
    .addOption(hostOption("further host name or IP address for the authority's certificate"))
    .addOption(daysOption("days until the certificates expire").default(DEFAULT_DAYS))
    .option("--redis-tls", "use mutual TLS for Redis, its replication and the Sentinels")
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
      const { init } = await import("../actions/init.ts");
      const hasOwnPorts = command.getOptionValueSource("ports") === "cli";
      await init(directory, { ...command.optsWithGlobals<InitFlags>(), hasOwnPorts }, printer());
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
      "private IP addresses or names of three hosts, each of which gets its own directory; names also need a --host that resolves to all three; implies --sentinel",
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
  const addresses = text.split(",").map(hostArgument);
  const usable = new Set(addresses.filter((address) => isOneHost(address)));
  if (addresses.length !== VOTER_COUNT || usable.size !== VOTER_COUNT) {
    throw new InvalidArgumentError("It must list three different hosts' names or IP addresses.");
  }
  if (new Set(addresses.map(isLoopback)).size > 1) {
    throw new InvalidArgumentError("The other hosts cannot reach a loopback address.");
  }
  return addresses;
}

/** False for a wildcard, and for a mistyped IPv4 address, which is a valid name. */
function isOneHost(address: string): boolean {
  if (isIP(address) === 0) return !/^\*|(^|\.)\d+$/.test(address);
  return address !== "0.0.0.0" && address !== "::";
}

function portsArgument(text: string): readonly number[] {
  return text.split(",").map((port) => parseWholeNumber(port, PORT_MAX));
}
