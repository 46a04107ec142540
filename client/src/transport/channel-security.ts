import { explainExpiredCertificate, renewableCredentials } from "@coatcheck/proto";
import type { ChannelCredentials, Interceptor } from "@grpc/grpc-js";

import {
  type ClientCredentials,
  sendServiceKey,
  type ServiceKey,
  type TlsCredentials,
  toChannelCredentials,
} from "./channel-options.js";
import { openIdentity, openRoots, openServiceKey } from "./credential-files.js";
import type { LiveFiles, WatchContext } from "./reloadable-files.js";

/** The options with which a client and the authority authenticate each other. */
export interface SecurityOptions extends WatchContext {
  readonly credentials: ClientCredentials;
  readonly serviceKey: ServiceKey | undefined;
  readonly serviceKeyFile?: string | undefined;
}

/** The credentials and interceptors that all of a client's channels share. */
export interface ChannelSecurity {
  readonly credentials: ChannelCredentials;
  readonly interceptors: Interceptor[];
  /** The files that the credentials follow once they are watched. */
  readonly files: readonly LiveFiles<unknown>[];
}

/** Reads the files that the options name. Throws an `InvalidArgumentError` if one is unusable. */
export function openSecurity(options: SecurityOptions): ChannelSecurity {
  const { credentials: given, serviceKeyFile, clock } = options;
  const tls: TlsCredentials = given === "plaintext" ? {} : given;
  const { rootCertificatesFile: ca, certificateChainFile: chain, privateKeyFile: key } = tls;
  // Each is reloaded by itself, so that a damaged CA bundle does not hold up a new certificate.
  const roots = ca === undefined ? undefined : openRoots(ca);
  const identity =
    chain === undefined || key === undefined ? undefined : openIdentity(chain, key, clock);
  const keyFile = serviceKeyFile === undefined ? undefined : openServiceKey(serviceKeyFile);

  let built: { roots: unknown; identity: unknown; credentials: ChannelCredentials } | undefined;
  function currentCredentials(): ChannelCredentials {
    if (
      built === undefined ||
      built.roots !== roots?.current ||
      built.identity !== identity?.current
    ) {
      const pems = {
        ...tls,
        ...(roots && { rootCertificates: roots.current }),
        ...identity?.current,
      };
      const credentials = toChannelCredentials(pems);
      built = { roots: roots?.current, identity: identity?.current, credentials };
    }
    return built.credentials;
  }
  function certificate(): Buffer | undefined {
    return (identity?.current ?? tls).certificateChain;
  }

  const serviceKey = keyFile ? () => keyFile.current : options.serviceKey;
  return {
    credentials:
      (roots ?? identity) ? renewableCredentials(currentCredentials) : toChannelCredentials(given),
    interceptors: [
      ...(serviceKey === undefined ? [] : [sendServiceKey(serviceKey)]),
      ...(certificate() === undefined ? [] : [explainExpiredCertificate(certificate, clock)]),
    ],
    files: [roots, identity, keyFile].filter((each) => each !== undefined),
  };
}
