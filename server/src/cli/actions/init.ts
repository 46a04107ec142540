import { resolve, sep } from "node:path";

import { systemClock } from "../../base/clock.js";
import { printable } from "../../base/sanitize.js";
import { readLaunchVariables } from "../../configuration/environment/command-variables.js";
import { CommandError, EXIT } from "../common/exit.js";
import type { Printer } from "../common/print.js";
import { busyPortWarnings } from "../init/busy-ports.js";
import { type LayoutFlags, planMembers } from "../init/layout.js";
import {
  doctorCommand,
  edgeCommand,
  hostCommands,
  loadTestCommand,
  nextCommands,
} from "../init/next-commands.js";
import { planSetup, type SetupOptions } from "../init/plan-setup.js";
import { SetupError, writeSetup } from "../init/write-setup.js";

export interface InitFlags extends LayoutFlags {
  readonly tenant: string;
  readonly host: readonly string[];
  readonly days: number;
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
    `Its certificates are for a trial, and expire on ${expiry.slice(0, 10)}.`,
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
  for (const warning of await busyPortWarnings(setup)) process.stderr.write(`${warning}\n`);
}

function step(title: string, commands: readonly string[]): string[] {
  return ["", title, "", ...commands.map((command) => `  ${command}`)];
}

function toSetup(directoryArgument: string, flags: InitFlags): SetupOptions {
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
  const { voters: hasVoters = false } = flags;
  const members = planMembers(flags);
  if (typeof members === "string") throw new CommandError(EXIT.usage, members);
  // A certificate holds whole seconds.
  const expiresAt = new Date(Math.floor(systemClock.wallMs() / 1000) * 1000 + days * DAY_MS);
  return { directory, tenant, members, hosts, expiresAt, hasVoters, hasLoadTest };
}
