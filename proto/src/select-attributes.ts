import type { GetSessionRequest } from "./gen/contract.js";

/** Selects the attributes that a GetSession asks for: all, where it names no key and no prefix. */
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
