import { randomFillSync } from "node:crypto";

const ID_BYTES = 24;

/** Random bytes for many ids, because each call of the generator has a high fixed cost. */
const pool = Buffer.alloc(128 * ID_BYTES);
let used = pool.length;

/** Returns a new `req.sessionID`, in express-session's format. */
export function randomId(): string {
  if (used === pool.length) {
    randomFillSync(pool);
    used = 0;
  }
  used += ID_BYTES;
  return pool.toString("base64url", used - ID_BYTES, used);
}
