import type { ServiceDefinition } from "@grpc/grpc-js";

import { invalidField } from "../rules/field-rules.js";

/*
 * Refuses requests whose bytes are no message of their type.
 *
 * grpc-js answers such a request by itself, with INTERNAL and no details, which looks like a
 * fault of ours and says nothing. So reading never fails here: bytes that cannot be read
 * become an `Unreadable`, and admission control refuses it like any other bad input.
 *
 * This is also the only place that sees how large a request was, which counts for its weight.
 */

/** The size from which one is remembered, in bytes. */
const LARGE_BYTES = 4096;

const sizes = new WeakMap<object, number>();

/** Returns the bytes that a request had on the wire, unpacked; 0 where it had fewer than 4 KiB. */
export function sizeOf(request: object): number {
  return sizes.get(request) ?? 0;
}

/** Stands for a request that could not be read. */
export class Unreadable {
  /**
   * A mark that keeps the type apart from every other.
   *
   * @public Read by the compiler alone.
   */
  readonly isUnreadable = true;
}

/** Makes a service whose requests are always read, if only as `Unreadable`. */
export function readable(service: ServiceDefinition): ServiceDefinition {
  return Object.fromEntries(
    Object.entries(service).map(([name, method]) => [
      name,
      {
        ...method,
        requestDeserialize: (bytes: Buffer): unknown => {
          try {
            const request: unknown = method.requestDeserialize(bytes);
            if (bytes.length >= LARGE_BYTES && typeof request === "object" && request !== null) {
              sizes.set(request, bytes.length);
            }
            return request;
          } catch {
            return new Unreadable();
          }
        },
      },
    ]),
  );
}

/** Throws INVALID_ARGUMENT for a request that could not be read. */
export function refuseUnreadable(request: unknown): void {
  if (request instanceof Unreadable) {
    throw invalidField("request", "a valid protobuf encoding of the method's request type");
  }
}
