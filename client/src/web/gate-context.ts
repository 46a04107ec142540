import type { Arrivals } from "../base/arrival.ts";
import type { Clock } from "../base/clock.ts";
import type { Reporter } from "../base/reporter.ts";
import type { SessionClient } from "../session-client.ts";
import type { CsrfTokens } from "./csrf.ts";
import type { GateOptions } from "./gate-options.ts";
import type { RotationSchedule } from "./rotation-schedule.ts";
import type { SessionCookies } from "./session-cookies.ts";

/**
 * A framework-independent description of a request, which an adapter passes to `SessionGate.open`.
 */
export interface GateRequest<Native> {
  /** The framework's own request object. Option callbacks such as `tenantId` receive it. */
  readonly native: Native;
  /** The HTTP method, in upper case. */
  readonly method: string;
  /** The IP address that the request came from, if known. */
  readonly ipAddress: string | undefined;
  /**
   * Set this to `true` for a request that only carries a long-lived connection, as in Socket.IO's
   * long polling. Like a WebSocket handshake, it has its origin checked, needs no CSRF token and
   * never replaces the session token.
   */
  readonly isTransport?: boolean;
  /** Whether the request arrived over TLS. The gate reads a proxy's headers itself. */
  readonly isEncrypted?: boolean;
  /**
   * Set this to `true` if the browser may have its token in a cookie that this gate does not read.
   * A late use of the `imported` cookie is then not treated as theft.
   */
  readonly hasOtherCookie?: boolean;
  /** Returns a request header by its lower-case name. */
  readonly header: (name: string) => string | undefined;
  /** Returns the parsed form body, or a promise of it. It is called only to find a CSRF token. */
  readonly form?: () => unknown;
  /**
   * Registers a listener for the end of the response or its connection. If that has already
   * happened, it must call the listener immediately.
   */
  readonly onEnd: (listener: () => void) => void;
}

/**
 * The headers of a response that has not been sent yet. The Fetch API's `Headers` implements this.
 */
export interface ResponseHeaders {
  /** Returns whether the response already has the header. */
  has(name: string): boolean;
  /** Returns a header's value. With this method, the gate preserves `Cache-Control: no-transform`. */
  get?(name: string): unknown;
  /** Sets a header, replacing any existing value. */
  set(name: string, value: string): unknown;
  /** Adds a header value and keeps the existing ones. */
  append(name: string, value: string): unknown;
  /**
   * Returns the names of the response's headers. Without this method, the gate overrides only the
   * CDN caching headers that it knows by name.
   */
  keys?(): Iterable<string>;
}

/** The parts that all requests of a gate share. */
export interface GateContext<Native> {
  readonly sessions: SessionClient;
  readonly arrivals: Arrivals | undefined;
  readonly options: GateOptions<Native>;
  readonly clock: Clock;
  readonly cookies: SessionCookies;
  readonly csrfTokens: CsrfTokens | undefined;
  readonly reporter: Reporter;
  readonly schedule: RotationSchedule | undefined;
}
