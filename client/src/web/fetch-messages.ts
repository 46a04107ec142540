/*
 * Some frameworks let a handler respond by throwing. Next.js throws an error whose `digest`
 * describes the response. It has no public function that decodes one, so if the format changes, the
 * value counts as an ordinary error.
 */

const NEXT_REDIRECT = /^NEXT_REDIRECT;\w+;(.+);(30[378]);$/;
const NEXT_STATUS = /^NEXT_HTTP_ERROR_FALLBACK;(40[134])$/;

/** Returns the response that a thrown value stands for, or undefined if it is an ordinary error. */
export function thrownResponse(thrown: unknown): Response | undefined {
  if (thrown instanceof Response) {
    // A result of `fetch` is another server's response, and may be private. A used one cannot be sent.
    const isOwn = thrown.type === "default" && !thrown.bodyUsed && thrown.body?.locked !== true;
    return isOwn ? thrown : undefined;
  }
  const { digest } = Object(thrown) as { digest?: unknown };
  if (typeof digest !== "string") return undefined;
  if (digest === "NEXT_NOT_FOUND") return new Response(null, { status: 404 });
  const [, status] = NEXT_STATUS.exec(digest) ?? [];
  if (status !== undefined) return new Response(null, { status: Number(status) });
  const [, location, redirect] = NEXT_REDIRECT.exec(digest) ?? [];
  // A header cannot hold other characters, and a second exception would lose the cookies.
  if (location === undefined || /[^ -~\u0080-\u00ff]/.test(location)) return undefined;
  return new Response(null, { status: Number(redirect), headers: { location } });
}

/**
 * Returns a stand-in for the response that SvelteKit, React Router or Hono would build for a thrown
 * value. Their own can differ, as with an error page, so prefer to rethrow the value.
 */
export function approximateResponse(thrown: unknown): Response | undefined {
  const value = Object(thrown) as Record<string, unknown> & ResponseInit;
  const { status = 500, location, body, type, data, init, getResponse } = value;
  // An HTTP client's error has a status and a body too, which may be private.
  const keys = thrown instanceof Error ? "" : Object.keys(value).sort().join();
  try {
    if (keys === "location,status" && status >= 300 && status <= 308)
      return new Response(null, { status, headers: { location: String(location) } });
    if (keys === "body,status" && status >= 400) return Response.json(body, { status });
    if (type === "DataWithResponseInit") return Response.json(data, init ?? {});
    return typeof getResponse === "function" ? thrownResponse(getResponse.call(thrown)) : undefined;
  } catch {
    // The value is no valid response, and a second exception would lose the cookies.
    return undefined;
  }
}

/**
 * How many bytes of a form are searched for a CSRF token. The limit matters because they are read
 * before any check.
 */
const FORM_BYTES_MAX = 65_536;

/** Returns a reader for a request's headers, in which `host` defaults to the URL's host. */
export function headerReader(request: Request): (name: string) => string | undefined {
  return (name) =>
    request.headers.get(name) ?? (name === "host" ? new URL(request.url).host : undefined);
}

/** Reads the fields at the beginning of a URL-encoded form, and leaves the body to the handler. */
export async function peekForm(request: Request): Promise<Record<string, string>> {
  const type = request.headers.get("content-type") ?? "";
  if (!type.startsWith("application/x-www-form-urlencoded") || request.bodyUsed) return {};
  const reader = (request.clone().body as ReadableStream<Uint8Array> | null)?.getReader();
  let form = "";
  while (reader !== undefined && form.length < FORM_BYTES_MAX) {
    const { value } = await reader.read();
    if (value === undefined) break;
    form += Buffer.from(value.subarray(0, FORM_BYTES_MAX - form.length)).toString("latin1");
  }
  // Do not await this: cancelling a cloned body settles only after the original has been read too.
  reader?.cancel().catch(() => undefined);
  return Object.fromEntries(new URLSearchParams(form));
}
