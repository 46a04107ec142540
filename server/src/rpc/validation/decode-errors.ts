import type { ServiceDefinition } from "@grpc/grpc-js";

import { recordRequestSize } from "../../calls/request-size.ts";
import { invalidField } from "./field-rules.ts";

/*
 * Rejects requests that cannot be decoded.
 *
 * grpc-js would respond with INTERNAL and no details, which looks like a server fault. Decoding
 * therefore never throws here. Undecodable bytes become an `UndecodableRequest`, which admission control
 * rejects like any other invalid input.
 *
 * This is also the only code that sees a request's size, which contributes to its weight.
 */

/** A placeholder for a request that could not be decoded. */
export class UndecodableRequest {
  /**
   * Makes this type structurally distinct from all others.
   *
   * Only the compiler reads it.
   */
  readonly isUnreadable = true;
}

/** Wraps a service definition so that an undecodable request becomes an `UndecodableRequest`. */
export function catchDecodeErrors(service: ServiceDefinition): ServiceDefinition {
  return Object.fromEntries(
    Object.entries(service).map(([name, method]) => [
      name,
      {
        ...method,
        requestDeserialize: (bytes: Buffer): unknown =>
          decodeRequest(method.requestDeserialize, bytes),
      },
    ]),
  );
}

/** Decodes a request, and records its size if it is large. */
export function decodeRequest<Bytes extends Uint8Array, Request>(
  decode: (bytes: Bytes) => Request,
  bytes: Bytes,
): Request | UndecodableRequest {
  try {
    const request = decode(bytes);
    recordRequestSize(request, bytes.length);
    return request;
  } catch {
    return new UndecodableRequest();
  }
}

/** Throws INVALID_ARGUMENT for a request that could not be read. */
export function refuseUndecodable<Request>(
  request: Request | UndecodableRequest,
): asserts request is Request {
  if (request instanceof UndecodableRequest) {
    throw invalidField("request", "a valid protobuf encoding of the method's request type");
  }
}
