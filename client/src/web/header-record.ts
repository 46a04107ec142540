import type { Visit } from "./session-gate.ts";

/** Headers as an object, which servers send at a fraction of the cost of their header classes. */
type HeaderRecord = Record<string, unknown>;

export function isHeaderRecord(headers: unknown): headers is HeaderRecord {
  return typeof headers === "object" && headers !== null && !(Symbol.iterator in headers);
}

export function hasHeader(headers: HeaderRecord, lowerCaseName: string): boolean {
  return headerOf(headers, lowerCaseName) !== undefined;
}

export function headerOf(headers: HeaderRecord, lowerCaseName: string): unknown {
  for (const name in headers) {
    if (name.length === lowerCaseName.length && name.toLowerCase() === lowerCaseName)
      return headers[name];
  }
  return undefined;
}

/** Returns a copy with the visit's headers, or undefined if those include a cookie. */
export function withHeadersOf(visit: Visit, headers: HeaderRecord): HeaderRecord | undefined {
  let copy: HeaderRecord | undefined = Object.assign({}, headers);
  visit.writeHeaders({
    has: (name) => hasHeader(headers, name),
    set: (name, value) => copy && (copy[name] = value),
    append: () => (copy = undefined),
  });
  return copy;
}
