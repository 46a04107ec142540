import type { IncomingMessage, ServerResponse } from "node:http";

import { systemClock } from "../base/clock.ts";
import { toSessionAuthorityError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { readText } from "../base/read-text.ts";
import { loggerOption } from "../options/logger-option.ts";
import { name, withMethods, numberInRange } from "../options/option-validators.ts";
import { readArgument, readOptions, type Schema } from "../options/read-options.ts";
import type { SessionClient } from "../session-client.ts";
import { type Failure, verifyLogoutToken } from "./logout-token.ts";
import { providerKeys } from "./provider-keys.ts";
import { refusalReporter } from "./refusal-reporter.ts";

/** The options of {@link backChannelLogout}. */
export interface BackChannelLogoutOptions {
  /** The provider's issuer identifier, exactly as in the `iss` claim of its ID tokens. */
  readonly issuer: string;
  /** Your application's client id at the provider. */
  readonly clientId: string;
  /**
   * The URL of the provider's signing keys. It must use https, or http on loopback. Defaults to the
   * `jwks_uri` in the issuer's discovery document.
   */
  readonly jwksUrl?: string;
  /** The provider's public keys as a JSON Web Key Set. If it is set, nothing is fetched. */
  readonly jwks?: {
    /** The keys. */
    readonly keys: readonly object[];
  };
  /**
   * How far the provider's clock may differ from this machine's, up to 300,000 ms. Defaults to
   * 60,000.
   */
  readonly clockToleranceMs?: number;
  /**
   * Receives a warning with the cause of each request that is not applied. Without a logger, the
   * cause is emitted as a process warning. Frequent repeats of a cause are reported as a count.
   */
  readonly logger?: Logger;
}

/**
 * The handler of a back-channel logout endpoint. It responds with 200 if the logout was applied, 400
 * if the request is invalid, and 503 if the provider's keys or the authority are unavailable.
 */
export interface LogoutHandler {
  /** Handles a request in Express or `node:http`, with or without a body parser before it. */
  (request: IncomingMessage, response: ServerResponse): void;
  /** Handles a Fetch API request. */
  readonly fetch: (request: Request) => Promise<Response>;
  /**
   * Handles a form that the framework has already read, such as Fastify's `request.body`. It can be
   * an object, a `URLSearchParams`, a string or a `Buffer`.
   */
  readonly form: (body: unknown) => Promise<Response>;
}

const OPTIONS: Schema<BackChannelLogoutOptions> = {
  issuer: name,
  clientId: name,
  jwksUrl: name,
  jwks: withMethods("a JSON Web Key Set", []),
  clockToleranceMs: numberInRange(0, 300_000, "ms"),
  logger: loggerOption,
};

const BODY_BYTES_MAX = 65_536;

/** The deadline is long, because a provider might not send a failed logout again. */
const REVOCATION = {
  reason: "user-logout",
  initiatingEntity: "system",
  reasonAdmin: "OpenID Connect back-channel logout",
  deadlineMs: 5_000,
} as const;

const NO_TOKEN: Failure = {
  kind: "invalid",
  cause: "the body must be a form of at most 64 KiB with one logout_token",
};

/** An HTTP response, independent of the framework. */
interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
}

/**
 * Creates the handler for OpenID Connect Back-Channel Logout 1.0. It verifies the provider's logout
 * token and revokes the sessions that were created with a matching `provider`. The client needs the
 * `revoker` role. Throws an `InvalidArgumentError` for a missing or invalid option.
 */
export function backChannelLogout(
  sessions: SessionClient,
  given: BackChannelLogoutOptions,
): LogoutHandler {
  const client = withMethods("a client from createSessionClient()", ["revokeProviderSessions"]);
  readArgument(sessions, "sessions", client);
  const options = readOptions(given, OPTIONS);
  const expected = {
    issuer: name(options.issuer, "issuer"),
    clientId: name(options.clientId, "clientId"),
    clockToleranceMs: options.clockToleranceMs ?? 60_000,
    keys: providerKeys(options),
  };
  const report = refusalReporter(options.logger, systemClock);

  async function apply(token: string): Promise<Failure | undefined> {
    const verified = await verifyLogoutToken(token, expected);
    if (verified.kind !== "valid") return verified;
    return await sessions
      .revokeProviderSessions(verified.logout, REVOCATION)
      .then(() => undefined, revocationFailure);
  }

  async function handle(token: string | undefined): Promise<Reply> {
    const failure = token === undefined ? NO_TOKEN : await apply(token);
    if (failure !== undefined) report(failure);
    return replyTo(failure);
  }

  async function form(body: unknown): Promise<Response> {
    const reply = await handle(tokenIn(body));
    return new Response(reply.body, reply);
  }

  async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { status, headers, body } = await handle(await tokenOf(request));
    // Close the connection instead of reading the rest of an oversized body.
    if (!request.complete) response.setHeader("connection", "close");
    response.writeHead(status, headers).end(body);
  }

  return Object.assign(
    (request: IncomingMessage, response: ServerResponse) => {
      // The sender went away, or another handler has responded. Neither may end the process.
      serve(request, response).catch(() => response.destroy());
    },
    {
      form,
      fetch: async (request: Request) => await form(await readText(request.body, BODY_BYTES_MAX)),
    },
  );
}

async function tokenOf(request: IncomingMessage & { body?: unknown }): Promise<string | undefined> {
  const parsed = tokenIn(request.body);
  if (parsed !== undefined || request.readableEnded) return parsed;
  return tokenIn(await readText(request.iterator({ destroyOnReturn: false }), BODY_BYTES_MAX));
}

function tokenIn(body: unknown): string | undefined {
  const isText = typeof body === "string" || Buffer.isBuffer(body);
  const fields = isText ? new URLSearchParams(body.toString()) : body;
  const [token, ...others]: unknown[] =
    fields instanceof URLSearchParams
      ? fields.getAll("logout_token")
      : [(fields as { logout_token?: unknown } | null | undefined)?.logout_token];
  const isUsable = typeof token === "string" && token.length <= BODY_BYTES_MAX;
  return isUsable && others.length === 0 ? token : undefined;
}

function revocationFailure(thrown: unknown): Failure {
  const { reason } = toSessionAuthorityError(thrown);
  if (reason === "invalid-field") {
    return { kind: "invalid", cause: "the session authority does not accept the token's claims" };
  }
  const hint = reason === "caller-not-allowed" ? "; this service needs the revoker role" : "";
  return { kind: "unavailable", cause: `the revocation failed (${reason})${hint}` };
}

function replyTo(failure: Failure | undefined): Reply {
  const headers = { "cache-control": "no-store" };
  if (failure === undefined) return { status: 200, headers, body: null };
  const isInvalid = failure.kind === "invalid";
  const error = isInvalid ? "invalid_request" : "temporarily_unavailable";
  return {
    status: isInvalid ? 400 : 503,
    headers: { ...headers, "content-type": "application/json" },
    body: JSON.stringify({ error, error_description: failure.cause }),
  };
}
