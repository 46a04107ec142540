// A mapped type such as `Readonly` adds `undefined` to an optional member, which a member declared
// with `Added` does not accept. `exactOptionalPropertyTypes` hides that, so these tests turn it off.

import { cpSync, existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import ts from "typescript";
import { describe, expect, it } from "vitest";

import { Build, CURRENT } from "./support/build.js";
import { modulesOf } from "./support/entry-points.js";
import { fixtureFolder, isSince, RELEASES } from "./support/releases.js";
import { createProgram, typeErrors } from "./support/type-check.js";

const INEXACT = { exactOptionalPropertyTypes: false };

/** Release 89ad1710 conflicts with its predecessor on these, so only our functions accept their mapped forms. */
const EXTENDED_IN_89AD1710 = [
  "@coatcheck/proto Predecessor",
  "@coatcheck/proto ValidateSessionRequest",
  "@coatcheck/client SessionClient",
  "@coatcheck/client TenantSessions",
  "@coatcheck/client/grpc IncomingCall",
];

let acceptedNow: string[] | undefined;

const CHECKED = RELEASES.filter(({ name }) => isSince(name, "483b531e"));

describe.each(CHECKED)("the mapped types of release $name", ({ name }) => {
  const release = new Build(name);

  it("remain assignable to every exported type that accepted them", () => {
    const before = typesThatAcceptReadonly(release);
    const after = (acceptedNow ??= typesThatAcceptReadonly(CURRENT));

    expect(before).toContain("@coatcheck/client SessionClientOptions");
    expect(before.filter((type) => !after.includes(type))).toEqual(
      name === "483b531e" ? EXTENDED_IN_89AD1710 : [],
    );
  });

  const fixtures = join(fixtureFolder(name), "types");
  if (!existsSync(fixtures)) return;

  it.each([release, CURRENT])("compile against $name", (build) => {
    const folder = join(build.root, `types-${name}`);
    cpSync(fixtures, folder, { recursive: true });
    const paths = readdirSync(fixtures).map((file) => join(folder, file));

    expect(typeErrors(createProgram(build, paths, INEXACT))).toBe("");
  });
});

/** Lists each exported type `T` to which `Readonly<T>` can be assigned. */
function typesThatAcceptReadonly(build: Build): string[] {
  const specifiers = modulesOf(build);
  const path = join(build.root, "readonly-types.ts");
  const imports = specifiers.map((specifier, at) => `import type * as m${at} from "${specifier}";`);
  function load(lines: readonly string[]) {
    writeFileSync(path, [...imports, ...lines].join("\n"));
    const program = createProgram(build, [path], { ...INEXACT, noUnusedLocals: false });
    const file = program.getSourceFile(path);
    if (file === undefined) throw new Error(`Cannot load ${path}`);
    return { program, file };
  }

  const modules = load([]);
  const checker = modules.program.getTypeChecker();
  const types = modules.file.statements.filter(ts.isImportDeclaration).flatMap((node, at) => {
    const module = checker.getSymbolAtLocation(node.moduleSpecifier);
    if (module === undefined) throw new Error(`Cannot resolve ${specifiers[at]} in ${build.name}`);
    return checker.getExportsOfModule(module).map(({ name }) => ({
      label: `${specifiers[at]} ${name}`,
      line: `(value: Readonly<m${at}.${name}>): m${at}.${name} => value;`,
    }));
  });

  const { program, file } = load(types.map(({ line }) => line));
  const failed = program
    .getSemanticDiagnostics(file)
    .map(({ start = 0 }) => file.getLineAndCharacterOfPosition(start).line - imports.length);
  return types.filter((_, at) => !failed.includes(at)).map(({ label }) => label);
}
