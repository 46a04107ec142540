import { createProgram } from "#server/cli/program.ts";
import { type VariableDefinition, VARIABLES } from "#server/configuration/environment/variables.ts";
import { describe, expect, it } from "vitest";

type Command = Awaited<ReturnType<typeof createProgram>>;

function withSubcommands(command: Command, line: string): [string, Command][] {
  return [
    [line, command],
    ...command.commands.flatMap((sub) => withSubcommands(sub, `${line} ${sub.name()}`)),
  ];
}

const PROGRAM = await createProgram();
const COMMANDS = new Map(withSubcommands(PROGRAM, "coatcheck"));

function helpOf(line: string): string {
  let text = "";
  COMMANDS.get(line)
    ?.configureOutput({ writeOut: (part) => (text += part), getOutHelpWidth: () => 80 })
    .outputHelp();
  return text;
}

/** The words of a text, without link targets, punctuation and line breaks. */
function wordsOf(text: string): string {
  return text
    .replace(/\]\([^)]*\)/g, "")
    .replace(/\W+/g, " ")
    .trim();
}

it("points to the environment variables if serve is given an unknown option", async () => {
  const program = await createProgram();
  let text = "";
  program.commands
    .find((command) => command.name() === "serve")
    ?.configureOutput({ writeErr: (part) => (text += part) });

  expect(() => program.parse(["serve", "--port", "9000"], { from: "user" })).toThrow("--port");
  expect(text).toContain("COATCHECK_LISTEN");
  expect(text).not.toContain("Did you mean");
});

describe("coatcheck --help", () => {
  const help = helpOf("coatcheck");

  it("takes at most 45 lines", () => {
    expect(help.trimEnd().split("\n").length).toBeLessThanOrEqual(45);
  });

  it.each(PROGRAM.commands.map((command) => [command.name(), command] as const))(
    "has one line for %s, whose own help has the description",
    (name, command) => {
      expect([command.summary(), command.description()]).not.toContain("");
      expect(help.replace(/ +/g, " ")).toContain(`\n ${name} ${command.summary()}\n`);
      expect(wordsOf(helpOf(`coatcheck ${name}`))).toContain(wordsOf(command.description()));
    },
  );

  it.each(PROGRAM.options)("describes $flags, or leaves it to a command's help", (option) => {
    const entry = wordsOf(`${option.flags} ${option.description}`);

    for (const line of ["coatcheck stats", "coatcheck sessions revoke"]) {
      expect([help, helpOf(line)].filter((text) => wordsOf(text).includes(entry))).toHaveLength(1);
    }
  });

  it.each([
    ["--targt", "--target"],
    ["hlep", "help"],
  ])("does not keep %s from being corrected to the unlisted %s", async (typo, meant) => {
    const program = (await createProgram()).configureOutput({
      outputError: () => undefined,
      writeErr: () => undefined,
    });

    expect(() => program.parse([typo], { from: "user" })).toThrow(`Did you mean ${meant}?`);
  });
});

describe("coatcheck serve --help", () => {
  const help = helpOf("coatcheck serve");

  it.each(Object.entries<VariableDefinition>(VARIABLES))(
    "lists %s with its default, meaning and allowed values",
    (name, { default: value, meaning, bound }) => {
      const heading = value === undefined ? name : `${name} (default: ${value})`;
      const entry = help.split(`\n  ${heading}\n`)[1]?.split("\n\n")[0] ?? "";

      expect(wordsOf(entry)).toBe(wordsOf(`${meaning} Allowed values ${bound}`));
    },
  );

  it("contains no Markdown links or backticks", () => {
    expect(help).not.toMatch(/\]\(|`|\.md\b/);
  });
});

describe("the help of a command", () => {
  it.each([...COMMANDS])(
    "fits into 80 columns and describes every argument: %s",
    (line, command) => {
      const help = helpOf(line);

      expect(help).toContain(`Usage: ${line}`);
      expect(help.split("\n").filter(({ length }) => length > 80)).toEqual([]);
      expect(help).not.toMatch(/default:\s+(?:""|\[\])/);
      expect(command.registeredArguments.map(({ description }) => description)).not.toContain("");
    },
  );

  it.each(["edge", "probe", "import", "sessions revoke"])(
    "names the connection variables that %s reads",
    (name) => {
      const suffixes = ["TARGET", "CA", "CERT", "CERT_KEY", "SERVICE_KEY_FILE", "SERVICE_KEY"];

      expect(helpOf(`coatcheck ${name}`).match(/COATCHECK_\w+/g)).toEqual(
        suffixes.map((suffix) => `COATCHECK_${suffix}`),
      );
    },
  );

  it("names the Redis variables that doctor reads, and no connection variable", () => {
    const help = helpOf("coatcheck doctor");

    expect(help).toContain("\n  COATCHECK_REDIS_PASSWORD_FILE\n");
    expect(help).not.toContain("COATCHECK_TARGET");
  });
});
