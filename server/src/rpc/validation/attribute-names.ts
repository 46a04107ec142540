import { type DeniedNames, findDeniedName } from "../../session/denied-names.js";
import { invalidField } from "./field-rules.js";

/**
 * Rejects attributes whose names suggest that they hold a secret (S-13). The error quotes the
 * configured denied name, but nothing from the request.
 */
export function refuseDeniedNames(
  field: string,
  attributes: ReadonlyMap<string, string>,
  denied: DeniedNames,
): void {
  for (const name of attributes.keys()) {
    const found = findDeniedName(name, denied);
    if (found !== undefined) {
      throw invalidField(
        field,
        "limited to names that denied_attributes allows",
        `one name ends in ${JSON.stringify(found)}, which suggests a secret; do not store secrets in a session`,
      );
    }
  }
}
