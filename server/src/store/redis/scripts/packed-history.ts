import type { EarlierFacts } from "../../commands/session-record.js";

/**
 * The size of an entry's header as `update_session.lua` packs it: the version, the timestamp and
 * the length of the session data.
 */
const HEAD_BYTES = 20;

/** Decodes the earlier versions of a session's data. */
export function unpackHistory(packed: Buffer): EarlierFacts[] {
  const history: EarlierFacts[] = [];
  for (let at = 0; at < packed.length;) {
    const end = at + HEAD_BYTES + packed.readUInt32LE(at + 16);
    history.push({
      version: packed.readDoubleLE(at),
      updatedAtMs: packed.readDoubleLE(at + 8),
      facts: packed.subarray(at + HEAD_BYTES, end),
    });
    at = end;
  }
  return history;
}

/** Encodes the earlier versions of a session's data in the stored format. */
export function packHistory(history: readonly EarlierFacts[]): Buffer {
  return Buffer.concat(
    history.flatMap(({ version, updatedAtMs, facts }) => {
      const head = Buffer.alloc(HEAD_BYTES);
      head.writeDoubleLE(version, 0);
      head.writeDoubleLE(updatedAtMs, 8);
      head.writeUInt32LE(facts.length, 16);
      return [head, facts];
    }),
  );
}
