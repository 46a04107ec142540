import { formatBanner } from "#server/authority/banner.ts";
import { readEnvironment } from "#server/configuration/environment/read-environment.ts";
import { startTestAuthority, type TestAuthority } from "@coatcheck/server/testing";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { filesUnder } from "../kit/docs/files.ts";
import { SnippetPackage, snippetsOf, type Snippet } from "../kit/docs/snippets.ts";

/*
 * Tests the examples that a new user pastes first: every Markdown code block marked with `<!--
 * test: readme -->`, and the example in the start-up banner. Each is compiled against the sources
 * and run to completion against a real authority. Only the address is replaced.
 */

const DOCUMENTED_ADDRESS = "127.0.0.1:7443";

const banner = formatBanner({
  address: DOCUMENTED_ADDRESS,
  version: "0.0.0",
  config: readEnvironment({}),
  hasCallers: false,
  stalePrimaryWindowMs: 0,
  isFromSource: false,
  isColoured: false,
});
const snippets: readonly Snippet[] = [
  ...filesUnder(".", ".md").flatMap(snippetsOf),
  {
    location: "the banner",
    code: /# Create and validate a session with the SDK:\n([\s\S]*?)\n\n/.exec(banner)?.[1] ?? "",
  },
];

let authority: TestAuthority;
let pasted: SnippetPackage;

beforeAll(async () => {
  authority = await startTestAuthority();
  pasted = packageOf(snippets);
});

afterAll(async () => {
  pasted[Symbol.dispose]();
  await authority.close();
});

function packageOf(some: readonly Snippet[]): SnippetPackage {
  return new SnippetPackage(
    some.map(({ location, code }) => ({
      location,
      code: code.replaceAll(DOCUMENTED_ADDRESS, authority.address),
    })),
  );
}

describe("a runnable example", () => {
  it("appears in the root, client and server READMEs and in the start-up banner", () => {
    const sources = new Set(snippets.map(({ location }) => location.replace(/:\d+$/, "")));

    expect([...sources]).toEqual(
      expect.arrayContaining(["README.md", "client/README.md", "server/README.md", "the banner"]),
    );
    expect(snippets.filter(({ code }) => code.trim() === "")).toEqual([]);
  });

  it("compiles with the project's strict TypeScript options", () => {
    const errors = pasted.typeErrors();

    const failures = snippets.flatMap(({ location }, index) =>
      (errors[index] ?? []).map((error) => `${location}, ${error}`),
    );
    expect(failures).toEqual([]);
  });

  it.for(snippets.map(({ location }, index) => ({ location, index })))(
    "runs and exits with 0: $location",
    async ({ index }) => {
      const child = pasted.start(index);
      const { code } = await child.exited;

      expect(code, child.stderr).toBe(0);
    },
  );
});

describe("a broken example", () => {
  it("is detected by a compiler error or a non-zero exit code", async () => {
    using broken = packageOf([
      { location: "no such option", code: optionsWith("colour: 1") },
      { location: "throws", code: 'throw new Error("as it stands");' },
      { location: "waits for nothing", code: "await new Promise(() => undefined);" },
      { location: "TLS to a plaintext port", code: createWith("") },
    ]);

    const errors = broken.typeErrors();
    const exits = await Promise.all([1, 2, 3].map((index) => broken.start(index).exited));

    expect(errors.map((each) => each.length > 0)).toEqual([true, false, false, false]);
    expect(errors[0]?.join()).toContain("'colour' does not exist");
    expect(exits.map(({ code }) => code === 0)).toEqual([false, false, false]);
  });

  function optionsWith(option: string): string {
    return [
      'import { createSessionClient } from "@coatcheck/client";',
      `export const sessions = createSessionClient({ target: "${DOCUMENTED_ADDRESS}",`,
      `  tenantId: "acme", clientName: "orders", ${option} });`,
    ].join("\n");
  }

  function createWith(option: string): string {
    return `${optionsWith(option)}\nawait sessions.create({ subject: "ada" });`;
  }
});

describe("the code blocks of a Markdown document", () => {
  it("are extracted only if they follow the test marker, with or without a blank line between", () => {
    const text = [
      ...["# Title", "", "```ts", "shown only", "```", ""],
      ...["<!-- test: readme -->", "", "```ts", "first();", "```", ""],
      ...["<!-- test: readme -->", "```ts", "second();", "```", ""],
    ].join("\n");

    expect(snippetsOf({ path: "a.md", text })).toEqual([
      { location: "a.md:9", code: "first();\n" },
      { location: "a.md:14", code: "second();\n" },
    ]);
  });
});
