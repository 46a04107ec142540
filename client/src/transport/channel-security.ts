import {
  explainExpiredCertificate,
  renewableCredentials,
} from "@coatcheck/proto/internal/client-certificates";
import type { ChannelCredentials, Interceptor } from "@grpc/grpc-js";

import {
  type ClientCredentials,
  currentKey,
  sendServiceKey,
  type ServiceKey,
  type TlsCredentials,
  toChannelCredentials,
} from "./channel-options.ts";
import { openIdentity, openRoots, openServiceKey } from "./credential-files.ts";
import type { ReloadableFiles, ReloadContext } from "./reloadable-files.ts";

/** The options with which a client and the authority authenticate each other. */
export interface SecurityOptions extends ReloadContext {
  readonly credentials: ClientCredentials;
  readonly serviceKey: ServiceKey | undefined;
  readonly serviceKeyFile?: string | undefined;
}

/** The credentials and interceptors that all of a client's channels share. */
export interface ChannelSecurity {
  readonly credentials: ChannelCredentials;
  readonly interceptors: Interceptor[];
  /** Returns the current service key, if the key can change. */
  readonly serviceKey: (() => string | undefined) | undefined;
  /** The files that the credentials follow once they are watched. */
  readonly files: readonly ReloadableFiles<unknown>[];
}

/** Reads the files that the options name. Throws an `InvalidArgumentError` if one is unusable. */
export function openSecurity(options: SecurityOptions): ChannelSecurity {
  const { credentials: configured, serviceKeyFile, clock } = options;
  const tls: TlsCredentials = configured === "plaintext" ? {} : configured;
  const { rootCertificatesFile: ca, certificateChainFile: chain, privateKeyFile: key } = tls;
  // Each is reloaded by itself, so that a damaged CA bundle does not hold up a new certificate.
  const roots = ca === undefined ? undefined : openRoots(ca);
  const identity =
    chain === undefined || key === undefined ? undefined : openIdentity(chain, key, clock);
  const keyFile = serviceKeyFile === undefined ? undefined : openServiceKey(serviceKeyFile);

  let cached: { roots: unknown; identity: unknown; credentials: ChannelCredentials } | undefined;
  function currentCredentials(): ChannelCredentials {
    if (
      cached === undefined ||
      cached.roots !== roots?.current ||
      cached.identity !== identity?.current
    ) {
      const pems = {
        ...tls,
        ...(roots && { rootCertificates: roots.current }),
        ...identity?.current,
      };
      const credentials = toChannelCredentials(pems);
      cached = { roots: roots?.current, identity: identity?.current, credentials };
    }
    return cached.credentials;
  }
  function certificate(): Buffer | undefined {
    return (identity?.current ?? tls).certificateChain;
  }

  const serviceKey = keyFile ? () => keyFile.current : options.serviceKey;
  return {
    credentials:
      (roots ?? identity)
        ? renewableCredentials(currentCredentials)
        : toChannelCredentials(configured),
    interceptors: [
      ...(serviceKey === undefined ? [] : [sendServiceKey(serviceKey)]),
      ...(certificate() === undefined ? [] : [explainExpiredCertificate(certificate, clock)]),
    ],
    serviceKey: typeof serviceKey === "function" ? () => currentKey(serviceKey) : undefined,
    files: [roots, identity, keyFile].filter((each) => each !== undefined),
  };
}
