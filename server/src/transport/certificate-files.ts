import { X509Certificate } from "node:crypto";
import tls from "node:tls";

import { experimental, type ServerCredentials } from "@grpc/grpc-js";

import { systemClock } from "../base/clock.js";
import { type FileWatch, stateOf, watchFiles } from "../base/file-watch.js";
import type { Log } from "../base/log.js";
import { PemError, readPem } from "../base/pem.js";
import { nameOfSecretFile, readSmallFile, UnreadableFileError } from "../base/small-file.js";

/*
 * Reads the authority's certificates from files, and reads them again when they change.
 *
 * grpc-js has a provider that does this, but it hands on whatever it finds: a
 * certificate whose key is not written yet, or a file that is gone for a moment,
 * takes the listener down. Here a set is handed on only when it is whole and fits
 * together; until then the old one goes on. Connections keep the certificates
 * they began with and end at their greatest age.
 */

/** The paths of the certificates, all in PEM. */
export interface TlsFiles {
  /** The authority's certificate, then those between it and its issuer's root. */
  readonly certPath: string;
  readonly keyPath: string;
  /** The authorities that sign clients' certificates. Given, every client must bring one. */
  readonly clientCaPath?: string | undefined;
}

/** Certificates that fit together. */
interface CertificateSet {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer | undefined;
  readonly expiries: ReadonlyMap<string, number>;
}

/** A set that cannot be used. The message names the file and never its content. */
export class CertificateError extends Error {
  override readonly name = "CertificateError";
}

type CaListener = experimental.CaCertificateUpdateListener;
type IdentityListener = experimental.IdentityCertificateUpdateListener;

/** The time between two looks at the files. */
const POLL_MS = 1000;

/** The size of the largest file that is read: four times a bundle of every public authority. */
const PEM_BYTES_MAX = 1024 * 1024;

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/** The certificates in use, as grpc-js asks for them. */
export class CertificateFiles implements experimental.CertificateProvider {
  readonly #files: TlsFiles;
  readonly #log: Log;
  readonly #caListeners = new Set<CaListener>();
  readonly #identityListeners = new Set<IdentityListener>();
  #current: CertificateSet;
  #watch: FileWatch | undefined;
  /** The last refusal and the state of its files, so that a signal and a poll log it once. */
  #refused = "";

  /** Reads the files. Throws a `CertificateError` where they cannot be used. */
  constructor(files: TlsFiles, log: Log) {
    this.#files = files;
    this.#log = log;
    this.#current = readSet(files);
    // A process may have been told otherwise by NODE_OPTIONS (S-25).
    tls.DEFAULT_MIN_VERSION = "TLSv1.2";
    tls.DEFAULT_MAX_VERSION = "TLSv1.3";
  }

  /** Credentials that always present and trust what was read last. */
  get credentials(): ServerCredentials {
    const isMutual = this.#files.clientCaPath !== undefined;
    // The types of grpc-js 1.14 name the two providers the other way round than it takes them:
    // the first is asked for the identity. The one provider stands for both.
    return experimental.createCertificateProviderServerCredentials(
      this,
      isMutual ? this : null,
      isMutual,
    );
  }

  /** The ends of the certificates in use, `server` and `client-ca`, in seconds since 1970. */
  get expiries(): ReadonlyMap<string, number> {
    return this.#current.expiries;
  }

  /** Follows the files from now on. */
  start(): void {
    this.#watch ??= watchFiles(pathsOf(this.#files), POLL_MS, () => {
      this.reload();
    });
    // They may have changed since they were read.
    this.reload();
  }

  /** Ends following the files. */
  stop(): void {
    this.#watch?.stop();
  }

  /** Reads the files again. Never throws: files that cannot be used change nothing. */
  reload(): void {
    try {
      const next = readSet(this.#files);
      if (isSame(next, this.#current)) return;
      this.#current = next;
      for (const listener of this.#identityListeners) listener(identityOf(next));
      for (const listener of this.#caListeners) listener(caOf(next));
      this.#log.info({ path: this.#files.certPath }, "the TLS certificates were reloaded");
    } catch (error) {
      const why =
        error instanceof CertificateError
          ? error.message
          : "an unexpected error occurred while loading the files";
      const refused = `${why}\n${stateOf(pathsOf(this.#files))}`;
      if (refused === this.#refused) return;
      this.#refused = refused;
      this.#log.error(
        { why },
        "could not reload the TLS certificates; the previous ones stay in use until the files are fixed",
      );
    }
  }

  addCaCertificateListener(listener: CaListener): void {
    this.#caListeners.add(listener);
    // Not at once: grpc-js has not noted yet whom it would tell.
    process.nextTick(() => {
      listener(caOf(this.#current));
    });
  }

  removeCaCertificateListener(listener: CaListener): void {
    this.#caListeners.delete(listener);
  }

  addIdentityCertificateListener(listener: IdentityListener): void {
    this.#identityListeners.add(listener);
    process.nextTick(() => {
      listener(identityOf(this.#current));
    });
  }

  removeIdentityCertificateListener(listener: IdentityListener): void {
    this.#identityListeners.delete(listener);
  }
}

function pathsOf({ certPath, keyPath, clientCaPath }: TlsFiles): readonly string[] {
  return [certPath, keyPath, ...(clientCaPath === undefined ? [] : [clientCaPath])];
}

function identityOf({ cert, key }: CertificateSet): experimental.IdentityCertificateUpdate {
  return { certificate: cert, privateKey: key };
}

function caOf({ ca }: CertificateSet): experimental.CaCertificateUpdate | null {
  return ca === undefined ? null : { caCertificate: ca };
}

function readSet({ certPath, keyPath, clientCaPath }: TlsFiles): CertificateSet {
  const { cert, key } = readIdentity(certPath, keyPath);
  const ca = clientCaPath === undefined ? undefined : readCertificates(clientCaPath);
  refuseExpired(cert, certPath);
  // A chain ends with its first certificate. A bundle keeps old authorities beside their successors.
  const expiries = new Map([["server", Math.min(...expiriesOf(cert))]]);
  if (ca !== undefined) expiries.set("client-ca", Math.max(...expiriesOf(ca)));
  return { cert, key, ca, expiries };
}

function expiriesOf(pem: Buffer): number[] {
  const found = pem.toString("latin1").match(CERTIFICATE) ?? [];
  return found.map((each) => Date.parse(new X509Certificate(each).validTo) / 1000);
}

/**
 * Reads a certificate and its key, both in PEM. Throws a `CertificateError` where one cannot be
 * read, or the key is another certificate's. No message has a part of the key.
 */
export function readIdentity(certPath: string, keyPath: string): { cert: Buffer; key: Buffer } {
  const cert = readCertificates(certPath);
  const key = readPemFile(keyPath, "PRIVATE KEY");
  try {
    // Throws where the key is another certificate's.
    tls.createSecureContext({ cert, key });
  } catch {
    throw new CertificateError(
      `Cannot use ${certPath} with ${keyPath}: the private key is unusable or does not match ` +
        "the certificate",
    );
  }
  return { cert, key };
}

/**
 * Refuses a certificate that has expired: nobody would accept it. One that is not valid
 * yet is not refused: clocks differ, and nothing would have the file read again when its
 * time has come.
 */
function refuseExpired(cert: Buffer, path: string): void {
  const { validTo } = new X509Certificate(cert);
  if (Date.parse(validTo) <= systemClock.wallMs()) {
    throw new CertificateError(
      `Cannot use ${path}: its certificate expired at ${validTo}; renew it`,
    );
  }
}

/**
 * Reads one or more certificates in PEM. Throws a `CertificateError` where there is none,
 * and where one of them cannot be read: Node would go on with those before it, without an
 * error, and turn away whoever the others vouch for.
 */
export function readCertificates(path: string): Buffer {
  const pem = readPemFile(path, "CERTIFICATE");
  const text = pem.toString("latin1");
  const found = text.match(CERTIFICATE) ?? [];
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

function isSame(a: CertificateSet, b: CertificateSet): boolean {
  return a.cert.equals(b.cert) && a.key.equals(b.key) && isSameCa(a.ca, b.ca);
}

function isSameCa(a: Buffer | undefined, b: Buffer | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.equals(b);
}
