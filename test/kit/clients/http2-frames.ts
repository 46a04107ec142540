// Builds raw HTTP/2 frames, for test clients that misbehave in ways that no library allows.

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

/** The meaning of a bit depends on the frame type. */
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
  const header = Buffer.alloc(9);
  header.writeUIntBE(payload.length, 0, 3);
  header.writeUInt8(TYPES[type], 3);
  header.writeUInt8(flags, 4);
  header.writeUInt32BE(stream, 5);
  return Buffer.concat([header, payload]);
}

/** The largest flow-control window that HTTP/2 allows. */
export const WINDOW_MAX = 2 ** 31 - 1;

export function windowUpdate(stream: number, bytes: number): Buffer {
  const payload = Buffer.alloc(4);
  payload.writeUInt32BE(bytes);
  return frame("WINDOW_UPDATE", { stream, payload });
}

/** Makes a SETTINGS frame; INITIAL_WINDOW_SIZE is setting 4. */
export function settings(values: readonly (readonly [number, number])[]): Buffer {
  const payload = Buffer.concat(
    values.map(([id, value]) => {
      const setting = Buffer.alloc(6);
      setting.writeUInt16BE(id);
      setting.writeUInt32BE(value, 2);
      return setting;
    }),
  );
  return frame("SETTINGS", { payload });
}

/** Encodes headers as HPACK literals, without indexing or Huffman coding. */
export function headerBlock(headers: Readonly<Record<string, string>>): Buffer {
  return Buffer.concat(
    Object.entries(headers).flatMap(([name, value]) => [
      Buffer.from([0]),
      literal(name),
      literal(value),
    ]),
  );
}

/** Encodes the request headers of a gRPC call. */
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

/** Prefixes a message with gRPC's compression flag and length. */
export function grpcMessage(message: Uint8Array, isCompressed = false): Buffer {
  const header = Buffer.alloc(5);
  header.writeUInt8(isCompressed ? 1 : 0, 0);
  header.writeUInt32BE(message.length, 1);
  return Buffer.concat([header, message]);
}
