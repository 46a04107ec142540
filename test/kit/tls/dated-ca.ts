import { createIdentity, type Identity, signCertificate } from "./x509.ts";

export const DAY_MS = 86_400_000;

/** Day 0. Certificates have no fractions of a second. */
export const TODAY_MS = Math.floor(Date.now() / 1000) * 1000;

/** The first and the last day of a certificate, counted from today. */
export type Days = readonly [from: number, until: number];

/** A day as the expiry warnings write it. */
export function dateOf(day: number): string {
  return new Date(TODAY_MS + day * DAY_MS).toISOString().replace(".000", "");
}

function validity([from, until]: Days): { fromMs: number; untilMs: number } {
  return { fromMs: TODAY_MS + from * DAY_MS, untilMs: TODAY_MS + until * DAY_MS };
}

/** A CA in memory, whose own certificate can have any dates. */
export class DatedCa {
  readonly #identity: Identity;

  constructor(name = "dated") {
    this.#identity = createIdentity(name);
  }

  /** Returns a certificate of this CA. All of them have the same name and key. */
  certificate(days: Days = [-100, 3650], issuer: DatedCa = this): string {
    return signCertificate(this.#identity, issuer.#identity, validity(days));
  }

  issue(names: string, days: Days): { readonly cert: string; readonly key: string } {
    const identity = createIdentity("leaf");
    return {
      cert: signCertificate(identity, this.#identity, { names, ...validity(days) }),
      key: identity.privateKey.export({ type: "pkcs8", format: "pem" }),
    };
  }
}
