import { hash } from "node:crypto";

import { randomBase62 } from "../base/random.ts";
import type { CallerDirectory } from "../configuration/callers/caller-directory.ts";
import type { Role } from "../configuration/callers/caller.ts";
import { parseConfigurationFile } from "../configuration/read-file.ts";
import { buildSettings } from "../configuration/settings.ts";

/** The length of 32 random bytes in base62. */
const KEY_LENGTH = 43;

/** The permissions of a service, as in an entry of `callers` in the configuration file. */
export interface TestCaller {
  /** The roles, which determine the methods that the service may call. */
  readonly roles: readonly Role[];
  /** The tenants whose sessions the service may access, or `"*"` for all. */
  readonly tenants: readonly string[] | "*";
}

/** The callers of a test authority. A random service key identifies each, so tests need no TLS. */
export class TestCallers {
  /** Undefined if the test has no callers. */
  readonly directory: CallerDirectory | undefined;
  readonly #keys = new Map<string, string>();

  /** Throws for callers that the configuration file would not allow. */
  constructor(callers: Readonly<Record<string, TestCaller>> | undefined) {
    if (callers === undefined) return;
    if (Array.isArray(callers)) {
      throw new RangeError("Invalid callers: it must be an object whose keys are their names");
    }
    const entries = Object.entries<TestCaller>(callers).map(([name, { roles, tenants }]) => {
      const key = randomBase62(KEY_LENGTH);
      this.#keys.set(name, key);
      return { name, roles, tenants, service_key_hashes: [`sha256:${hash("sha256", key)}`] };
    });
    const file = parseConfigurationFile(JSON.stringify({ callers: entries }));
    this.directory = buildSettings(file, undefined).callers;
  }

  keyOf(name: string): string {
    const key = this.#keys.get(name);
    if (key !== undefined) return key;
    throw new RangeError(
      `The test authority has no caller "${name}". Add it to the option callers of startTestAuthority`,
    );
  }
}
