// Helm reads values as YAML 1.1, which changes names such as 007 and no.

import { fileSchema } from "#server/configuration/schema.ts";
import { edgeSchema } from "#server/edge/schema.ts";
import { expect, it } from "vitest";
import { parse, stringify } from "yaml";
import { z } from "zod";

import { CHART, find, manualValues, render, runHelm, setFlags } from "./chart.ts";

/** Renders the manual's values, with `text` written unquoted in place of the tenant `acme`. */
async function renderTenant(text: string): Promise<string> {
  return await runHelm(["template", CHART], stringify(manualValues()).replaceAll("acme", text));
}

it.each([
  ["007", "7"],
  ["0x1F", "31"],
  ["1.10", "1.1"],
  ["1e3", "1000"],
  ["yes", "true"],
  ["12345678901234567", "12345678901234568"],
  ["42", "42"],
])("says to quote the tenant id %s", async (text, read) => {
  const output = await renderTenant(text);

  expect(output).toContain(`authority.config.callers[0].tenants[0] was read as ${read}: quote it`);
  expect(output).toContain(`edge.config.tenant was read as ${read}: quote it`);
});

it("says to quote the tenant id no, which counts as missing", async () => {
  await expect(renderTenant("no")).rejects.toThrow(
    "edge.config.tenant was read as false: quote it",
  );
});

it.each(['"007"', '"no"', "acme"])("does not warn about the tenant id %s", async (text) => {
  expect(await renderTenant(text)).not.toContain("WARNING");
});

it("says to quote keys, and does not warn about settings that are not strings", async () => {
  const values = stringify(manualValues()).replace(
    "authority:\n  config:\n",
    `authority:
  podLabels: { on: call }
  config:
    x-template: [1]
    limits: { log_events: 20000 }
    policies: { 007: { binding: { ip: off } }, no: {}, "008": { allow_secret_names: no } }
`,
  );

  const output = await runHelm(["template", CHART], values);

  expect(output.match(/(?<=^# - )[^:]+(?=: quote it)/gm)).toEqual([
    "authority.config.policies has the key 7",
    "authority.config.policies has the key false",
    "authority.podLabels has the key true",
  ]);
});

it("warns about every setting of both configuration files that can be such a name", async () => {
  const paths = [...namesIn(fileSchema, "authority.config"), ...namesIn(edgeSchema, "edge.config")];
  const flags = setFlags(Object.fromEntries(paths.map((path) => [path, 77])));

  const output = await runHelm(["template", CHART, ...flags], manualValues());

  expect(paths).toContain("authority.config.encryption.keys[0].id");
  expect(paths.filter((path) => !output.includes(`${path} was read as 77`))).toEqual([]);
});

it("gives the edge access to numeric tenants as its own file spells them", async () => {
  const resources = await render({
    "edge.config.tenant": 1_234_567,
    "edge.config.rules.other.tenant": 0,
  });
  const { data } = find(resources, "ConfigMap", "coatcheck");

  expect((parse(data["config.yaml"] ?? "") as { callers: object[] }).callers).toContainEqual(
    expect.objectContaining({ name: "edge", tenants: ["0", "1234567"] }),
  );
});

/** Returns the paths of the strings that can be a number or a boolean to Helm. */
function namesIn(schema: z.core.$ZodType, path: string): string[] {
  if (schema instanceof z.ZodObject) {
    const shape: Record<string, z.core.$ZodType> = schema.shape;
    return Object.entries(shape).flatMap(([key, field]) => namesIn(field, `${path}.${key}`));
  }
  if (schema instanceof z.ZodRecord) return namesIn(schema.valueType, `${path}.entry`);
  if (schema instanceof z.ZodArray) return namesIn(schema.element, `${path}[0]`);
  if (schema instanceof z.ZodUnion) return schema.options.flatMap((each) => namesIn(each, path));
  const { def } = schema._zod;
  if ("innerType" in def) return namesIn(def.innerType as z.core.$ZodType, path);
  return ["007", "no"].some((text) => z.safeParse(schema, text).success) ? [path] : [];
}
