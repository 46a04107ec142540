import { createHash } from "node:crypto";

/** One audit entry as it is stored in Redis. */
export interface ChainedEntry {
  readonly offset: string;
  /** The entry's chain hash, followed by its fields as JSON. */
  readonly text: string;
}

const CHAIN_LENGTH = 40;

/**
 * Finds the first entry whose hash does not follow from the previous entry of the same owner. An
 * owner is a pair of caller and tenant, and `lua/lib/audit.lua` computes the hashes. `entries` must
 * be one trail, oldest first. Each owner's first entry is trusted, because its predecessor may have
 * been deleted legitimately.
 *
 * This detects an entry that was edited, inserted or removed from the middle. It cannot detect an
 * attacker with write access who recomputes the whole chain.
 */
export function findChainBreak(entries: readonly ChainedEntry[]): ChainedEntry | undefined {
  const chains = new Map<string, string>();
  return entries.find(({ offset, text }) => {
    const chain = text.slice(0, CHAIN_LENGTH);
    const content = text.slice(CHAIN_LENGTH);
    const owner = ownerOf(content);
    const before = chains.get(owner);
    chains.set(owner, chain);
    return before !== undefined && chain !== sha1(before + offset + content);
  });
}

function sha1(text: string): string {
  return createHash("sha1").update(text).digest("hex");
}

/** Returns the key of an entry's owner. An unreadable entry gets an empty caller and tenant. */
function ownerOf(content: string): string {
  const { caller = "", tenant = "" } = readFields(content);
  return JSON.stringify([caller, tenant]);
}

function readFields(content: string): { readonly caller?: unknown; readonly tenant?: unknown } {
  try {
    const fields: unknown = JSON.parse(content);
    return typeof fields === "object" && fields !== null ? fields : {};
  } catch {
    return {};
  }
}
