// Style as a test: what is not tested decays. Each check lists its offences, so that a failure
// says where to go.

import { existsSync } from "node:fs";
import { basename, dirname, join, normalize } from "node:path";

import { describe, expect, it } from "vitest";

import { ROOT } from "../fixtures/child.js";
import { filesUnder, findAll, type SourceFile } from "./support/files.js";
import { topLevelAwaits, undocumentedExports } from "./support/source-tree.js";

const PRODUCT = ["client/src", "server/src"].flatMap((folder) => filesUnder(folder, ".ts"));
const CONTRACT = filesUnder("proto", ".ts", ".proto");
const LUA = filesUnder("server/lua", ".lua");
const TESTS = filesUnder("test", ".ts");
const TOOLS = ["scripts", "bench", "demo"].flatMap((folder) => filesUnder(folder, ".ts", ".mjs"));
const MARKDOWN = filesUnder(".", ".md");
const EVERYTHING = [...PRODUCT, ...CONTRACT, ...LUA, ...TESTS, ...TOOLS];

const THIS_FILE = "test/tidy.test.ts";

describe("the source", () => {
  it("documents every exported symbol", () => {
    const files = [...PRODUCT, ...CONTRACT].filter(({ path }) => path.endsWith(".ts"));

    expect(files.flatMap(undocumentedExports)).toEqual([]);
  });

  it("leaves nothing for later and skips no test", () => {
    const files = EVERYTHING.filter(({ path }) => path !== THIS_FILE);

    const leftovers = /\b(TODO|FIXME|XXX)\b|\b(it|test|describe)(\.\w+)*\.(only|skip|todo)\b/;

    expect(findAll(files, leftovers)).toEqual([]);
  });

  it("begins its comments with a noun or a verb, never with a question", () => {
    const question =
      /(?:\/\*\*?(?:\s|\*(?!\/))*|(?<!^ *(?:--|\/\/).*\n)^ *(?:--|\/\/) )(?:What|How|Whether|Where|Who|Whom|Whose|Why|When|Which)\b/gm;

    const questions = EVERYTHING.flatMap(({ path, text }) =>
      [...text.matchAll(question)].map(({ index }) => {
        return `${path}:${text.slice(0, index).split("\n").length}`;
      }),
    );

    expect(questions).toEqual([]);
  });

  it("gives a reason wherever it silences a rule", () => {
    const files = EVERYTHING.filter(({ path }) => path !== THIS_FILE);

    expect(findAll(files, /eslint-disable(?!.* -- \S)|@ts-(ignore|nocheck|expect-error)/)).toEqual(
      [],
    );
  });

  it("compares no secret in plain, only digests of them, S-05", () => {
    const name = String.raw`(?:\w*[tT]oken|\w*[sS]ecret|\w*[sS]erviceKey|\w*[pP]assword)`;
    // Comparing with nothing or an empty text tells only that there is one.
    const compared = new RegExp(
      String.raw`(?<!typeof )\b${name} [!=]== (?!undefined|null|"")|[!=]== (?:\w+\??\.)*${name}\b(?![.?(])`,
    );

    expect("if (session.token === token)").toMatch(compared);
    expect("if (given !== options.serviceKey)").toMatch(compared);
    expect(findAll(PRODUCT, compared)).toEqual([]);
  });

  it("reads the environment in one place", () => {
    const files = PRODUCT.filter(
      ({ path }) => path !== "server/src/configuration/environment/read-environment.ts",
    );

    // Handing the whole of it to a child process is not reading it.
    expect(findAll(files, /(?<!\.\.\.)process\.env\b|\.\.\.process\.env[.[]/)).toEqual([]);
  });

  it("reads the wall clock of a client in named places, for nothing that the authority says", () => {
    // No lease rests on another machine's clock. An assertion's expiry does, and its bound says so.
    const named = new Map([
      ["client/src/adapters/assertions.ts", "the expiry of a JWT, which the edge states"],
      ["client/src/base/clock.ts", "the clock itself"],
      ["client/src/base/instant.ts", "ages, which a suspended machine's other clock would miss"],
      ["client/src/cache/entry-table.ts", "late accepts: a figure for operators"],
      ["client/src/cache/event-applier.ts", "late accepts"],
      ["client/src/cache/validation-cache.ts", "late accepts"],
      [
        "client/src/options/client-shape.ts",
        "the methods that a clock has to have: none is called",
      ],
      ["client/src/transport/unary-call.ts", "deadlines, as grpc-js takes them"],
      ["client/src/web/session-actions.ts", "the instant of a login, which is the issuer's to say"],
    ]);
    const readers = PRODUCT.filter(({ path, text }) => {
      return path.startsWith("client/") && /[wW]allMs|\bnew Date\b|\bDate\.now/.test(text);
    });

    expect(readers.map(({ path }) => path).sort()).toEqual([...named.keys()].sort());
  });

  it("waits for nothing while the client loads, so that CommonJS can require it", () => {
    const files = PRODUCT.filter(({ path }) => path.startsWith("client/"));

    expect(files.flatMap(topLevelAwaits)).toEqual([]);
  });
});

describe("the tests", () => {
  it("lie in a folder that a Vitest project runs", () => {
    const config = TESTS.find(({ path }) => path === "test/vitest.config.ts");
    const homes = [...(config?.text.matchAll(/"(\w+)\/\*\*\/\*\.test\.ts"/g) ?? [])].map(
      ([, folder]) => `test/${String(folder)}/`,
    );

    const homeless = TESTS.map(({ path }) => path)
      .filter((path) => path.endsWith(".test.ts"))
      .filter((path) => dirname(path) !== "test" && !homes.some((home) => path.startsWith(home)));

    expect(homes).not.toEqual([]);
    expect(homeless).toEqual([]);
  });

  it("have no less time than all have, so that a busy machine makes none red", () => {
    const own = /^\s*\}, [\d_]+\);|\btimeout: [\d_]+ \}/gm;
    const short = TESTS.filter(({ path }) => path.endsWith(".test.ts")).flatMap(({ path, text }) =>
      [...text.matchAll(own)]
        .filter(([given]) => Number(given.replaceAll(/\D/g, "")) <= 120_000)
        .map(([given]) => `${path}: ${given.trim()}`),
    );

    expect(short).toEqual([]);
  });

  it("have mutants whose text is found in the code, once", () => {
    const sources = [...EVERYTHING, ...filesUnder("server/edge", ".conf", "Caddyfile")];
    const lost = filesUnder("test/mutants", ".json")
      .flatMap(({ text }) => JSON.parse(text) as { name: string; file: string; find: string }[])
      .filter(({ file, find }) => {
        const source = sources.find(({ path }) => path === file);
        return source?.text.split(find).length !== 2;
      });

    expect(lost.map(({ name }) => name)).toEqual([]);
  });
});

describe("the Lua scripts", () => {
  const scripts = LUA.filter(({ path }) => dirname(path) === "server/lua");
  const libraries = LUA.filter(({ path }) => dirname(path) === "server/lua/lib");
  const loaders = PRODUCT.filter(({ path }) => path.startsWith("server/src/store/redis/"));

  it("are each loaded, and each library is included", () => {
    const dead = [
      ...scripts.filter(
        ({ path }) => !loaders.some(({ text }) => text.includes(`"${basename(path, ".lua")}"`)),
      ),
      ...libraries.filter(
        ({ path }) => !LUA.some(({ text }) => text.includes(`-- @include lib/${basename(path)}\n`)),
      ),
    ];

    expect(dead.map(({ path }) => path)).toEqual([]);
  });

  it("begin with their flags at the first byte and name themselves", () => {
    const unnamed = scripts.filter(
      ({ path, text }) =>
        !new RegExp(`^#!lua( flags=[a-z,-]+)?\n-- ${basename(path, ".lua")}: `).test(text),
    );

    expect(unnamed.map(({ path }) => path)).toEqual([]);
  });

  it("declare in their header every key, argument and status they use", () => {
    expect(scripts.flatMap(undeclared)).toEqual([]);
  });

  /** Lists what a script or its libraries use and its header does not name. */
  function undeclared(script: SourceFile): string[] {
    const header = headerOf(script.text);
    const body = flatten(script.text.slice(header.length)).replaceAll(/--.*$/gm, "");
    const inputs = [...body.matchAll(/\b(?:KEYS|ARGV)\[\d+\]/g)].map(([input]) => input);
    const statuses = [...body.matchAll(/return \{\s*['"]([A-Z][A-Z_]+)['"]/g)].map(
      ([, status]) => `"${String(status)}"`,
    );
    return [...new Set([...inputs, ...statuses])]
      .filter((used) => !header.includes(used) && !inDeclaredRange(header, used))
      .map((used) => `${script.path}: ${used}`);
  }

  /** A header may declare several at once: `ARGV[1…3]`, or from the second on, `KEYS[2…]`. */
  function inDeclaredRange(header: string, used: string): boolean {
    const [, name, index] = /^(KEYS|ARGV)\[(\d+)\]$/.exec(used) ?? [];
    return [...header.matchAll(/\b(KEYS|ARGV)\[(\d+)…(\d*)\]/g)].some(
      ([, declared, first, last]) =>
        declared === name &&
        Number(index) >= Number(first) &&
        (last === "" || Number(index) <= Number(last)),
    );
  }

  /** The first block of comment lines. */
  function headerOf(text: string): string {
    return /^(#!.*\n)?(--.*\n)+/.exec(text)?.[0] ?? "";
  }

  function flatten(text: string): string {
    return text.replaceAll(/^-- @include (lib\/[a-z_]+\.lua)$/gm, (_line, path: string) => {
      const library = libraries.find((each) => each.path === `server/lua/${path}`);
      return library?.text ?? "";
    });
  }
});

describe("the documents", () => {
  it("link to files and headings that exist", () => {
    expect(MARKDOWN.flatMap(brokenLinks)).toEqual([]);
  });

  it("name every environment variable the server knows", () => {
    expect(missingFromServerDocuments(/\bCOATCHECK_[A-Z_]*[A-Z]\b/g)).toEqual([]);
  });

  it("name every metric the server records", () => {
    expect(missingFromServerDocuments(/(?<=["'`])coatcheck_[a-z0-9_]+(?=["'`])/g)).toEqual([]);
  });

  function missingFromServerDocuments(pattern: RegExp): string[] {
    const pages = MARKDOWN.filter(({ path }) => /^server\/(README|docs\/[a-z]+)\.md$/.test(path));
    const documents = pages.map(({ text }) => text).join("\n");
    const server = PRODUCT.filter(({ path }) => path.startsWith("server/"));
    const names = server.flatMap(({ text }) => text.match(pattern) ?? []);
    return [...new Set(names)].filter((name) => !documents.includes(`\`${name}`)).sort();
  }

  function brokenLinks({ path, text }: SourceFile): string[] {
    const prose = text.replaceAll(/^```[\s\S]*?^```/gm, "");
    return [...prose.matchAll(/\]\(([^)\s]+)\)/g)]
      .map(([, link]) => String(link))
      .filter((link) => !/^[a-z]+:/.test(link) && !resolves(path, link))
      .map((link) => `${path}: ${link}`);
  }

  function resolves(from: string, link: string): boolean {
    const [file = "", anchor] = link.split("#", 2);
    const target = file === "" ? from : normalize(join(dirname(from), file));
    if (!existsSync(join(ROOT, target))) return false;
    if (anchor === undefined || !target.endsWith(".md")) return true;
    const document = MARKDOWN.find(({ path }) => path === target);
    return document === undefined || headingsOf(document.text).includes(anchor);
  }

  /** The anchors that GitHub makes of a document's headings. */
  function headingsOf(text: string): string[] {
    return [...text.matchAll(/^#{1,6} +(.+)$/gm)].map(([, heading]) =>
      String(heading)
        .trim()
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N}\s_-]/gu, "")
        .replaceAll(/\s/g, "-"),
    );
  }
});
