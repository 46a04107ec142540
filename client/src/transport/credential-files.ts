import { createPrivateKey, X509Certificate } from "node:crypto";
import { createSecureContext } from "node:tls";

import type { Clock } from "../base/clock.ts";
import { type TlsCredentials, toServiceKey } from "./channel-options.ts";
import { ReloadableFiles, OptionFile } from "./reloadable-files.ts";

/** A certificate chain and its key. */
type Identity = Required<Pick<TlsCredentials, "certificateChain" | "privateKey">>;

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/** Reads `rootCertificatesFile`. Throws an `InvalidArgumentError` if it is unusable. */
export function openRoots(path: string): ReloadableFiles<Buffer> {
  const file = new OptionFile("credentials.rootCertificatesFile", path);
  return new ReloadableFiles([file], () => readCertificates(file));
}

/** Reads a certificate and its key. Throws an `InvalidArgumentError` if they are unusable. */
export function openIdentity(
  chainPath: string,
  keyPath: string,
  clock: Clock,
): ReloadableFiles<Identity> {
  const chain = new OptionFile("credentials.certificateChainFile", chainPath);
  const key = new OptionFile("credentials.privateKeyFile", keyPath);
  let validTo = "";
  function read(isRenewal: boolean): Identity {
    const certificateChain = readCertificates(chain);
    const privateKey = Buffer.from(key.read());
    if (!privateKey.includes("PRIVATE KEY-----"))
      throw key.unusable("it has no private key in PEM");
    let certificate: X509Certificate;
    try {
      // An empty `ca` saves loading the public root certificates.
      createSecureContext({ cert: certificateChain, key: privateKey, ca: [] });
      certificate = new X509Certificate(certificateChain);
      // OpenSSL compares the key only with a certificate of the same key type.
      if (!certificate.checkPrivateKey(createPrivateKey(privateKey))) throw new RangeError();
    } catch {
      throw key.unusable("the key is damaged or encrypted, or does not match the certificate");
    }
    // At startup there is no better certificate to keep, and a renewal may be about to arrive.
    // eslint-disable-next-line no-restricted-syntax -- a certificate's dates are wall-clock times
    if (isRenewal) checkValidityPeriod(chain, certificate, clock.wallMs());
    ({ validTo } = certificate);
    return { certificateChain, privateKey };
  }
  return new ReloadableFiles([chain, key], read, () =>
    // eslint-disable-next-line no-restricted-syntax -- a certificate's dates are wall-clock times
    Date.parse(validTo) <= clock.wallMs()
      ? `the certificate that was loaded from ${chainPath} expired at ${validTo}`
      : undefined,
  );
}

/** Reads `serviceKeyFile`. Throws an `InvalidArgumentError` if it is unusable. */
export function openServiceKey(path: string): ReloadableFiles<string> {
  const file = new OptionFile("serviceKeyFile", path);
  return new ReloadableFiles([file], () => {
    const key = toServiceKey(file.read());
    if (key !== undefined) return key;
    throw file.unusable("it must contain 43 to 128 printable ASCII characters without spaces");
  });
}

/** Refuses a damaged certificate, because Node would silently ignore it and all that follow. */
function readCertificates(file: OptionFile): Buffer {
  const pem = file.read();
  if (!pem.includes("CERTIFICATE-----")) throw file.unusable("it has no certificate in PEM");
  const validCertificates = (pem.match(CERTIFICATE) ?? []).filter(isCertificate);
  if (validCertificates.length < pem.split("BEGIN CERTIFICATE").length - 1) {
    throw file.unusable("it contains a truncated or invalid certificate");
  }
  return Buffer.from(pem);
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0;
  } catch {
    return false;
  }
}

function checkValidityPeriod(file: OptionFile, certificate: X509Certificate, nowMs: number): void {
  const { validFrom, validTo } = certificate;
  if (Date.parse(validTo) <= nowMs) throw file.unusable(`the certificate expired at ${validTo}`);
  if (Date.parse(validFrom) > nowMs) {
    throw file.unusable(`the certificate is not valid until ${validFrom}`);
  }
}
