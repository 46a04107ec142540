import { join } from "node:path";

import type { Instance, Phase } from "./deployment.ts";
import { fixtureFolder } from "./releases.ts";

/**
 * What releases/<name>/fixture.ts exports as `fixture`. The same folder holds `files/`, the release's
 * configuration files, in which `$FOLDER` stands for the deployment's folder and `$KEY_HASH` for the
 * hash of its service key.
 */
export interface Fixture {
  /** The variables that the release added to those that deployment.ts sets. */
  readonly environment: (folder: string, phase: Phase) => Readonly<Record<string, string>>;
  /** The earliest release whose `files/` apply. Each later one, up to this, adds or replaces files. */
  readonly filesOf?: string;
  /** The permissions of the authority's Redis user, as the release documented them. */
  readonly redisCommands: string;
  /** Every type of Redis key that the release writes, matched after `<namespace>{<tag>}:`. */
  readonly keyTypes: readonly RegExp[];
  /** Stored fields that later builds migrate instead of writing, as "<key type> <field>". */
  readonly migratedFields?: RegExp;
  /** Writes keys of every type, and returns the steps that read them back. */
  readonly write: (instance: Instance) => Promise<Steps>;
}

/**
 * Steps by name. They run in order on the release and on the current build, each on its own copy
 * of the data, so they may change it. The current build's result must contain the release's.
 */
export type Steps = Readonly<Record<string, (instance: Instance) => Promise<unknown>>>;

export async function loadFixture(release: string): Promise<Fixture> {
  const path = join(fixtureFolder(release), "fixture.ts");
  return ((await import(path)) as { fixture: Fixture }).fixture;
}

/** Copies a result without its time-dependent and random fields. */
export function without(names: readonly string[], value: unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => without(names, item));
  if (!isPlainObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([name]) => !names.includes(name))
      .map(([name, field]) => [name, without(names, field)]),
  );
}

/** A step for each command line: it must exit with 0, and print every JSON key that it printed. */
export function commandSteps(commands: Readonly<Record<string, readonly string[]>>): Steps {
  return Object.fromEntries(
    Object.entries(commands).map(([name, args]) => [
      `coatcheck ${name}`,
      async ({ run }: Instance) => jsonKeys(await run(["--json", ...args])),
    ]),
  );
}

/** The paths of all keys in a JSON text, as the keys of an object. */
export function jsonKeys(text: string): Record<string, "present"> {
  return Object.fromEntries(keysOf(JSON.parse(text), "").map((path) => [path, "present"]));
}

function keysOf(value: unknown, path: string): string[] {
  if (Array.isArray(value)) return value.flatMap((item) => keysOf(item, `${path}/*`));
  if (!isPlainObject(value)) return [path];
  return [
    path,
    ...Object.entries(value).flatMap(([name, field]) => keysOf(field, `${path}/${name}`)),
  ];
}

function isPlainObject(value: unknown): value is object {
  return value instanceof Object && Object.getPrototypeOf(value) === Object.prototype;
}
