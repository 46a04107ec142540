import type { SecureContextOptions } from "node:tls";

import type { experimental } from "@grpc/grpc-js";

type CaUpdate = experimental.CaCertificateUpdate | null;
type IdentityUpdate = experimental.IdentityCertificateUpdate | null;

/**
 * Supplies certificates to a listener outside grpc-js, initially and after every change. Returns a
 * function that unsubscribes.
 */
export function followCertificates(
  provider: experimental.CertificateProvider,
  apply: (certificates: SecureContextOptions) => void,
): () => void {
  let identity: IdentityUpdate = null;
  // Undefined until the provider has reported, and null if it has no client CA.
  let authority: CaUpdate | undefined;
  function onIdentity(update: IdentityUpdate): void {
    identity = update;
    applyWhole();
  }
  function onAuthority(update: CaUpdate): void {
    authority = update;
    applyWhole();
  }
  function applyWhole(): void {
    if (identity !== null && authority !== undefined) {
      apply({
        cert: identity.certificate,
        key: identity.privateKey,
        ca: authority?.caCertificate,
      });
    }
  }
  provider.addIdentityCertificateListener(onIdentity);
  provider.addCaCertificateListener(onAuthority);
  return () => {
    provider.removeIdentityCertificateListener(onIdentity);
    provider.removeCaCertificateListener(onAuthority);
  };
}
