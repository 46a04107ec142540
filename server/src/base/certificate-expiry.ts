import type { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate, TLSSocket } from "node:tls";

import { printable } from "./sanitize.ts";

const crypto = process.getBuiltinModule("node:crypto");

/** The longest time before an expiry at which warnings begin, in ms. */
const WARNING_MS = 30 * 86_400_000;

export const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/** A certificate, followed by the CAs on which it depends. */
export interface Chain {
  /** The file, caller or server that has the certificate. A renewal does not change it. */
  readonly source: string;
  readonly certificates: readonly X509Certificate[];
  /** The step that must follow a renewal, as the end of a sentence. */
  readonly nextStep?: string;
}

/** A certificate that has expired, or expires soon. */
interface ExpiryWarning {
  readonly expiresAt: string;
  readonly hasExpired: boolean;
  readonly message: string;
}

const parsed = new WeakMap<Buffer, readonly X509Certificate[]>();

/** Parses valid PEM data once, because every handshake needs the CA file. */
export function certificatesIn(pem: Buffer | undefined): readonly X509Certificate[] {
  if (pem === undefined) return [];
  const found =
    parsed.get(pem) ??
    (pem.toString("latin1").match(PEM_CERTIFICATE) ?? []).map(
      (each) => new crypto.X509Certificate(each),
    );
  parsed.set(pem, found);
  return found;
}

export function expiryMs({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

function longestLived(certificates: readonly X509Certificate[]): X509Certificate | undefined {
  return certificates.toSorted((a, b) => expiryMs(b) - expiryMs(a))[0];
}

function issuerOf(
  one: X509Certificate,
  all: readonly X509Certificate[],
): X509Certificate | undefined {
  const named = all.filter((each) => one.checkIssued(each));
  return longestLived(named.filter((each) => each === one || one.verify(each.publicKey)));
}

/**
 * Follows the issuers of the first certificate. It prefers the CA file, and the longest-lived copy
 * of a CA, so that neither an unrelated CA nor the old copy of an extended one counts.
 */
function withIssuers(presented: readonly X509Certificate[], ca?: Buffer): X509Certificate[] {
  const chain = new Set(presented.slice(0, 1));
  for (const last of chain) {
    chain.add(issuerOf(last, certificatesIn(ca)) ?? issuerOf(last, presented) ?? last);
  }
  return [...chain];
}

/** The path and the content of a PEM file. Both are undefined if it is not configured. */
type PemFile = readonly [path: string | undefined, pem: Buffer | undefined];

/**
 * Returns the chains of a certificate file and a CA file. The latter may hold CAs that are not in
 * use, so only its longest-lived one counts.
 */
export function fileChains([certPath, cert]: PemFile, [caPath, ca]: PemFile): Chain[] {
  const lastCa = longestLived(certificatesIn(ca));
  return [
    { source: certPath ?? "", certificates: withIssuers(certificatesIn(cert), ca) },
    { source: caPath ?? "", certificates: lastCa === undefined ? [] : [lastCa] },
  ].filter(({ certificates }) => certificates.length > 0);
}

/** Returns the certificate that the peer presented in the handshake, and its CAs. */
export function peerCertificates(socket: TLSSocket, ca: Buffer | undefined): X509Certificate[] {
  // A root is its own issuer, and a peer without a certificate has an empty object.
  const linked = new Set<Partial<DetailedPeerCertificate>>([socket.getPeerCertificate(true)]);
  for (const each of linked) linked.add(each.issuerCertificate ?? each);
  const presented = [...linked].flatMap(({ raw }) => (raw ? new crypto.X509Certificate(raw) : []));
  return withIssuers(presented, ca);
}

/** Describes the first to expire of the certificates that are in their last 30 days and last third. */
export function expiryWarning(chain: Chain, nowMs: number): ExpiryWarning | undefined {
  const { source, certificates, nextStep = "" } = chain;
  const [first] = certificates
    .filter((each) => {
      const lifeMs = expiryMs(each) - Date.parse(each.validFrom);
      return expiryMs(each) - nowMs <= Math.max(0, Math.min(WARNING_MS, lifeMs / 3));
    })
    .sort((a, b) => expiryMs(a) - expiryMs(b));
  if (first === undefined) return undefined;
  const expiresAt = new Date(expiryMs(first)).toISOString().replace(".000", "");
  const hasExpired = expiryMs(first) <= nowMs;
  // Node has no subject for a certificate that has only alternative names.
  const name = [first.subjectAltName, first.subject].find(Boolean) ?? "";
  const message =
    `${source}: the ${first.ca ? "CA" : "certificate"} "${name.replaceAll("\n", ", ").slice(0, 200)}" ` +
    `${hasExpired ? "expired" : "expires"} at ${expiresAt}. Renew it with coatcheck certificates ` +
    `renew or your own CA${nextStep} (docs/operations/certificates.md#renew-a-certificate)`;
  return { expiresAt, hasExpired, message: printable(message) };
}
