import { resolve, sep } from "node:path";

import { printable } from "../../base/sanitize.ts";
import { readLaunchVariables } from "../../configuration/environment/command-variables.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { type Printer, warn } from "../common/print.ts";
import { busyPortWarnings } from "../init/busy-ports.ts";
import { daysFromNow } from "../init/certificates.ts";
import { type LayoutFlags, planMembers, targetWarning } from "../init/layout.ts";
import {
  doctorCommand,
  edgeCommand,
  hostCommands,
  loadTestCommand,
  nextCommands,
} from "../init/next-commands.ts";
import { planSetup, type SetupOptions } from "../init/plan-setup.ts";
import { writeSetup } from "../init/write-setup.ts";

export interface InitFlags extends LayoutFlags {
  readonly tenant: string;
  readonly days: number;
  readonly loadTest?: boolean;
  readonly redisTls?: boolean;
  readonly json?: boolean;
}

const UNITS_NOTE = "Each host's directory has units in systemd/ that run the commands below.";
const WILDCARD_NOTE =
  "With host names, the servers listen on all interfaces. Keep their ports off public networks.";

export async function init(directory: string, flags: InitFlags, print: Printer): Promise<void> {
  const setup = await toSetup(directory, flags);
  writeSetup(setup.directory, await planSetup(setup));
  const [, script = ""] = process.argv;
  const invocation = { script, cwd: process.cwd(), env: readLaunchVariables() };
  const commands = nextCommands(setup, invocation);
  const hosts = hostCommands(setup);
  const doctor = doctorCommand(setup, invocation);
  const edge = edgeCommand(setup, invocation);
  const loadTest = setup.hasLoadTest === true ? loadTestCommand(setup, invocation) : undefined;
  const expiry = setup.expiresAt.toISOString();
  if (flags.json === true) {
    print.one({
      directory: setup.directory,
      certificates_expire_at: expiry,
      ...Object.fromEntries(hosts.map((host, at) => [`host_${at + 1}_commands`, host.commands])),
      commands,
      doctor_command: doctor,
      edge_command: edge,
      load_test_command: loadTest,
    });
  }
  const lines = [
    `Wrote a setup with mutual TLS to ${setup.directory}`,
    `Its certificates expire on ${expiry.slice(0, 10)}. Renew them with "coatcheck certificates renew".`,
    ...(hosts.length > 0 ? [UNITS_NOTE] : []),
    ...(setup.members.some(({ wildcard }) => wildcard !== undefined) ? [WILDCARD_NOTE] : []),
    ...hosts.flatMap((host) =>
      step(
        `Copy ${host.directory} to the same path on ${host.address}, and run there:`,
        host.commands,
      ),
    ),
    ...step(
      `${hosts.length > 0 ? "Back here," : "Start Redis and the authority, and"} create a first session:`,
      commands,
    ),
    ...(flags.sentinel === true
      ? step("Check the setup, on the first instance's host:", [doctor])
      : []),
    ...step("To check sessions for a reverse proxy, also start the edge:", [edge]),
    ...(loadTest === undefined ? [] : step("To run a light load test:", [loadTest])),
  ];
  for (const line of lines) print.note(line);
  const singleHost = targetWarning(setup.members, setup.hosts);
  if (singleHost !== undefined) warn(singleHost);
  for (const warning of await busyPortWarnings(setup)) process.stderr.write(`${warning}\n`);
}

function step(title: string, commands: readonly string[]): string[] {
  return ["", title, "", ...commands.map((command) => `  ${command}`)];
}

async function toSetup(directoryArgument: string, flags: InitFlags): Promise<SetupOptions> {
  const { tenant, host: hosts, days, loadTest: hasLoadTest = false } = flags;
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
  const { voters: hasVoters = false, redisTls: hasRedisTls = false } = flags;
  const members = await planMembers(flags);
  if (typeof members === "string") throw new CommandError(EXIT.usage, members);
  const expiresAt = daysFromNow(days);
  return { directory, tenant, members, hosts, expiresAt, hasVoters, hasLoadTest, hasRedisTls };
}
