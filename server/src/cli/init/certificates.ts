// @peculiar/x509 needs this polyfill to be loaded first.
import "reflect-metadata";

import { KeyObject, type webcrypto } from "node:crypto";
import { isIP } from "node:net";

import * as x509 from "@peculiar/x509";

import { randomBase62 } from "../../base/random.js";

/*
 * Issues trial certificates. Import this module lazily, because the library is slow to load and
 * changes the global `Reflect`.
 */

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** A certificate and its private key, both in PEM format. */
export interface Identity {
  readonly cert: string;
  readonly key: string;
}

/** The period in which all certificates of a CA are valid. */
interface Validity {
  readonly notBefore: Date;
  readonly notAfter: Date;
}

export interface TrialCa extends Identity {
  /** Issues a certificate for host names and IP addresses. It is valid for one usage only. */
  issue(usage: "serverAuth" | "clientAuth", names: readonly string[]): Promise<Identity>;
}

export async function createCa(validity: Validity): Promise<TrialCa> {
  const keys = await generateKeys();
  const ca = await x509.X509CertificateGenerator.createSelfSigned({
    ...validity,
    // With a unique name, a certificate from another setup is reported as having an unknown issuer.
    name: `CN=Coatcheck trial CA ${randomBase62(8)}`,
    keys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return {
    ...toPem(ca, keys),
    issue: async (usage, names) => {
      const leafKeys = await generateKeys();
      const cert = await x509.X509CertificateGenerator.create({
        ...validity,
        subject: [{ CN: names.slice(0, 1) }],
        issuer: ca.subjectName,
        publicKey: leafKeys.publicKey,
        signingKey: keys.privateKey,
        signingAlgorithm: ALGORITHM,
        extensions: [
          new x509.BasicConstraintsExtension(false, undefined, true),
          new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
          new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage[usage]]),
          new x509.SubjectAlternativeNameExtension(
            names.map<x509.JsonGeneralName>((value) => ({
              type: isIP(value) === 0 ? "dns" : "ip",
              value,
            })),
          ),
          await x509.SubjectKeyIdentifierExtension.create(leafKeys.publicKey),
          await x509.AuthorityKeyIdentifierExtension.create(keys.publicKey),
        ],
      });
      return toPem(cert, leafKeys);
    },
  };
}

async function generateKeys(): Promise<webcrypto.CryptoKeyPair> {
  return await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
}

function toPem(cert: x509.X509Certificate, { privateKey }: webcrypto.CryptoKeyPair): Identity {
  const key = KeyObject.from(privateKey).export({ type: "pkcs8", format: "pem" });
  return { cert: `${cert.toString("pem")}\n`, key: key.toString() };
}
