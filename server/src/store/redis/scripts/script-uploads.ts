import type { Redis } from "ioredis";

/*
 * Records the scripts that each connection to a node has sent with SCRIPT LOAD.
 *
 * An upload counts from the moment it is sent. Redis runs a connection's commands in order, so a
 * second copy could not arrive sooner, and would only delay the calls behind it.
 */

interface Upload {
  /** The value of `uploadCount` after this upload was sent. */
  readonly number: number;
  readonly ended: Promise<void>;
}

const UPLOADS = new WeakMap<Redis, Map<Buffer, Upload>>();
let count = 0;

/** Returns the number of uploads that this process has sent so far. */
export function uploadCount(): number {
  return count;
}

/**
 * Loads a script into a node, unless its connection has already sent it. The first `outdated`
 * uploads of the process do not count. If this rejects, the next call sends the script again.
 */
export function upload(node: Redis, source: Buffer, outdated = 0): Promise<void> {
  const uploads = uploadsOf(node);
  const earlier = uploads.get(source);
  if (earlier !== undefined && earlier.number > outdated) return earlier.ended;
  async function send(): Promise<void> {
    try {
      await node.script("LOAD", source);
    } catch (error) {
      // After the driver's timeout, the script is still on its way.
      if (error instanceof Error && error.message === "Command timed out") return;
      uploads.delete(source);
      throw error;
    }
  }
  const ended = send();
  count += 1;
  uploads.set(source, { number: count, ended });
  return ended;
}

function uploadsOf(node: Redis): Map<Buffer, Upload> {
  let uploads = UPLOADS.get(node);
  if (uploads === undefined) {
    uploads = new Map();
    UPLOADS.set(node, uploads);
    // The next connection may lead to a restarted Redis, or to another one.
    node.once("close", () => UPLOADS.delete(node));
  }
  return uploads;
}
