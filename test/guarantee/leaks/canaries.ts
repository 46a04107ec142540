/*
 * Searches data for known secrets. There are hundreds of megabytes and a million secrets, so the
 * search slides a 20-character window over every run of token characters and looks it up among the
 * secrets' prefixes. A secret has 43 base62 characters, so this also finds one that was truncated,
 * as in the slow log. Raw bytes have no alphabet, and are searched for one by one.
 */

const WINDOW = 20;
const RUN = /[0-9A-Za-z_-]{20,}/g;
const TOKEN_SHAPE = /cc[rd]?1_[0-9A-Za-z]{30,}|ccs1_[\w-]{30,}/g;
const FOUND_MAX = 20;

/** The offsets of a token's secret or MAC from its end, which is the checksum. */
const SECRET = [-49, -6] as const;

export class Canaries {
  readonly #windows = new Map<string, string>();
  readonly #raw: Buffer[] = [];

  get size(): number {
    return this.#windows.size;
  }

  /** A session, recovery or delegation token. */
  addToken(token: string): void {
    this.addText("a secret", token.slice(...SECRET));
  }

  /** Adds both ends of a signed session, which are random, without its prefix. */
  addSignedSession(value: string): void {
    this.addText("a signed session", value.slice("ccs1_".length));
    this.addText("a signed session", value.slice(-WINDOW));
  }

  /** Adds a key as `addBytes` does, and also as the SDK stores it and as JSON prints its bytes. */
  addKey(name: string, key: Uint8Array): void {
    const bytes = Buffer.from(key);
    this.addBytes(name, bytes);
    this.#raw.push(Buffer.from(bytes.toString("base64")), Buffer.from(bytes.join(",")));
  }

  /** `text` must have at least 20 base64url characters. */
  addText(name: string, text: string): void {
    if (text.length < WINDOW) throw new Error(`Cannot look for ${name}: it is too short`);
    this.#windows.set(text.slice(0, WINDOW), name);
  }

  /** Adds the bytes in raw, hexadecimal and base64 form. */
  addBytes(name: string, bytes: Buffer): void {
    this.addText(`${name} in hexadecimal`, bytes.toString("hex"));
    this.addText(`${name} in base64url`, bytes.toString("base64url"));
    const standard = bytes.toString("base64").replace(/[+/=].*$/s, "");
    if (standard.length >= WINDOW) this.addText(`${name} in base64`, standard);
    this.#raw.push(bytes);
  }

  /** Returns at most 20 matches. Decode binary data as latin1. */
  find(text: string): string[] {
    const found: string[] = [];
    for (const [token] of text.matchAll(TOKEN_SHAPE)) {
      found.push(`something like a token: ${token.slice(0, 12)}…`);
      if (found.length >= FOUND_MAX) return found;
    }
    for (const match of text.matchAll(RUN)) {
      const [run] = match;
      for (let at = 0; at + WINDOW <= run.length; at += 1) {
        const name = this.#windows.get(run.slice(at, at + WINDOW));
        if (name === undefined) continue;
        found.push(`${name} at ${match.index + at}: …${text.slice(match.index - 40, match.index)}`);
        if (found.length >= FOUND_MAX) return found;
      }
    }
    return found;
  }

  /** Like `find`, but also finds raw secrets. */
  findInBytes(bytes: Buffer): string[] {
    const raw = this.#raw.filter((each) => bytes.includes(each)).map(() => "raw bytes of a secret");
    return [...this.find(bytes.toString("latin1")), ...raw.slice(0, FOUND_MAX)];
  }
}
