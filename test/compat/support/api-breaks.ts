// Compares the types of two builds, member by member. Plain assignability cannot do this: it
// accepts a removed option, and rejects a class with private fields or a new error reason.

import ts from "typescript";

/** The types that one build allows in a position: union members, or those of several overloads. */
interface Side {
  readonly checker: ts.TypeChecker;
  readonly types: readonly ts.Type[];
}

interface Position {
  readonly path: string;
  readonly flow: Flow;
}

/** Whether a program supplies the value or receives it. An exported type alone does not say. */
type Flow = "input" | "output" | "unknown";

/** A property, parameter, return type or type argument. */
interface Member {
  readonly types: ts.Type[];
  /** The number of union members or overloads that require it. */
  requiredBy: number;
}

const OWN_FILE = /\/(?:proto|client|server)\/(?:src|dist)\//;

/** Members of exported types that no exported function accepts, so their contents may change. */
const INTERNAL = [".createStore"];

/** Lists what a program can use of the module in `before` but not of the one in `after`. */
export function apiBreaks(name: string, before: Module, after: Module): string[] {
  const comparison = new Comparison();
  const offered = exportsOf(after);
  for (const [key, side] of exportsOf(before)) {
    const path = `${name}: ${key}`;
    const counterpart = offered.get(key);
    if (counterpart === undefined) comparison.breaks.push(`${path} is no longer exported`);
    else
      comparison.compare(side, counterpart, {
        path,
        flow: key.startsWith("type ") ? "unknown" : "output",
      });
  }
  return comparison.breaks;
}

interface Module {
  readonly checker: ts.TypeChecker;
  readonly symbol: ts.Symbol;
}

function exportsOf({ checker, symbol }: Module): Map<string, Side> {
  const found = new Map<string, Side>();
  for (const exported of checker.getExportsOfModule(symbol)) {
    const isAlias = (exported.flags & ts.SymbolFlags.Alias) !== 0;
    const target = isAlias ? checker.getAliasedSymbol(exported) : exported;
    const isTypeOnly = exported.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration) === true;
    if ((target.flags & ts.SymbolFlags.Value) !== 0 && !isTypeOnly) {
      found.set(exported.name, { checker, types: [checker.getTypeOfSymbol(target)] });
    }
    if ((target.flags & ts.SymbolFlags.Type) !== 0) {
      const types = [checker.getDeclaredTypeOfSymbol(target)];
      found.set(`type ${exported.name}`, { checker, types });
    }
  }
  return found;
}

class Comparison {
  readonly breaks: string[] = [];
  readonly #ids = new Map<ts.Type, number>();
  readonly #compared = new Set<string>();

  compare(before: Side, after: Side, position: Position): void {
    const [old, now] = [alternativesOf(before), alternativesOf(after)];
    const ids = [old, now].map(({ types }) => types.map((type) => this.#idOf(type)).join());
    const key = [...ids, position.flow].join("/");
    if (this.#compared.has(key) || [...old.types, ...now.types].some(isUnconstrained)) return;
    this.#compared.add(key);
    this.#comparePrimitives(old, now, position);
    this.#compareMembers(old, now, position);
  }

  #comparePrimitives(old: Side, now: Side, { path, flow }: Position): void {
    const allowed = now.types.map((type) => now.checker.typeToString(type));
    for (const type of old.types.filter(isPrimitive)) {
      const name = old.checker.typeToString(type);
      const widened = old.checker.typeToString(old.checker.getBaseTypeOfLiteralType(type));
      // A result that can no longer be undefined breaks nothing.
      const isNeeded = flow === "input" || !isAbsent(type);
      if (isNeeded && !allowed.includes(name) && !allowed.includes(widened)) {
        this.breaks.push(`${path} no longer allows ${name}`);
      }
    }
    if (flow === "output" && now.types.some(isAbsent) && !old.types.some(isAbsent)) {
      this.breaks.push(`${path} may now be absent`);
    }
  }

  #compareMembers(old: Side, now: Side, { path, flow: given }: Position): void {
    const flow = given === "input" && old.types.some(isCreatedByPackage) ? "output" : given;
    const [before, after] = [membersOf(old), membersOf(now)];
    for (const [name, { types }] of before.members) {
      const counterpart = after.members.get(name);
      if (counterpart === undefined) this.breaks.push(`${path}${name} was removed`);
      else if (!INTERNAL.includes(name)) {
        const position = { path: path + name, flow: flowOf(name, flow) };
        this.compare({ ...old, types }, { ...now, types: counterpart.types }, position);
      }
    }
    // A newly accepted object type may have any required members.
    if (old.types.every(isPrimitive)) return;
    for (const name of after.required) {
      if (flowOf(name, flow) === "input" && !before.required.includes(name)) {
        this.breaks.push(`${path}${name} is now required`);
      }
    }
  }

  #idOf(type: ts.Type): number {
    if (!this.#ids.has(type)) this.#ids.set(type, this.#ids.size);
    return this.#ids.get(type) ?? 0;
  }
}

/** The members that this project declares, by their suffix in a path, such as ".name" or "(0)". */
function membersOf({ checker, types }: Side) {
  const members = new Map<string, Member>();
  function add(name: string, type: ts.Type, isRequired: boolean): void {
    const member = members.get(name) ?? { types: [], requiredBy: 0 };
    member.types.push(type);
    member.requiredBy += Number(isRequired);
    members.set(name, member);
  }

  const objects = types.filter((type) => !isPrimitive(type));
  let overloads = 0;
  for (const type of objects) {
    for (const property of checker.getPropertiesOfType(type).filter(isOwnAndPublic)) {
      const isRequired = (property.flags & ts.SymbolFlags.Optional) === 0;
      add(`.${checker.symbolToString(property)}`, checker.getTypeOfSymbol(property), isRequired);
    }
    for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      if (!isOwn(signature.declaration)) continue;
      overloads += 1;
      for (const [index, parameter] of signature.parameters.entries()) {
        add(`(${index})`, checker.getTypeOfSymbol(parameter), isRequiredParameter(parameter));
      }
      add("()", signature.getReturnType(), false);
    }
    // Promise, Array, Map and other containers.
    if (isReference(type) && type.getSymbol()?.declarations?.some(isOwn) !== true) {
      for (const [index, argument] of checker.getTypeArguments(type).entries()) {
        add(`<${index}>`, argument, false);
      }
    }
  }
  const required = [...members]
    .filter(
      ([name, { requiredBy }]) => requiredBy === (isParameter(name) ? overloads : objects.length),
    )
    .map(([name]) => name);
  return { members, required };
}

function alternativesOf({ checker, types }: Side): Side {
  const members = types.flatMap((type) => (type.isUnion() ? type.types : [type]));
  return { checker, types: [...new Set(members)] };
}

/** Parameters are contravariant. */
function flowOf(member: string, parent: Flow): Flow {
  if (parent === "unknown" || !isParameter(member)) return parent;
  return parent === "input" ? "output" : "input";
}

/** A program obtains these from the packages, even if it passes them back, so they may grow. */
function isCreatedByPackage(type: ts.Type): boolean {
  return type.isClass() || type.getSymbol()?.name === "SessionClient";
}

function isParameter(name: string): boolean {
  return /^\(\d+\)$/.test(name);
}

function isRequiredParameter({ valueDeclaration: node }: ts.Symbol): boolean {
  if (node === undefined || !ts.isParameter(node)) return false;
  return (node.questionToken ?? node.initializer ?? node.dotDotDotToken) === undefined;
}

function isOwn(declaration: ts.Node | undefined): boolean {
  return OWN_FILE.test(declaration?.getSourceFile().fileName ?? "");
}

function isOwnAndPublic({ name, declarations }: ts.Symbol): boolean {
  return !/^(?:__)?#/.test(name) && declarations?.some(isOwn) === true;
}

function isPrimitive({ flags }: ts.Type): boolean {
  const { StringLike, NumberLike, BigIntLike, BooleanLike, Undefined, Null } = ts.TypeFlags;
  return (flags & (StringLike | NumberLike | BigIntLike | BooleanLike | Undefined | Null)) !== 0;
}

function isUnconstrained({ flags }: ts.Type): boolean {
  return (flags & (ts.TypeFlags.Any | ts.TypeFlags.Unknown | ts.TypeFlags.TypeParameter)) !== 0;
}

function isAbsent({ flags }: ts.Type): boolean {
  return (flags & (ts.TypeFlags.Undefined | ts.TypeFlags.Null)) !== 0;
}

function isReference(type: ts.Type): type is ts.TypeReference {
  const isObject = (type.flags & ts.TypeFlags.Object) !== 0;
  return isObject && ((type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference) !== 0;
}
