// Keeps express-session in the state that the replacement had at the same step. A difference then
// shows in one request only, and the comparison can go on after it.

import { createHmac, randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";

import session from "express-session";

import { SECRET } from "./deployment.ts";
import type { Exchange } from "./exchange.ts";
import type { Jar } from "./jar.ts";
import type { OldStore } from "./old-store.ts";
import type { Program, RequestStep } from "./program.ts";
import type { Entry } from "./run.ts";
import { dataOf } from "./session-application.ts";

/** A stored session. */
export interface Found {
  readonly id: string;
  readonly data: object | undefined;
  readonly maxAge: number | null | undefined;
}

/** Returns the session that a request has loaded. An id that no earlier request had is a new one. */
export function foundBy({ first }: Exchange, earlier: readonly Entry[]): Found | undefined {
  const { sessionID: id = "", data, maxAge } = first ?? {};
  return earlier.some(({ exchange }) => exchange?.ids.has(id) === true)
    ? { id, data, maxAge }
    : undefined;
}

/** False if a request may lack the browser's session although that session is live. */
export function showsSession({ step, first }: Exchange): boolean {
  const { context, isElsewhere, transport } = step;
  // The user may have logged in from the other address.
  if (first?.validation?.kind === "invalid" && first.validation.outcome === "binding-mismatch")
    return false;
  return context === "same-origin" && !isElsewhere && transport === "http";
}

interface Original {
  readonly program: Program;
  readonly oldStore: OldStore;
  readonly jar: Jar;
}

export class Follower {
  /** Gives new sessions the ids that they had on the replacement. */
  readonly genid = (): string => this.#newIds.shift() ?? randomUUID();
  readonly #leader: readonly Entry[];
  readonly #original: Original;
  #newIds: string[] = [];

  constructor(leader: readonly Entry[], original: Original) {
    this.#leader = leader;
    this.#original = original;
  }

  /** Returns the session that a request would find, and replaces it with the replacement's. */
  async before(index: number): Promise<{ found: Found | undefined; withholds?: true }> {
    const { exchange, found: wanted } = this.#leader[index] ?? {};
    if (exchange === undefined) throw new Error("The two runs have different steps");
    this.#newIds = [...exchange.ids].filter((id) => id !== wanted?.id);
    const found = await this.#find(exchange.step.context);
    if (isDeepStrictEqual(found, wanted)) return { found };
    if (wanted !== undefined) await this.#store(wanted, this.#leader[index - 1]?.cookieLeftMs);
    else if (!showsSession(exchange)) return { found, withholds: true };
    else await this.#original.oldStore.destroy(found?.id ?? "");
    return { found };
  }

  /** Counts the request as activity, and gives the cookie its lifetime on the replacement. */
  async after(index: number): Promise<Pick<Entry, "isStored">> {
    const { exchange, cookieLeftMs: leftMs = 0 } = this.#leader[index] ?? {};
    const stored = await this.#find("same-origin");
    // An explicit save or a copied cookie would otherwise apply the expiry of an earlier save.
    if (stored !== undefined && stored.id === exchange?.last?.sessionID)
      await this.#store(stored, leftMs, exchange.last.maxAge);
    this.#original.jar.expireIn(leftMs);
    return { isStored: stored !== undefined };
  }

  async #find(context: RequestStep["context"]): Promise<Found | undefined> {
    const { jar, oldStore } = this.#original;
    const id = /=s%3A([^.]+)\./.exec(jar.headers(context).cookie)?.[1];
    if (id === undefined) return undefined;
    const record = (await oldStore.get(id)) as { cookie: { originalMaxAge: number | null } } | null;
    return record ? { id, data: dataOf(record), maxAge: record.cookie.originalMaxAge } : undefined;
  }

  /** The record expires after `idleMs`, which differs if a handler has changed only `maxAge`. */
  async #store(
    { id, data, maxAge = null }: Found,
    cookieLeftMs = Infinity,
    idleMs = maxAge,
  ): Promise<void> {
    const { program, oldStore, jar } = this.#original;
    const { name, sameSite } = program;
    const isSecure = program.oldStore === "none";
    const cookie = {
      maxAge: idleMs === 0 ? maxAge : idleMs,
      originalMaxAge: maxAge,
      ...(isSecure && { secure: true, sameSite }),
    };
    await oldStore.set(id, { ...data, cookie: Object.assign(new session.Cookie(), cookie) });
    const signature = createHmac("sha256", SECRET).update(id).digest("base64").replace(/=+$/, "");
    const attributes = isSecure ? `; Secure; SameSite=${sameSite}` : "";
    jar.store(
      [`${name}=${encodeURIComponent(`s:${id}.${signature}`)}${attributes}`],
      "same-origin",
    );
    jar.expireIn(cookieLeftMs > 0 ? cookieLeftMs : Infinity);
  }
}
