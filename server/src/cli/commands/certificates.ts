import { type Command, InvalidArgumentError, Option } from "commander";

import type { IssueFlags, RenewFlags } from "../actions/certificates.ts";
import { daysOption, DEFAULT_DAYS, hostOption } from "../common/certificate-options.ts";
import type { Printer } from "../common/print.ts";

const DIRECTORY = ["[directory]", "directory that init wrote", "."] as const;

export function addCertificateCommands(program: Command, printer: () => Printer): void {
  const certificates = program.command("certificates");
  const caKey = new Option("--ca-key <file>", "the CA's private key; by default secrets/ca.key");
  certificates
    .command("renew")
    .description(
      "renew every certificate from the setup's CA, and extend the CA if it has less than five years left; keys and names stay",
    )
    .argument(...DIRECTORY)
    .addOption(daysOption("days until the certificates expire; by default each keeps its lifetime"))
    .addOption(
      hostOption(
        "host name or IP address to add to the certificates of the instances and of Redis",
      ),
    )
    .addOption(caKey)
    .action(async (directory: string, flags: RenewFlags) => {
      const { renew } = await import("../actions/certificates.ts");
      await renew(directory, flags, printer());
    });
  certificates
    .command("issue")
    .description(
      "write a key and a client certificate for a new caller; with --host, the certificate works for a server and a client, and has only the given names",
    )
    .argument("<name>", "name of the files; a caller is <name>.coatcheck.test", nameArgument)
    .argument(...DIRECTORY)
    .addOption(daysOption("days until the certificate expires").default(DEFAULT_DAYS))
    .addOption(hostOption("host name or IP address of the server"))
    .addOption(caKey)
    .action(async (name: string, directory: string, flags: IssueFlags) => {
      const { issue } = await import("../actions/certificates.ts");
      await issue(directory, { ...flags, name }, printer());
    });
}

function nameArgument(text: string): string {
  if (/^[a-z\d][a-z\d_-]{0,47}$/.test(text)) return text;
  throw new InvalidArgumentError("Use up to 48 lower-case letters, digits, - and _.");
}
