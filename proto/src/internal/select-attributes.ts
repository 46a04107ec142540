import type { GetSessionRequest } from "../gen/contract.ts";

/** Filters attributes by a GetSession request's keys and prefix. Returns all if it sets neither. */
export function selectAttributes(
  attributes: Map<string, string>,
  { attributeKeys: keys, attributePrefix: prefix }: GetSessionRequest,
): Map<string, string> {
  if (keys.length === 0 && prefix === "") return attributes;
  return new Map(
    [...attributes].filter(
      ([key]) => keys.includes(key) || (prefix !== "" && key.startsWith(prefix)),
    ),
  );
}
