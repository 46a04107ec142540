import type { Metadata, ServerUnaryCall } from "@grpc/grpc-js";

import type { CallerDirectory } from "../../callers/caller-directory.js";
import { type Caller, LOCAL_CALLER } from "../../callers/caller.js";
import { parsePeerNames, type PeerNames } from "../../callers/peer-names.js";
import { isObject, transportOf } from "../wire/http2-stream.js";
import { NotStartedError, RpcError } from "../wire/status.js";

/*
 * Names the caller of each call.
 *
 * A caller is known by the names in its verified client certificate, or, where
 * TLS ends in front of the authority or clients have no certificates, by the
 * service key in `authorization: Bearer …`. The certificate decides where it names
 * somebody. What a proxy says about a client in other metadata is never believed
 * (S-26, S-32).
 */

/** A call of grpc-js of any kind, as far as it says who calls. */
export interface IncomingCall {
  readonly metadata: Metadata;
  getPath(): string;
  getAuthContext: ServerUnaryCall<unknown, unknown>["getAuthContext"];
}

const IDENTITY = Symbol("identity");

/** The metadata of one call, which is identified before its message and with it, and hashed once. */
interface IdentifiedMetadata extends Metadata {
  [IDENTITY]?: { readonly directory: CallerDirectory; readonly caller: Caller };
}

/** Names the callers of calls. */
export class Authentication {
  readonly #directory: () => CallerDirectory | undefined;
  // By connection: reading a certificate takes longer than a validation.
  readonly #names = new WeakMap<object, PeerNames>();

  /** `directory` is asked at each call, because callers can be configured anew. */
  constructor(directory: () => CallerDirectory | undefined) {
    this.#directory = directory;
  }

  /**
   * Returns the caller. Throws `CALLER_UNKNOWN` where nobody can say who it is, and
   * `NOT_STARTED` where the call is over already.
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
      // One sentence for every reason: which it was would help whoever is guessing.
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
    const transport = transportOf(call);
    if (transport === undefined) {
      return parsePeerNames(undefined);
    }
    const connection = transport.session;
    if (!isObject(connection)) {
      // The stream has been reset since, and grpc-js could not say any more who it came from.
      throw new NotStartedError(true);
    }
    const known = this.#names.get(connection);
    if (known !== undefined) {
      return known;
    }
    // grpc-js gives no certificate of a peer that was not verified; before 1.14.5 it did, so the
    // connection is asked too (INC-10).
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
  // Of two, a proxy may have checked the other.
  const [value] = values;
  if (values.length !== 1 || typeof value !== "string") {
    return undefined;
  }
  const [, key] = BEARER.exec(value) ?? [];
  return key === undefined ? undefined : directory.findByServiceKey(key);
}
