import type { Cluster, Redis } from "ioredis";

import { PARTITION_COUNT } from "../../../session/partition.ts";
import { type KeySpace, SCHEMA } from "../scripts/keys.ts";
import { type Finding, ok, refuse, unreported, warn } from "./finding.ts";
import type { NodeState } from "./node-state.ts";

/**
 * For each release line, the first patch release without the known vulnerabilities that let a Lua
 * script take over the server.
 */
const PATCH_FLOORS: Readonly<Record<string, number>> = {
  "redis 7.2": 11,
  "redis 7.4": 6,
  "redis 8.0": 4,
  "redis 8.2": 2,
  "valkey 7.2": 11,
  "valkey 8.0": 6,
  "valkey 8.1": 4,
};

/**
 * Checks that the server version in INFO supports Coatcheck's scripts and has no known Lua
 * vulnerabilities (S-38).
 */
export function checkVersion(
  { info }: Pick<NodeState, "info">,
  { isPatchedByProvider } = { isPatchedByProvider: false },
): Finding {
  const isValkey = info.has("valkey_version");
  const name = isValkey ? "valkey" : "redis";
  const version = info.get(`${name}_version`);
  if (version === undefined) return refuse("version", unreported("the version"));
  const [major = 0, minor = 0, patch = 0] = version.split(".").map(Number);
  const detail = `${name} ${version}`;
  if (major < 7) {
    return refuse(
      "version",
      `${detail} is too old, because Coatcheck's Lua scripts need 7.0 or later. Upgrade ` +
        "the server",
    );
  }
  const floor = PATCH_FLOORS[`${name} ${major}.${minor}`];
  if (major === 7 && minor === 0) {
    return warn(
      "version",
      `${detail} no longer gets security fixes, except from Linux distributions. Upgrade ` +
        "to a maintained release, or check that your package is patched",
    );
  }
  if (floor === undefined || patch >= floor) return ok("version", detail);
  const fixed = `${major}.${minor}.${floor}`;
  if (isPatchedByProvider) {
    return warn(
      "version",
      `${detail} is below ${fixed}, which fixed known vulnerabilities in the open-source Lua ` +
        "engine. The provider patches Redis Enterprise under its own version numbers, so check " +
        "that it has fixed CVE-2025-49844",
    );
  }
  return refuse(
    "version",
    `${detail} has known vulnerabilities in its Lua engine. Upgrade to ${fixed} or later`,
  );
}

/** Checks that no partition was written with a newer schema version than this release supports. */
export async function inspectSchema(client: Redis | Cluster, keys: KeySpace): Promise<Finding> {
  return checkSchemas(await readSchemas(client, keys));
}

/** Returns the schema versions of the partitions. There is none before an instance has served. */
export async function readSchemas(
  client: Redis | Cluster,
  keys: KeySpace,
): Promise<readonly string[]> {
  const schemas = new Set<string>();
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    const schema = await client.hget(keys.head(partition), "schema");
    if (schema !== null) schemas.add(schema);
  }
  return [...schemas];
}

function checkSchemas(schemas: readonly string[]): Finding {
  const newer = schemas.filter((schema) => Number(schema) > SCHEMA);
  if (newer.length > 0) {
    return refuse(
      "schema",
      `a newer Coatcheck wrote this data with schema version ${newer.join(", ")}, but this ` +
        `version supports only up to ${SCHEMA}. Upgrade Coatcheck`,
    );
  }
  return ok(
    "schema",
    schemas.length === 0
      ? "this namespace has no Coatcheck data yet"
      : `the data has schema version ${schemas.join(", ")}`,
  );
}
