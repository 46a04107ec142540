import { resolve, sep } from "node:path";

import { systemClock } from "../../base/clock.js";
import { printable } from "../../base/sanitize.js";
import { VOTER_COUNT } from "../../base/voters.js";
import { readLaunchVariables } from "../../configuration/environment/command-variables.js";
import { CommandError, EXIT } from "../common/exit.js";
import type { Printer } from "../common/print.js";
import { busyPortWarnings } from "../init/busy-ports.js";
import { edgeCommand, loadTestCommand, nextCommands } from "../init/next-commands.js";
import { planSetup, type SetupOptions } from "../init/plan-setup.js";
import { HEALTH_PORT_OFFSET, PORT_MAX } from "../init/ports.js";
import { SetupError, writeSetup } from "../init/write-setup.js";

export interface InitFlags {
  readonly tenant: string;
  readonly ports: readonly number[];
  readonly healthPorts?: readonly number[];
  readonly redisPort: number;
  readonly host: readonly string[];
  readonly days: number;
  readonly voters?: boolean;
  readonly loadTest?: boolean;
  readonly json?: boolean;
}

const DAY_MS = 86_400_000;

export async function init(directory: string, flags: InitFlags, print: Printer): Promise<void> {
  const setup = toSetup(directory, flags);
  try {
    writeSetup(setup.directory, await planSetup(setup));
  } catch (error) {
    throw error instanceof SetupError ? new CommandError(EXIT.failed, error.message) : error;
  }
  const [, script = ""] = process.argv;
  const invocation = { script, cwd: process.cwd(), env: readLaunchVariables() };
  const commands = nextCommands(setup, invocation);
  const edge = edgeCommand(setup, invocation);
  const loadTest = setup.hasLoadTest === true ? loadTestCommand(setup, invocation) : undefined;
  const expiry = setup.expiresAt.toISOString();
  if (flags.json === true) {
    print.one({
      directory: setup.directory,
      certificates_expire_at: expiry,
      commands,
      edge_command: edge,
      load_test_command: loadTest,
    });
  }
  const lines = [
    `Wrote a setup with mutual TLS to ${setup.directory}`,
    `Its certificates are for a trial, and expire on ${expiry.slice(0, 10)}.`,
    "",
    "Start Redis and the authority, and create a first session:",
    "",
    ...commands.map((command) => `  ${command}`),
    "",
    "To check sessions for a reverse proxy, also start the edge:",
    "",
    `  ${edge}`,
    ...(loadTest === undefined ? [] : ["", "To run a light load test:", "", `  ${loadTest}`]),
  ];
  for (const line of lines) print.note(line);
  for (const warning of await busyPortWarnings(setup)) process.stderr.write(`${warning}\n`);
}

function toSetup(directoryArgument: string, flags: InitFlags): SetupOptions {
  const { tenant, ports, redisPort, host: hosts, days, loadTest: hasLoadTest = false } = flags;
  const directory = resolve(directoryArgument);
  // systemd treats a backslash as an escape and Docker does not, so no spelling suits both.
  if (
    directoryArgument === "" ||
    printable(directory) !== directory ||
    (sep === "/" && directory.includes("\\"))
  ) {
    throw new CommandError(
      EXIT.usage,
      "The directory must not be an empty string, and its full path must not contain a " +
        "backslash or a control character, which an environment file cannot hold.",
    );
  }
  const { voters: hasVoters = false } = flags;
  if (hasVoters && ports.length < VOTER_COUNT) {
    throw new CommandError(
      EXIT.usage,
      `--voters needs at least ${VOTER_COUNT} instances, but --ports lists ${ports.length}.`,
    );
  }
  const { healthPorts = ports.map((port) => port + HEALTH_PORT_OFFSET) } = flags;
  if (healthPorts.length !== ports.length || healthPorts.some((port) => port > PORT_MAX)) {
    throw new CommandError(
      EXIT.usage,
      `--health-ports must list one port up to ${PORT_MAX} for each port in --ports.`,
    );
  }
  const duplicatePort = [...ports, ...healthPorts, redisPort].find(
    (port, index, all) => all.indexOf(port) !== index,
  );
  if (duplicatePort !== undefined) {
    throw new CommandError(
      EXIT.usage,
      `Port ${duplicatePort} would be used twice. Change --ports, --health-ports or --redis-port.`,
    );
  }
  const instances = ports.map((port, index) => ({ port, healthPort: healthPorts[index] ?? 0 }));
  // A certificate holds whole seconds.
  const expiresAt = new Date(Math.floor(systemClock.wallMs() / 1000) * 1000 + days * DAY_MS);
  return { directory, tenant, instances, redisPort, hosts, expiresAt, hasVoters, hasLoadTest };
}
