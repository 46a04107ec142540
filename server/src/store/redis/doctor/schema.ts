import type { Cluster, Redis } from "ioredis";

import { PARTITION_COUNT } from "../../../session/partition.js";
import { type KeySpace, SCHEMA } from "../scripts/keys.js";
import { type Finding, ok, refuse } from "./finding.js";

/** Checks that no partition was written with a newer schema version than this release supports. */
export async function inspectSchema(client: Redis | Cluster, keys: KeySpace): Promise<Finding> {
  const schemas = new Set<string>();
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    const schema = await client.hget(keys.head(partition), "schema");
    if (schema !== null) schemas.add(schema);
  }
  return judgeSchemas([...schemas]);
}

function judgeSchemas(schemas: readonly string[]): Finding {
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
