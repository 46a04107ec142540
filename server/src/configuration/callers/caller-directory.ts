import { hash as hashOf, timingSafeEqual } from "node:crypto";

import type { Caller, Role } from "./caller.ts";
import type { PeerNames } from "./peer-names.ts";

/** A caller's configuration: its name, its permissions and the credentials that identify it. */
export interface CallerRecord {
  readonly name: string;
  readonly roles: readonly Role[];
  /** The tenants that the caller may access, or undefined for all. */
  readonly tenants: readonly string[] | undefined;
  /** The URI names of its client certificate. */
  readonly uris: readonly string[];
  /** The DNS names of its client certificate, in lower case. */
  readonly dnsNames: readonly string[];
  /** The SHA-256 of each of its service keys, in lower-case hex. */
  readonly serviceKeyHashes: readonly string[];
}

// 32 random bytes take 43 characters in base64 or base62, or 64 in hex. A shorter key has less
// entropy, so its plain SHA-256 hash might be brute-forced.
const SERVICE_KEY = /^[\w+/=-]{43,128}$/;

/**
 * Looks up callers by certificate or service key. It is immutable. A configuration reload builds a
 * new directory, so no call sees a partial update.
 *
 * A service key is 32 random bytes, so reversing its plain SHA-256 hash is as hard as guessing the
 * key. A slow hash would only give attackers a cheap way to consume CPU. Every hash is compared in
 * constant time, so timing reveals neither which one matched nor how closely.
 */
export class CallerDirectory {
  readonly byName: ReadonlyMap<string, Caller>;
  readonly #byUri = new Map<string, Caller>();
  readonly #byDnsName = new Map<string, Caller>();
  readonly #keys: { readonly hash: Buffer; readonly caller: Caller }[] = [];

  constructor(records: readonly CallerRecord[]) {
    const byName = new Map<string, Caller>();
    this.byName = byName;
    for (const record of records) {
      const caller: Caller = {
        name: record.name,
        roles: new Set(record.roles),
        tenants: record.tenants === undefined ? undefined : new Set(record.tenants),
      };
      byName.set(caller.name, caller);
      for (const uri of record.uris) this.#byUri.set(uri, caller);
      for (const name of record.dnsNames) this.#byDnsName.set(name, caller);
      for (const hash of record.serviceKeyHashes) {
        this.#keys.push({ hash: Buffer.from(hash, "hex"), caller });
      }
    }
  }

  /**
   * Returns the caller that a verified certificate identifies. Returns undefined if it matches no
   * caller, or more than one.
   */
  findByPeer({ uris, dnsNames }: PeerNames): Caller | undefined {
    const matches = new Set<Caller>();
    for (const uri of uris) add(matches, this.#byUri.get(uri));
    for (const name of dnsNames) add(matches, this.#byDnsName.get(name));
    const [caller] = matches;
    return matches.size === 1 ? caller : undefined;
  }

  findByServiceKey(key: string): Caller | undefined {
    if (!SERVICE_KEY.test(key)) {
      return undefined;
    }
    // Go through hex, because a digest returned as a Buffer needs an allocation that costs more
    // than the hash.
    const presented = Buffer.from(hashOf("sha256", key, "hex"), "hex");
    let found: Caller | undefined;
    for (const { hash, caller } of this.#keys) {
      if (timingSafeEqual(hash, presented)) found = caller;
    }
    return found;
  }
}

function add(callers: Set<Caller>, caller: Caller | undefined): void {
  if (caller !== undefined) callers.add(caller);
}
