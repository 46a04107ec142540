import {
  createECDH,
  createPrivateKey,
  createPublicKey,
  createSecretKey,
  hkdfSync,
  type KeyObject,
} from "node:crypto";

import { type Recipient, recipientOf } from "@coatcheck/proto/internal/signed-session";

/** The order of the group of P-256. */
const ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/**
 * The keys of signed sessions that follow from one delegation key (P-161). They include the
 * deployment id, so that deployments that share a key file accept nothing from each other.
 */
export class DerivedKeys {
  readonly deploymentId: string;
  readonly privateKey: KeyObject;
  /** In DER, as SubjectPublicKeyInfo. */
  readonly publicKey: Buffer;
  readonly #delegationKey: KeyObject;
  /** Only configured callers are added. */
  readonly #recipients = new Map<string, Recipient>();

  constructor(delegationKey: KeyObject, deploymentId: string) {
    this.#delegationKey = delegationKey;
    this.deploymentId = deploymentId;
    this.privateKey = privateKeyOf(this.#derive("signing", 48));
    this.publicKey = createPublicKey(this.privateKey).export({ format: "der", type: "spki" });
  }

  recipient(callerName: string): Recipient {
    const recipient =
      this.#recipients.get(callerName) ??
      recipientOf(createSecretKey(this.#derive(`decryption\n${callerName}`, 32)));
    this.#recipients.set(callerName, recipient);
    return recipient;
  }

  #derive(purpose: string, length: number): Buffer {
    const info = `coatcheck signed session 1\n${purpose}`;
    return Buffer.from(hkdfSync("sha256", this.#delegationKey, this.deploymentId, info, length));
  }
}

/** Makes a P-256 key from extra random bits, as in FIPS 186-5, appendix A.2.1. */
function privateKeyOf(seed: Buffer): KeyObject {
  const scalar = (BigInt(`0x${seed.toString("hex")}`) % (ORDER - 1n)) + 1n;
  const d = Buffer.from(scalar.toString(16).padStart(64, "0"), "hex");
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(d);
  const point = curve.getPublicKey();
  const [x, y] = [point.toString("base64url", 1, 33), point.toString("base64url", 33)];
  const key = { kty: "EC", crv: "P-256", x, y, d: d.toString("base64url") };
  return createPrivateKey({ format: "jwk", key });
}
