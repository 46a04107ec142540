import { readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { filesUnder } from "../../kit/docs/files.ts";
import { parseScenario, scenarioFiles } from "./scenario.ts";

const PROTOCOL = filesUnder("docs/protocol", ".md")
  .map(({ text }) => text)
  .join("\n\n");
const DEFINITION = /^(?:- |\| )\*\*(P-\d+)\*\*/;

interface Rule {
  readonly label: string;
  readonly scenarios: readonly string[];
  /** True if the rule explains why no scenario can test it. */
  readonly isExempt: boolean;
}

const scenarios = scenarioFiles().map(({ name, path }) => ({
  name,
  ...parseScenario(readFileSync(path, "utf8")),
}));
const rules = readRules(PROTOCOL);

/** Parses the protocol's rules. Each extends to the next rule or blank line. */
function readRules(text: string): readonly Rule[] {
  const found: { readonly label: string; text: string }[] = [];
  let isInRule = false;
  for (const line of text.split("\n")) {
    const [, label] = DEFINITION.exec(line) ?? [];
    isInRule = label !== undefined || (isInRule && line.startsWith("  "));
    const last = found.at(-1);
    if (label !== undefined) found.push({ label, text: line });
    else if (isInRule && last !== undefined) last.text += `\n${line}`;
  }
  return found.map(({ label, text: rule }) => ({
    label,
    scenarios: [...rule.matchAll(/`([a-z-]+\/[a-z-]+\.txt)`/g)].map(
      ([, scenario = ""]) => scenario,
    ),
    isExempt: /No scenario: \S|\| none: \S/.test(rule),
  }));
}

describe("the rules of the protocol", () => {
  it("are defined once each and without a gap", () => {
    const labels = rules
      .map(({ label }) => label)
      .sort(new Intl.Collator("en", { numeric: true }).compare);

    expect(labels).toEqual(labels.map((_, index) => `P-${String(index + 1).padStart(2, "0")}`));
  });

  it("are never cited by an undefined number", () => {
    const mentioned = [PROTOCOL, ...scenarios.map(({ rules: cited }) => cited.join(" "))].join(" ");
    const known = new Set(rules.map(({ label }) => label));

    expect((mentioned.match(/P-\d+/g) ?? []).filter((label) => !known.has(label))).toEqual([]);
  });

  it("cite scenarios that list them, or explain why there is none", () => {
    for (const { label, scenarios: cited, isExempt } of rules) {
      const listing = scenarios
        .filter((scenario) => scenario.rules.includes(label))
        .map(({ name }) => name);

      expect(listing, label).toEqual(expect.arrayContaining([...cited]));
      expect(isExempt, label).toBe(cited.length === 0);
    }
  });
});
