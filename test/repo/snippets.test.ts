import { parseConfigurationFile, parseYaml } from "#server/configuration/read-file.js";
import { edgeSchema } from "#server/edge/schema.js";
import { describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";

import { filesUnder } from "../kit/docs/files.js";
import { type Snippet, SnippetPackage } from "../kit/docs/snippets.js";

/*
 * Checks the manual's examples that cannot run alone. readme.test.ts runs the complete programs.
 */

/** The variables that the text around a TypeScript fragment introduces. */
const CONTEXT = `
import type { SessionClient, Token } from "@coatcheck/client";
import type { ExpressSessions } from "@coatcheck/client/express";
import type { SessionEnv } from "@coatcheck/client/fetch";
declare global {
  const sessions: SessionClient, token: Token, sessionId: string, secret: string;
  const socket: import("ws").WebSocket;
  const app: import("express").Express, auth: ExpressSessions;
  const c: import("hono").Context<SessionEnv>;
  const Account: import("@grpc/grpc-js").ServiceDefinition;
}`;

/** Fragments that match a pattern need other variables. */
const OTHER_CONTEXTS = [
  [/client\/fastify/, 'declare const app: import("fastify").FastifyInstance;'],
  [/auth\.wrap/, 'declare const auth: import("@coatcheck/client/fetch").FetchSessions;'],
  [
    /NestFactory/,
    "declare const AppModule: new () => object, RefusalFilter: new () => { catch(): void };",
  ],
] as const;

function blocksIn(language: string): Snippet[] {
  const block = new RegExp(`(?<!test: readme -->\\s*)\`\`\`${language}\\n([\\s\\S]*?)\`\`\``, "g");
  return filesUnder("docs", ".md")
    .filter(({ path }) => !path.startsWith("docs/sdk/api/"))
    .flatMap(({ path, text }) =>
      [...text.matchAll(block)].map(({ 1: code = "", index }) => ({
        location: `${path}:${text.slice(0, index).split("\n").length}`,
        code,
      })),
    );
}

it("the manual's TypeScript fragments compile", () => {
  // Next.js and SvelteKit are not dependencies of this repository.
  const fragments = blocksIn("ts").filter(({ code }) => !/from "(?:next|@sveltejs)\//.test(code));
  using pasted = new SnippetPackage([
    ...fragments.map(({ location, code }) => ({
      location,
      code: code + (OTHER_CONTEXTS.find(([pattern]) => pattern.test(code))?.[1] ?? ""),
    })),
    { location: "the context", code: CONTEXT },
  ]);

  const failures = pasted
    .typeErrors()
    .flatMap((errors, at) => errors.map((error) => `${fragments[at]?.location}, ${error}`));

  expect(fragments).not.toEqual([]);
  expect(failures).toEqual([]);
});

describe("the manual's configuration files", () => {
  const files = blocksIn("yaml")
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
  const blocks = blocksIn("yaml").filter(({ code }) => code.startsWith("# values"));
  const { authority, edge } = parse(blocks.map(({ code }) => code).join("")) as Record<
    "authority" | "edge",
    { config: object }
  >;

  expect(parseConfigurationFile(stringify(authority.config)).callers).not.toEqual([]);
  expect(parseYaml(stringify(edge.config), edgeSchema)).toHaveProperty("rules.user");
});
