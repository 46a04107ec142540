import {
  certificatesIn,
  expiryMs,
  fileChains,
  PEM_CERTIFICATE,
} from "../base/certificate-expiry.ts";
import { type Clock, systemClock } from "../base/clock.ts";
import { ExpiryMonitor } from "../base/expiry-monitor.ts";
import { nameOfSecretFile, readSmallFile, UnreadableFileError } from "../base/files.ts";
import type { Log } from "../base/log.ts";
import { PemError, readPem } from "../base/pem.ts";
import { Reloadable } from "../base/reloadable.ts";

const { createPrivateKey, X509Certificate } = process.getBuiltinModule("node:crypto");
const tls = process.getBuiltinModule("node:tls");
const { isDeepStrictEqual } = process.getBuiltinModule("node:util");

/*
 * Loads a server's TLS certificates from files, and reloads them when they change.
 *
 * The file provider of grpc-js passes on whatever it finds, so a certificate whose key has not been
 * written yet, or a briefly missing file, takes the listener down. This module switches only to a
 * complete and consistent set. Open connections keep their certificates.
 */

/** The paths of the TLS files, all in PEM format. */
export interface TlsFiles {
  /** The server's certificate, followed by any intermediate certificates. */
  readonly certPath: string;
  readonly keyPath: string;
  /** The CA certificates for verifying clients. If set, every client must present a certificate. */
  readonly clientCaPath?: string | undefined;
}

/** A validated set of certificate, key and client CAs. */
interface CertificateSet {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer | undefined;
  /** The expiry times of the `server` and `client-ca` certificates, in Unix seconds. */
  readonly expiries: ReadonlyMap<string, number>;
}

/** A TLS file cannot be used. The message names the file but never quotes its content. */
export class CertificateError extends Error {
  override readonly name = "CertificateError";
}

/** The maximum file size, which is four times the size of a bundle of all public CAs. */
const PEM_BYTES_MAX = 1024 * 1024;

/** The current certificates of a server's listeners. */
export class CertificateFiles extends Reloadable<CertificateSet> {
  /** True if every client must present a certificate. */
  readonly isMutual: boolean;
  /** Called after each change. */
  readonly listeners: Set<() => void>;
  readonly expiry: ExpiryMonitor;
  readonly #files: TlsFiles;

  /** Reads the files. Throws a `CertificateError` if they cannot be used. */
  constructor(files: TlsFiles, log: Log, clock: Clock = systemClock) {
    const listeners = new Set<() => void>();
    super(readSet(files), {
      paths: () => [files.certPath, files.keyPath, files.clientCaPath],
      read: (previous) => {
        const next = readSet(files);
        return isDeepStrictEqual(next, previous) ? undefined : next;
      },
      onChange: () => {
        for (const listener of listeners) listener();
        log.info({ path: files.certPath }, "the TLS certificates were reloaded");
      },
      onError: (error, isRepeat) => {
        // A signal and a poll may both find the same fault.
        if (isRepeat) return;
        const isOurs = error instanceof CertificateError;
        log.error(
          { why: isOurs ? error.message : "an unexpected error occurred while loading the files" },
          "could not reload the TLS certificates; the previous ones stay in use until the files are fixed",
        );
      },
    });
    this.isMutual = files.clientCaPath !== undefined;
    this.listeners = listeners;
    this.expiry = new ExpiryMonitor(log, clock);
    this.#files = files;
    // Set the TLS versions explicitly, because NODE_OPTIONS can change the defaults (S-25).
    tls.DEFAULT_MIN_VERSION = "TLSv1.2";
    tls.DEFAULT_MAX_VERSION = "TLSv1.3";
  }

  override start(): void {
    super.start();
    const { certPath, clientCaPath } = this.#files;
    this.expiry.start(() =>
      fileChains([certPath, this.current.cert], [clientCaPath, this.current.ca]),
    );
  }

  override stop(): void {
    super.stop();
    this.expiry.stop();
  }
}

function readSet({ certPath, keyPath, clientCaPath }: TlsFiles): CertificateSet {
  const { cert, key } = readIdentity(certPath, keyPath);
  const ca = clientCaPath === undefined ? undefined : readCertificates(clientCaPath);
  refuseExpired(cert, certPath);
  // A chain expires with its earliest certificate. A CA bundle may hold old CAs next to their
  // successors, so its latest expiry counts.
  const expiries = new Map([["server", Math.min(...expiriesOf(cert))]]);
  if (ca !== undefined) expiries.set("client-ca", Math.max(...expiriesOf(ca)));
  return { cert, key, ca, expiries };
}

function expiriesOf(pem: Buffer): number[] {
  return certificatesIn(pem).map((each) => expiryMs(each) / 1000);
}

/**
 * Reads a PEM certificate and its key. Throws a `CertificateError` if either cannot be read or they
 * do not match. The message never contains key material.
 */
export function readIdentity(certPath: string, keyPath: string): { cert: Buffer; key: Buffer } {
  const cert = readCertificates(certPath);
  const key = readPemFile(keyPath, "PRIVATE KEY");
  try {
    // An empty `ca` saves loading the public root certificates.
    tls.createSecureContext({ cert, key, ca: [] });
    // OpenSSL compares the key only with a certificate of the same key type.
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) throw new RangeError();
  } catch {
    throw new CertificateError(
      `Cannot use ${certPath} with ${keyPath}: the private key is unusable or does not match ` +
        "the certificate",
    );
  }
  return { cert, key };
}

/**
 * Rejects an expired certificate, which no peer would accept. A certificate that is not yet valid
 * is allowed, because clocks differ and nothing would reload the file once it becomes valid.
 */
export function refuseExpired(cert: Buffer, path: string): void {
  const { validTo } = new X509Certificate(cert);
  if (Date.parse(validTo) <= systemClock.wallMs()) {
    throw new CertificateError(
      `Cannot use ${path}: its certificate expired at ${validTo}; renew it`,
    );
  }
}

/**
 * Reads one or more PEM certificates. Throws a `CertificateError` if there are none or if any is
 * invalid. Node would silently ignore everything from the invalid one onwards, and then reject the
 * peers that those certificates signed.
 */
export function readCertificates(path: string): Buffer {
  const pem = readPemFile(path, "CERTIFICATE");
  const text = pem.toString("latin1");
  const found = text.match(PEM_CERTIFICATE) ?? [];
  const begun = text.split("BEGIN CERTIFICATE").length - 1;
  if (found.length < begun || !found.every(isCertificate)) {
    throw new CertificateError(
      `Cannot use ${path}: it contains a truncated or invalid certificate ` +
        `(${found.filter(isCertificate).length} of ${begun} can be parsed)`,
    );
  }
  return pem;
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0;
  } catch {
    return false;
  }
}

/** Reads a PEM file in any common encoding. Throws a `CertificateError`. */
export function readPemFile(path: string, label: "CERTIFICATE" | "PRIVATE KEY"): Buffer {
  try {
    return Buffer.from(readPem(readSmallFile(path, PEM_BYTES_MAX), label));
  } catch (error) {
    if (!(error instanceof UnreadableFileError || error instanceof PemError)) throw error;
    const name = label === "CERTIFICATE" ? path : nameOfSecretFile(path, "the TLS key file");
    throw new CertificateError(`Cannot use ${name}: it ${error.why}`);
  }
}
