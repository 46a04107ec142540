import { createSecureContext } from "node:tls";

import { omitIpServerName } from "@coatcheck/proto";
import {
  type ChannelCredentials,
  credentials,
  experimental,
  type ServerCredentials,
} from "@grpc/grpc-js";

/** A server's certificates, with the listeners to call after each change. */
interface CertificateSource {
  readonly current: {
    readonly cert: Buffer;
    readonly key: Buffer;
    readonly ca: Buffer | undefined;
  };
  readonly isMutual: boolean;
  readonly listeners: Set<() => void>;
}

/** Returns server credentials that always use the current certificates. */
export function reloadingCredentials(source: CertificateSource): ServerCredentials {
  const { isMutual } = source;
  const updates = new Map<unknown, () => void>();
  source.listeners.add(() => {
    for (const update of updates.values()) update();
  });
  function add(listener: unknown, update: () => void): void {
    updates.set(listener, update);
    // Defer the call, because grpc-js has not yet registered the watcher that it would notify.
    process.nextTick(update);
  }
  const provider: experimental.CertificateProvider = {
    addIdentityCertificateListener: (listener) => {
      add(listener, () => {
        listener({ certificate: source.current.cert, privateKey: source.current.key });
      });
    },
    addCaCertificateListener: (listener) => {
      add(listener, () => {
        const { ca } = source.current;
        listener(ca === undefined ? null : { caCertificate: ca });
      });
    },
    removeIdentityCertificateListener: (listener) => updates.delete(listener),
    removeCaCertificateListener: (listener) => updates.delete(listener),
  };
  // The types of grpc-js 1.14 swap the names of the two providers: the first one actually supplies
  // the identity. One object serves as both.
  return experimental.createCertificateProviderServerCredentials(
    provider,
    isMutual ? provider : null,
    isMutual,
  );
}

/** Applies `omitIpServerName` to the prototype that all TLS channel credentials share. */
export function omitIpServerNameGlobally(): void {
  const sample = credentials.createFromSecureContext(createSecureContext());
  omitIpServerName(Object.getPrototypeOf(sample) as ChannelCredentials);
}
