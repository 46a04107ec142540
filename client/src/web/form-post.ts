import { createHash } from "node:crypto";

import { isCrossOrigin } from "./csrf.ts";
import type { GateRequest } from "./gate-context.ts";
import { SessionRefusal } from "./refusal.ts";

/*
 * A cross-site POST carries no SameSite=Lax or Strict cookie. The relay page repeats the POST from
 * the application's own origin, so that the browser sends them.
 */

const FORM_BYTES_MAX = 262_144;
const FIELDS_MAX = 64;
/** Marks the repeated POST, so that it is never relayed in a loop. */
const MARKER = "coatcheck_relayed";

/** A field named `submit` would hide the form's own method. */
const SCRIPT = "HTMLFormElement.prototype.submit.call(document.forms[0])";
const SCRIPT_HASH = createHash("sha256").update(SCRIPT).digest("base64");

const PAGE_HEADERS = {
  "content-type": "text/html; charset=utf-8",
  "cache-control": "no-store",
  // No `form-action`, because Chromium also applies it to the callback's redirect.
  "content-security-policy": `default-src 'none'; script-src 'sha256-${SCRIPT_HASH}'; base-uri 'none'; frame-ancestors 'none'`,
  // Under `no-referrer`, the repeated POST would have `Origin: null`.
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
};

/** A response that is independent of any framework. */
interface RelayResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** True for a form that a browser has posted from another origin. */
export function needsRelay({
  method,
  header,
}: Pick<GateRequest<unknown>, "method" | "header">): boolean {
  const isForm = /^application\/x-www-form-urlencoded\b/i.test(header("content-type") ?? "");
  return method === "POST" && isForm && isCrossOrigin(header, []);
}

/** Reads a form's body and returns the page that posts it again, or a refusal. */
export async function relayResponse(
  body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<RelayResponse> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.length;
    if (bytes > FORM_BYTES_MAX) return tooLarge();
    chunks.push(chunk);
  }
  const form = new URLSearchParams(Buffer.concat(chunks).toString());
  if (form.size > FIELDS_MAX) return tooLarge();
  if (form.has(MARKER)) {
    const refusal = new SessionRefusal("cross-origin");
    const headers = { ...refusal.headers, "content-type": "application/json" };
    return { status: refusal.status, headers, body: JSON.stringify(refusal) };
  }
  form.set(MARKER, "1");
  return { status: 200, headers: PAGE_HEADERS, body: pageOf(form) };
}

/** The form has no `action`, so it can only go to the URL that received it. */
function pageOf(form: URLSearchParams): string {
  const inputs = [...form].map(
    ([name, value]) => `<input type="hidden" name="${escape(name)}" value="${escape(value)}">`,
  );
  return [
    '<!doctype html><html lang="en"><title>Logging in</title>',
    `<form method="post">${inputs.join("")}<button>Continue</button></form>`,
    `<script>${SCRIPT}</script></html>`,
  ].join("\n");
}

function escape(text: string): string {
  return text.replace(/["&'<>]/g, (character) => `&#${character.charCodeAt(0)};`);
}

function tooLarge(): RelayResponse {
  return {
    status: 413,
    headers: { "content-type": "text/plain; charset=utf-8", "cache-control": "no-store" },
    body: `The form must have at most ${FIELDS_MAX} fields and ${FORM_BYTES_MAX} bytes.`,
  };
}
