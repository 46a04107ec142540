import { signedSessionLengthMax } from "@coatcheck/proto/internal/signed-session";
import { expect } from "vitest";

import { CHAIN, SIGNED_HEADER, type startSigning } from "./signed-sessions.ts";

type Headers = Record<string, string>;

/** 2 KiB of names and values, in many headers because HTTP/2 counts 32 more bytes for each. */
export const OTHER_HEADERS: Headers = Object.fromEntries(
  Array.from({ length: 16 }, (_, index) => [`x-other-${index.toString(16)}`, "~".repeat(119)]),
);

/**
 * Audiences of 16 services. The token of the first is almost the longest that allows a signed
 * session of the full length. The second shortens it.
 */
export const AUDIENCES = [
  { names: "ordinary", audience: audienceOf(20) },
  { names: "the longest", audience: audienceOf(64) },
];

function audienceOf(nameLength: number): string[] {
  const others = Array.from({ length: 14 }, (_, index) => `${index}`.padEnd(nameLength, "s"));
  return [...CHAIN.audience, ...others];
}

/**
 * Grows the session's attribute `notes` until its signed session has the greatest length that this
 * audience allows. Returns the gateway's headers with `OTHER_HEADERS`, and the attribute's size.
 */
export async function largestHeaders(
  { gateway, headersOf, session, token }: Awaited<ReturnType<typeof startSigning>>,
  audience = CHAIN.audience,
): Promise<{ headers: Headers; bytes: number }> {
  async function resize(bytes: number) {
    await gateway.update(session.sessionId, { set: { notes: "x".repeat(bytes) } });
    const headers = await headersOf(token, { audience });
    const { authorization = "", [SIGNED_HEADER]: signed = "" } = headers;
    const lengthMax = signedSessionLengthMax(authorization.length - "Bearer ".length);
    return { headers, bytes, free: bytesIn(lengthMax) - bytesIn(signed.length) };
  }
  const { headers, bytes, free } = await resize(1_000 + (await resize(1_000)).free);
  expect(free).toBe(0);
  return { headers: { ...headers, ...OTHER_HEADERS }, bytes };
}

function bytesIn(signedSessionLength: number): number {
  return Math.floor(((signedSessionLength - "ccs1_".length) * 3) / 4);
}
