import { createLocalJWKSet, errors, type JSONWebKeySet, type JWTVerifyGetKey } from "jose";

import { sleep, systemClock } from "../base/clock.ts";
import { fetchHttp1 } from "../base/fetch-http1.ts";
import { InvalidArgumentError } from "../base/invalid-argument.ts";
import { readText } from "../base/read-text.ts";
import { isPlainObject } from "../options/option-validators.ts";

const KEYS_MAX_AGE_MS = 600_000;
/** The minimum time between two fetches, because any sender can name an unknown key id. */
const COOLDOWN_MS = 1_000;
const FETCH_TIMEOUT_MS = 5_000;
const DOCUMENT_BYTES_MAX = 1_048_576;

const SAFE_URL = "an https URL, or an http URL on localhost, 127.0.0.1 or [::1]";

/** The provider's signing keys could not be fetched. The message names the cause. */
export class KeysUnavailableError extends Error {}

/** The source of the keys: `jwks`, else `jwksUrl`, else the issuer's discovery document. */
interface KeySource {
  readonly issuer: string;
  readonly jwksUrl?: string;
  readonly jwks?: object;
}

/** Returns the key lookup for `jwtVerify`. Throws an `InvalidArgumentError` for a bad source. */
export function providerKeys({ issuer, jwksUrl, jwks }: KeySource): JWTVerifyGetKey {
  if (jwks !== undefined) {
    if (jwksUrl !== undefined) throw new InvalidArgumentError("jwksUrl", "no value if jwks is set");
    return keySet(jwks, new InvalidArgumentError("jwks", "a JSON Web Key Set, { keys: […] }"));
  }
  if (!isSafeUrl(jwksUrl ?? issuer)) {
    throw new InvalidArgumentError(jwksUrl === undefined ? "issuer" : "jwksUrl", SAFE_URL);
  }
  return cached(async () => {
    const url = jwksUrl ?? (await discover(issuer));
    const document = await fetchJson(url, "the key set");
    return keySet(document, new KeysUnavailableError("the key set is malformed"));
  });
}

/**
 * Caches the keys, and reloads them for an unknown key id. Unlike jose's remote key set, it waits
 * for the cooldown instead of rejecting the token, because a provider might not send it again.
 */
function cached(load: () => Promise<JWTVerifyGetKey>): JWTVerifyGetKey {
  let current: { readonly keys: JWTVerifyGetKey; readonly untilMs: number } | undefined;
  let loading: Promise<JWTVerifyGetKey> | undefined;
  let nextLoadMs = -Infinity;

  async function reload(): Promise<JWTVerifyGetKey> {
    await sleep(systemClock, Math.max(0, nextLoadMs - systemClock.monotonicMs()), "keeps-alive");
    nextLoadMs = systemClock.monotonicMs() + COOLDOWN_MS;
    try {
      current = { keys: await load(), untilMs: systemClock.monotonicMs() + KEYS_MAX_AGE_MS };
      return current.keys;
    } finally {
      loading = undefined;
    }
  }

  return async (header, token) => {
    if (current !== undefined && systemClock.monotonicMs() < current.untilMs) {
      try {
        return await current.keys(header, token);
      } catch (error) {
        if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
      }
    }
    const keys = await (loading ??= reload());
    return await keys(header, token);
  };
}

async function discover(issuer: string): Promise<string> {
  const url = `${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`;
  const document = await fetchJson(url, "the discovery document");
  if (!isPlainObject(document) || document["issuer"] !== issuer) {
    throw new KeysUnavailableError("the discovery document's issuer is not the configured issuer");
  }
  const jwksUrl = document["jwks_uri"];
  if (typeof jwksUrl === "string" && isSafeUrl(jwksUrl)) return jwksUrl;
  throw new KeysUnavailableError(`the discovery document's jwks_uri is not ${SAFE_URL}`);
}

async function fetchJson(url: string, description: string): Promise<unknown> {
  let problem: string;
  try {
    const signal = AbortSignal.timeout(FETCH_TIMEOUT_MS);
    const response = await fetchHttp1(url, { signal, redirect: "manual" });
    const text = await readText(response.body, DOCUMENT_BYTES_MAX);
    if (response.status === 200 && text !== undefined) return JSON.parse(text);
    problem = response.status === 200 ? "it exceeds 1 MiB" : `HTTP status ${response.status}`;
  } catch (error) {
    problem = error instanceof SyntaxError ? "it is not JSON" : networkProblem(error);
  }
  throw new KeysUnavailableError(`cannot fetch ${description}: ${problem}`);
}

function networkProblem(error: unknown): string {
  const { name, cause } = error as { name?: unknown; cause?: { code?: unknown } };
  if (name === "TimeoutError") return `no response within ${FETCH_TIMEOUT_MS} ms`;
  return typeof cause?.code === "string" ? cause.code : "the connection failed";
}

function keySet(document: unknown, ifMalformed: Error): JWTVerifyGetKey {
  try {
    return createLocalJWKSet(document as JSONWebKeySet);
  } catch {
    throw ifMalformed;
  }
}

function isSafeUrl(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const { protocol, hostname } = new URL(text);
  const isLoopback = ["localhost", "127.0.0.1", "[::1]"].includes(hostname);
  return protocol === "https:" || (protocol === "http:" && isLoopback);
}
