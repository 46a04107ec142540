// Transforms and selectors for a TcpProxy in front of Redis.

import type { Transform } from "./proxied-connection.ts";

/** The client names of a store's two main connections, for `stall` and `resetAll`. */
export const CALLS = "coatcheck-calls";
export const REVOCATIONS = "coatcheck-revocations";

/** Replaces a command, given as its words, before Redis receives it. */
export type Rewrite = (words: readonly string[]) => readonly string[];

/** Passes every command through `rewrite`. */
export function rewriteCommands(rewrite: Rewrite): Transform {
  return ({ toServer, toClient }) => ({
    fromServer: toClient,
    fromClient: respDecoder(({ strings }) => {
      toServer(encodeCommand(rewrite(strings)));
    }),
  });
}

export function encodeCommand(words: readonly string[]): Buffer {
  const strings = words.map((word) => `$${word.length}\r\n${word}\r\n`);
  return Buffer.from(`*${words.length}\r\n${strings.join("")}`, "latin1");
}

/**
 * Makes `redirect` keep the client's connection open, as Envoy's Redis proxy does. The proxy changes
 * servers when no reply is outstanding, so the client cannot detect the change.
 */
export function seamlessRedirect(): Transform {
  return ({ toServer, toClient, reconnect }) => {
    const queued: Buffer[] = [];
    let outstanding = 0;
    let isRedirecting = false;
    // The next server needs the client's HELLO to use the same protocol version.
    let hello: Buffer | undefined;
    let repliesToDrop = 0;
    function send(): void {
      if (isRedirecting) {
        if (outstanding > 0) return;
        isRedirecting = false;
        reconnect();
        if (hello !== undefined) queued.unshift(hello);
        repliesToDrop = hello === undefined ? 0 : 1;
      }
      outstanding += queued.length;
      for (const command of queued.splice(0)) toServer(command);
    }
    return {
      fromClient: respDecoder(({ bytes, strings }) => {
        if (strings[0]?.toUpperCase() === "HELLO") hello ??= bytes;
        queued.push(bytes);
        send();
      }),
      fromServer: respDecoder(({ bytes }) => {
        if (repliesToDrop > 0) repliesToDrop -= 1;
        else toClient(bytes);
        outstanding -= 1;
        send();
      }),
      redirect: () => {
        isRedirecting = true;
        send();
      },
    };
  };
}

/** One command or reply, and the bulk strings in it, decoded as Latin-1. */
interface RespValue {
  readonly bytes: Buffer;
  readonly strings: readonly string[];
}

/** Returns a function that takes chunks of a stream, and calls `onValue` for each complete value. */
export function respDecoder(onValue: (value: RespValue) => void): (chunk: Buffer) => void {
  let pending: Buffer = Buffer.alloc(0);
  return (chunk) => {
    pending = Buffer.concat([pending, chunk]);
    for (let value = decode(pending); value !== undefined; value = decode(pending)) {
      pending = pending.subarray(value.bytes.length);
      onValue(value);
    }
  };
}

/** The number of values per element of an array, a set and a map. */
const AGGREGATES: Readonly<Record<string, number>> = { "*": 1, "~": 1, "%": 2 };

/** Decodes the first value, or returns undefined if it is incomplete. */
function decode(bytes: Buffer): RespValue | undefined {
  const strings: string[] = [];
  let end = 0;
  for (let remaining = 1; remaining > 0; remaining -= 1) {
    const lineEnd = bytes.indexOf("\r\n", end);
    if (lineEnd < 0) return undefined;
    const type = bytes.toString("latin1", end, end + 1);
    const size = Number(bytes.toString("latin1", end + 1, lineEnd));
    end = lineEnd + 2;
    if ("$=!".includes(type) && size >= 0) {
      strings.push(bytes.toString("latin1", end, end + size));
      end += size + 2;
    } else if (size > 0) remaining += size * (AGGREGATES[type] ?? 0);
  }
  return end > bytes.length ? undefined : { bytes: bytes.subarray(0, end), strings };
}
