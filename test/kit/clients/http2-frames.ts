/*
 * Makes frames of HTTP/2 byte by byte, for clients that do what no library does: read nothing,
 * or send what is of no use.
 */

/** The bytes that a client begins with. */
export const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

const TYPES = {
  DATA: 0,
  HEADERS: 1,
  RST_STREAM: 3,
  SETTINGS: 4,
  PING: 6,
  WINDOW_UPDATE: 8,
  CONTINUATION: 9,
} as const;

/** Flags of frames; a frame of another type may read the same bit in its own way. */
export const FLAGS = { END_STREAM: 1, ACK: 1, END_HEADERS: 4 } as const;

/** Makes one frame. `stream` is 0 for the connection itself. */
export function frame(
  type: keyof typeof TYPES,
  {
    stream = 0,
    flags = 0,
    payload = Buffer.alloc(0),
  }: {
    readonly stream?: number;
    readonly flags?: number;
    readonly payload?: Buffer;
  } = {},
): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt8(TYPES[type], 3);
  head.writeUInt8(flags, 4);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

/** The largest window there is. */
export const WINDOW_MAX = 2 ** 31 - 1;

/** Makes a frame that lets the other end send that much more. */
export function windowUpdate(stream: number, bytes: number): Buffer {
  const payload = Buffer.alloc(4);
  payload.writeUInt32BE(bytes);
  return frame("WINDOW_UPDATE", { stream, payload });
}

/** Makes a SETTINGS frame; INITIAL_WINDOW_SIZE is setting 4. */
export function settings(values: readonly (readonly [number, number])[]): Buffer {
  const payload = Buffer.concat(
    values.map(([id, value]) => {
      const one = Buffer.alloc(6);
      one.writeUInt16BE(id);
      one.writeUInt32BE(value, 2);
      return one;
    }),
  );
  return frame("SETTINGS", { payload });
}

/** Encodes headers plainly: no table and no Huffman code. */
export function headerBlock(headers: Readonly<Record<string, string>>): Buffer {
  return Buffer.concat(
    Object.entries(headers).flatMap(([name, value]) => [
      Buffer.from([0]),
      literal(name),
      literal(value),
    ]),
  );
}

/** The head of a gRPC call. */
export function callHeaders(path: string): Buffer {
  return headerBlock({
    ":method": "POST",
    ":scheme": "http",
    ":authority": "localhost",
    ":path": path,
    "content-type": "application/grpc",
    te: "trailers",
  });
}

function literal(text: string): Buffer {
  const bytes = Buffer.from(text);
  if (bytes.length < 127) return Buffer.concat([Buffer.from([bytes.length]), bytes]);
  const length = [127];
  let rest = bytes.length - 127;
  for (; rest >= 128; rest = Math.floor(rest / 128)) length.push((rest % 128) + 128);
  return Buffer.concat([Buffer.from([...length, rest]), bytes]);
}

/** A message as gRPC frames it. */
export function grpcMessage(message: Uint8Array, isCompressed = false): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt8(isCompressed ? 1 : 0, 0);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}
