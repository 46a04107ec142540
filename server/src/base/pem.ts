import { UnreadableFileError } from "./files.ts";
import { decodeText } from "./text.ts";

/**
 * The error for a file that does not contain the expected PEM. `why` completes a sentence that
 * begins with "it", and never quotes the file's content.
 */
export class PemError extends Error {
  override readonly name = "PemError";
  readonly why: string;

  constructor(why: string) {
    super(`Cannot use a PEM file: it ${why}`);
    this.why = why;
  }
}

const BINARY = "is binary (DER or PKCS#12), not PEM: convert it with openssl x509, pkey or pkcs12";

/**
 * Normalizes the encoding, line endings and indentation of a PEM file so that OpenSSL accepts it.
 * Throws a `PemError` if the file has no usable block with the given label.
 */
export function readPem(bytes: Buffer, label: "CERTIFICATE" | "PRIVATE KEY"): string {
  // Trimming each line also removes the byte-order marks of concatenated files.
  const lines = decodePem(bytes).split("\n");
  const pem = lines.map((line) => line.trim()).join("\n");
  // These are the dashes of a block in UTF-8, read as UTF-16. OpenSSL would skip the block.
  if (pem.includes("\u2d2d\u2d2d")) {
    throw new PemError("continues in UTF-8 after a part in UTF-16: save it all as UTF-8");
  }
  if (!pem.includes(`${label}-----`)) {
    throw new PemError(isDer(bytes) ? BINARY : `has no ${label} in PEM`);
  }
  if (label === "CERTIFICATE") return pem;
  if (/BEGIN ENCRYPTED PRIVATE KEY|^Proc-Type: ?4,ENCRYPTED/m.test(pem)) {
    throw new PemError(
      "is encrypted with a passphrase: write a decrypted copy with openssl pkey -in FILE -out COPY",
    );
  }
  if (pem.includes("BEGIN OPENSSH PRIVATE KEY")) {
    throw new PemError("is in OpenSSH format, not PKCS#8: make a key with openssl genpkey");
  }
  return pem;
}

function decodePem(bytes: Buffer): string {
  try {
    return decodeText(bytes, "a PEM file");
  } catch (error) {
    if (!(error instanceof UnreadableFileError)) throw error;
    throw new PemError(isDer(bytes) ? BINARY : error.why);
  }
}

/** DER and PKCS#12 begin with an ASN.1 sequence and, after its length, an integer or a sequence. */
function isDer(bytes: Buffer): boolean {
  const [tag, length = 0] = bytes;
  const inner = bytes[length < 0x80 ? 2 : 2 + length - 0x80];
  return tag === 0x30 && (inner === 0x02 || inner === 0x30);
}
