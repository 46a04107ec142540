import { parseConfigurationFile, parseYaml } from "#server/configuration/read-file.ts";
import { edgeSchema } from "#server/edge/schema.ts";
import { describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";

import { filesUnder } from "../kit/docs/files.ts";
import { fragmentErrors, fragmentsOf } from "../kit/docs/fragments.ts";

/*
 * Checks the manual's examples that cannot run alone. readme.test.ts runs the complete programs.
 */

const MANUAL = filesUnder("docs", ".md");

it("the manual's TypeScript fragments compile", () => {
  expect(fragmentErrors(MANUAL)).toEqual([]);
});

describe("the manual's configuration files", () => {
  const files = fragmentsOf(MANUAL, "yaml")
    // These are for Kubernetes, Compose, Envoy and Prometheus.
    .filter(
      ({ code }) =>
        !/^(?:command:|- alert:|- record:|# (?:Ingress|Istio|Envoy|Helm|values|docker-compose|certificates))/.test(
          code,
        ),
    )
    .map(({ location, code }) => ({
      location,
      code: code.replaceAll(/(?<="sha256:)[^"]+/g, "a".repeat(64)),
    }));

  it.for(files)("are valid: $location", ({ location, code }) => {
    const isEdge = /^docs\/(?:operations|reference)\/edge/.test(location);

    expect(isEdge ? parseYaml(code, edgeSchema) : parseConfigurationFile(code)).not.toEqual({});
  });
});

// Helm does not check these files. test/external/deploy checks the other values, and installs the chart.
it("the manual's Helm values contain valid configuration files", () => {
  const blocks = fragmentsOf(MANUAL, "yaml").filter(({ code }) => code.startsWith("# values"));
  const { authority, edge } = parse(blocks.map(({ code }) => code).join("")) as Record<
    "authority" | "edge",
    { config: object }
  >;

  expect(parseConfigurationFile(stringify(authority.config)).callers).not.toEqual([]);
  expect(parseYaml(stringify(edge.config), edgeSchema)).toHaveProperty("rules.user");
});
