const encoder = new TextEncoder();

/** Truncates a string to at most `bytesMax` UTF-8 bytes without splitting a character. */
export function cutText(text: string, bytesMax: number): string {
  // A UTF-16 code unit takes at most 3 bytes, so most strings fit without being measured.
  if (text.length * 3 <= bytesMax) return text;
  if (text.length <= bytesMax && Buffer.byteLength(text) <= bytesMax) return text;
  // A code unit takes at least one byte, so nothing beyond the first `bytesMax` units can fit.
  const head = text.slice(0, bytesMax);
  return head.slice(0, encoder.encodeInto(head, new Uint8Array(bytesMax)).read);
}
