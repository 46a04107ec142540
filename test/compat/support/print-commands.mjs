// Loaded before a `coatcheck` script: prints the commands that it defines instead of running one.

import { realpathSync } from "node:fs";
import { createRequire } from "node:module";

const { Command } = createRequire(realpathSync(process.argv[1]))("commander");

Command.prototype.parseAsync = async function () {
  process.stdout.write(JSON.stringify(describe(this, "coatcheck")));
};

function describe(command, path) {
  const offers = [path, ...command.registeredArguments.map((_, at) => `${path} argument ${at}`)];
  const demands = command.registeredArguments.flatMap(({ required }, at) =>
    required ? [`${path} argument ${at}`] : [],
  );
  for (const { long, short, required, envVar, argChoices = [], mandatory } of command.options) {
    const forms = [required ? "<value>" : "alone", short, envVar, ...argChoices].filter(Boolean);
    offers.push(...forms.map((form) => `${path} ${long} ${form}`));
    if (mandatory) demands.push(`${path} ${long}`);
  }
  const below = command.commands.flatMap((child) => describe(child, `${path} ${child.name()}`));
  return [{ path, offers, demands }, ...below];
}
