import { Help, type HelpConfiguration } from "commander";

/** The width of help that is not printed to a terminal, as in Commander. */
const DEFAULT_WIDTH = 80;
const WIDTH_MIN = 20;

/** Wraps descriptions also beside long command names, and omits defaults that mean "not set". */
export const HELP_FORMAT: HelpConfiguration = {
  minWidthToWrap: WIDTH_MIN,
  optionDescription: (option) =>
    new Help().optionDescription(option).replace(/ \(default: (?:""|\[\])\)$/, ""),
};

/** Formats paragraphs for `addHelpText`, wrapped to the width of the terminal. */
export function paragraphs(...texts: readonly string[]): () => string {
  return () => texts.map((text) => `\n${wrap(text, 0)}`).join("\n");
}

export function wrap(text: string, indent: number): string {
  const width = process.stdout.isTTY ? process.stdout.columns : DEFAULT_WIDTH;
  const help = Object.assign(new Help(), { minWidthToWrap: WIDTH_MIN });
  return help.boxWrap(text, width - indent).replace(/^/gm, " ".repeat(indent));
}
