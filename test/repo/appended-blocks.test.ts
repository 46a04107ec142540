// Readers paste the manual's YAML blocks at the end of the files that `init` wrote.

import { planSetup } from "#server/cli/init/plan-setup.ts";
import { parseConfigurationFile } from "#server/configuration/read-file.ts";
import { expect, it } from "vitest";
import { parse } from "yaml";

import { filesUnder } from "../kit/docs/files.ts";

const entries = await planSetup({
  directory: "/setup",
  tenant: "acme",
  members: [{ number: 1, address: "127.0.0.1", folder: "", port: 1, healthPort: 2, redisPort: 3 }],
  hosts: [],
  expiresAt: new Date("2100-01-01"),
});
const config = entries.find(({ path }) => path === "coatcheck.yaml")?.text ?? "";

/** Each block of the authority or the edge, with the paragraph before it. */
const blocks = filesUnder("docs", ".md").flatMap(({ path, text }) =>
  [...text.matchAll(/```yaml\n([\s\S]*?)```/g)]
    .map(({ 1: code = "", index }) => ({
      location: `${path}:${text.slice(0, index).split("\n").length}`,
      introduction: text.slice(0, index).trimEnd().split("\n\n").at(-1)?.replaceAll("\n", " "),
      code,
      sections: code.split(/^(?=\w)/m),
    }))
    .filter(({ code }) => /^(?:policies|callers|limits|delegation|encryption|tenant):/m.test(code)),
);

function nameOf(section: string): string {
  return section.split(":")[0] ?? "";
}

it("every policies section of the manual merges with the file that init writes", () => {
  const sections = blocks.flatMap((block) =>
    block.sections.filter((s) => nameOf(s) === "policies"),
  );
  const names = [config, ...sections].flatMap((text) =>
    Object.keys((parse(text) as { policies: object }).policies),
  );

  const { policies } = parseConfigurationFile(config + sections.join(""));

  expect(sections.length).toBeGreaterThan(1);
  expect(new Set(Object.keys(policies))).toEqual(new Set(names));
  expect(policies["express-session"]).toMatchObject({
    max_attributes: 256,
    max_attribute_bytes: 65_536,
  });
});

it.for(blocks)("$location can be appended, or its page says where it goes", (block) => {
  const { code, sections, introduction } = block;
  const existing = Object.keys(parse(config) as object).filter((name) => name !== "policies");
  const duplicate = sections.map(nameOf).find((name) => existing.includes(name));

  if (/^tenant:/m.test(code)) {
    expect(introduction).toMatch(/`edge\.yaml`.*\breplace|\breplace.*`edge\.yaml`/i);
  } else if (duplicate === undefined) {
    expect(parseConfigurationFile(config + code)).not.toEqual(parseConfigurationFile(config));
  } else {
    expect(introduction).toContain(`existing \`${duplicate}\``);
  }
});
