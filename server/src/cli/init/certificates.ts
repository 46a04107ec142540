// @peculiar/x509 needs this polyfill to be loaded first.
import "reflect-metadata";

import { createPrivateKey, KeyObject, type webcrypto, X509Certificate } from "node:crypto";
import { isIP } from "node:net";

import * as x509 from "@peculiar/x509";

import { systemClock } from "../../base/clock.ts";
import { randomBase62 } from "../../base/random.ts";

/*
 * Issues and renews a setup's certificates. Only commands that need it may load this module,
 * because the library is slow to load and changes the global `Reflect`.
 */

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const DAY_MS = 86_400_000;
const CA_DAYS = 3650;

/** Certificates are backdated, in case the clock of another machine is behind. */
const CLOCK_SKEW_MS = 3_600_000;

/** A certificate and its private key, both in PEM format. */
export interface Identity {
  readonly cert: string;
  readonly key: string;
}

/** A Redis node or Sentinel also presents its certificate as a client, so it is a peer. */
const USAGES = {
  server: [x509.ExtendedKeyUsage.serverAuth],
  client: [x509.ExtendedKeyUsage.clientAuth],
  peer: [x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth],
};

interface Renewal {
  /** By default, the certificate keeps its lifetime. */
  readonly days?: number | undefined;
  /** The names and addresses to add. */
  readonly hosts?: readonly string[];
}

export class SetupCa {
  readonly #certificate: x509.X509Certificate;
  readonly #key: webcrypto.CryptoKey;

  static async create(): Promise<SetupCa> {
    const keys = await generateKeys();
    const certificate = await x509.X509CertificateGenerator.createSelfSigned({
      ...validUntil(daysFromNow(CA_DAYS)),
      // With a unique name, a certificate from another setup is reported as having an unknown issuer.
      name: `CN=Coatcheck CA ${randomBase62(8)}`,
      keys,
      signingAlgorithm: ALGORITHM,
      extensions: [
        new x509.BasicConstraintsExtension(true, 0, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      ],
    });
    return new SetupCa(certificate, keys.privateKey);
  }

  /** Rejects unless `cert` is self-signed, and `key` is its P-256 key. */
  static async open({ cert, key }: Identity): Promise<SetupCa> {
    const [root, privateKey] = [new X509Certificate(cert), createPrivateKey(key)];
    if (!root.checkPrivateKey(privateKey) || !root.verify(root.publicKey)) {
      throw new RangeError("The key does not belong to a root CA");
    }
    const der = privateKey.export({ type: "pkcs8", format: "der" });
    const signingKey = await crypto.subtle.importKey("pkcs8", der, ALGORITHM, true, ["sign"]);
    return new SetupCa(new x509.X509Certificate(cert), signingKey);
  }

  private constructor(certificate: x509.X509Certificate, key: webcrypto.CryptoKey) {
    this.#certificate = certificate;
    this.#key = key;
  }

  get identity(): Identity {
    return { cert: toPem(this.#certificate), key: keyToPem(this.#key) };
  }

  /** Returns the CA's certificate, extended if half its life is over, so that it is never urgent. */
  async extended(): Promise<string> {
    const isYoung = this.#certificate.notAfter > daysFromNow(CA_DAYS / 2);
    return isYoung ? this.identity.cert : await this.renew(this.identity.cert, { days: CA_DAYS });
  }

  async issue(
    usage: keyof typeof USAGES,
    names: readonly string[],
    notAfter: Date,
  ): Promise<Identity> {
    const keys = await generateKeys();
    const owner = { subject: [{ CN: names.slice(0, 1) }], publicKey: keys.publicKey };
    const cert = await this.#sign(notAfter, owner, [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(USAGES[usage]),
      withNames([], names),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(this.#certificate.publicKey),
    ]);
    return { cert, key: keyToPem(keys.privateKey) };
  }

  /** Signs a certificate again, with its key, its names and its other extensions. */
  async renew(pem: string, { days, hosts = [] }: Renewal): Promise<string> {
    const old = new x509.X509Certificate(pem);
    const extensions = old.extensions.map((extension) =>
      hosts.length > 0 && extension instanceof x509.SubjectAlternativeNameExtension
        ? withNames(extension.names.toJSON(), hosts)
        : extension,
    );
    const lifetimeMs = old.notAfter.getTime() - old.notBefore.getTime() - CLOCK_SKEW_MS;
    const notAfter = daysFromNow(days ?? Math.max(1, Math.round(lifetimeMs / DAY_MS)));
    return await this.#sign(
      notAfter,
      { subject: old.subjectName, publicKey: old.publicKey },
      extensions,
    );
  }

  async #sign(
    notAfter: Date,
    owner: { subject: x509.X509CertificateCreateParamsName; publicKey: x509.PublicKeyType },
    extensions: x509.Extension[],
  ): Promise<string> {
    const certificate = await x509.X509CertificateGenerator.create({
      ...validUntil(notAfter),
      ...owner,
      issuer: this.#certificate.subjectName,
      signingKey: this.#key,
      signingAlgorithm: ALGORITHM,
      extensions,
    });
    return toPem(certificate);
  }
}

/** A certificate holds whole seconds. */
export function daysFromNow(days: number): Date {
  return new Date(Math.floor(systemClock.wallMs() / 1000) * 1000 + days * DAY_MS);
}

function validUntil(notAfter: Date): Record<"notBefore" | "notAfter", Date> {
  return { notBefore: new Date(systemClock.wallMs() - CLOCK_SKEW_MS), notAfter };
}

function withNames(
  present: readonly x509.JsonGeneralName[],
  names: readonly string[],
): x509.Extension {
  const added = [...new Set(names)]
    .filter((name) => !present.some(({ value }) => value === name))
    .map<x509.JsonGeneralName>((value) => ({ type: isIP(value) === 0 ? "dns" : "ip", value }));
  return new x509.SubjectAlternativeNameExtension([...present, ...added]);
}

async function generateKeys(): Promise<webcrypto.CryptoKeyPair> {
  return await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
}

function toPem(certificate: x509.X509Certificate): string {
  return `${certificate.toString("pem")}\n`;
}

function keyToPem(key: webcrypto.CryptoKey): string {
  return KeyObject.from(key).export({ type: "pkcs8", format: "pem" });
}
