/** Reads a body as UTF-8. Stops and returns `undefined` once it exceeds `bytesMax`. */
export async function readText(
  body: AsyncIterable<Uint8Array | string> | null,
  bytesMax: number,
): Promise<string | undefined> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of body ?? []) {
    bytes += Buffer.byteLength(chunk);
    if (bytes > bytesMax) return undefined;
    chunks.push(Buffer.from(chunk));
  }
  return Buffer.concat(chunks).toString();
}
