import type { Metadata, ServerUnaryCall } from "@grpc/grpc-js";

import { NotStartedError, RpcError } from "../../calls/status.ts";
import type { CallerDirectory } from "../../configuration/callers/caller-directory.ts";
import { type Caller, LOCAL_CALLER } from "../../configuration/callers/caller.ts";
import { parsePeerNames, type PeerNames } from "../../configuration/callers/peer-names.ts";
import { http2StreamOf, isObject } from "../../transport/internals/grpc-call.ts";

/*
 * Identifies the caller of each call.
 *
 * A caller is identified by the names in its verified client certificate, or by the service key in
 * `authorization: Bearer …` if a proxy terminates TLS or clients have no certificates. A
 * certificate that matches a caller takes precedence. Client details that a proxy adds in other
 * metadata are never trusted (S-26, S-32).
 */

/** The members of a unary or streaming grpc-js call that authentication needs. */
export interface IncomingCall {
  readonly metadata: Metadata;
  getPath(): string;
  getAuthContext: ServerUnaryCall<unknown, unknown>["getAuthContext"];
}

const IDENTITY = Symbol("identity");

/**
 * Metadata that caches its caller. A call is authenticated both before and after its message
 * arrives, and this avoids hashing the service key twice.
 */
interface IdentifiedMetadata extends Metadata {
  [IDENTITY]?: { readonly directory: CallerDirectory; readonly caller: Caller };
}

/** Authenticates calls against the configured callers. */
export class Authentication {
  readonly #directory: () => CallerDirectory | undefined;
  // Cached per connection, because reading a certificate takes longer than a validation.
  readonly #names = new WeakMap<object, PeerNames>();

  /** `directory` is called for every call, because the configuration can be reloaded. */
  constructor(directory: () => CallerDirectory | undefined) {
    this.#directory = directory;
  }

  /**
   * Returns the caller. Throws `CALLER_UNKNOWN` if the credentials match no caller, and
   * `NOT_STARTED` if the call has already ended.
   */
  identify(call: IncomingCall): Caller {
    const directory = this.#directory();
    if (directory === undefined) {
      return LOCAL_CALLER;
    }
    const names = this.#namesOf(call);
    const metadata: IdentifiedMetadata = call.metadata;
    if (metadata[IDENTITY]?.directory === directory) return metadata[IDENTITY].caller;
    const caller = directory.findByPeer(names) ?? findByKey(directory, metadata);
    if (caller === undefined) {
      // Use one message for every cause, because details would help someone who is guessing keys.
      throw new RpcError(
        "CALLER_UNKNOWN",
        "The request has no client certificate or service key that matches a configured " +
          "caller; correct the credentials before retrying",
      );
    }
    metadata[IDENTITY] = { directory, caller };
    return caller;
  }

  #namesOf(call: IncomingCall): PeerNames {
    const transport = http2StreamOf(call);
    if (transport === undefined) {
      return parsePeerNames(undefined);
    }
    const connection = transport.session;
    if (!isObject(connection)) {
      // The stream has been reset, so grpc-js can no longer identify its peer.
      throw new NotStartedError(true);
    }
    const known = this.#names.get(connection);
    if (known !== undefined) {
      return known;
    }
    // Before 1.14.5, grpc-js also returned the certificates of unverified peers, so check the
    // connection's verification status as well (INC-10).
    const certificate = isVerifiedPeer(connection) && call.getAuthContext().sslPeerCertificate;
    const names = parsePeerNames(certificate === false ? undefined : certificate?.subjectaltname);
    this.#names.set(connection, names);
    return names;
  }
}

/** True if TLS has verified the other end of an HTTP/2 connection. */
function isVerifiedPeer(connection: object): boolean {
  const socket: unknown = Reflect.get(connection, "socket");
  return isObject(socket) && Reflect.get(socket, "authorized") === true;
}

const BEARER = /^Bearer ([\x21-\x7e]{1,256})$/i;

function findByKey(directory: CallerDirectory, metadata: Metadata): Caller | undefined {
  const values = metadata.get("authorization");
  // Reject duplicate headers, because a proxy may have checked a different one.
  const [value] = values;
  if (values.length !== 1 || typeof value !== "string") {
    return undefined;
  }
  const [, key] = BEARER.exec(value) ?? [];
  return key === undefined ? undefined : directory.findByServiceKey(key);
}
