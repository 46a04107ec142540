const SCRATCH = Symbol("scratch");

/**
 * Makes V8 keep an object's properties in a hash table, by deleting one. It has no visible effect.
 *
 * Express replaces the prototype of every request and response. After that, V8 creates a new hidden
 * class for each property that is added to such an object and shares it with no other request, so
 * every later property access misses its inline cache. Objects in dictionary mode share one class.
 */
export function useDictionaryMode(object: object): void {
  Reflect.set(object, SCRATCH, true);
  Reflect.deleteProperty(object, SCRATCH);
}
