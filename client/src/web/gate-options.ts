import type { Clock } from "../base/clock.js";
import type { Logger } from "../base/logger.js";
import {
  callback,
  flag,
  type Kind,
  listOf,
  matching,
  name,
  narrowing,
  oneOf,
  within,
  withMethods,
} from "../options/kinds.js";
import { nested, readOptions, type Shape } from "../options/read-options.js";
import type { PresentedBinding, Requirements } from "../validating/validate-options.js";
import { REQUIREMENTS, VALIDATE } from "../validating/validate-shapes.js";
import { csrfSecrets } from "./csrf.js";
import type { ImportedCookie } from "./imported-cookie.js";
import { COOKIE, type CookieOptions } from "./session-cookies.js";

/** The options of every adapter. `Native` is the request of its framework. */
export interface GateOptions<Native> {
  readonly cookie?: CookieOptions;
  readonly csrf?: CsrfOptions<Native>;
  /** Replaces the tokens in cookies from time to time. It needs the role `issuer`. @default never */
  readonly rotation?: RotationOptions<Native>;
  /** The old cookie that is exchanged where a request has no token. It needs the role `issuer`. */
  readonly imported?: ImportedCookie;
  /** The `clientId` of the sessions that are created here. */
  readonly clientId?: string;
  /** Names the tenant of a request, one of the client's. @default the client's only one */
  readonly tenantId?: (request: Native) => string;
  /** Says what the framework does not know of the device, such as its address behind a proxy. */
  readonly binding?: (request: Native) => PresentedBinding;
  /**
   * The fate of a request whose token cannot be checked. With `continue` only the routes that
   * require a session answer 503; the others have none, and `validation` says why. @default "refuse"
   */
  readonly whenUnavailable?: "refuse" | "continue";
  /** Is told of failures that no handler sees, such as that of a periodic rotation. @default none */
  readonly logger?: Logger;
  /** The source of time, for tests. */
  readonly clock?: Clock;
}

/** The defence against requests of other sites. Their origin is checked without any option. */
export interface CsrfOptions<Native> {
  /** Turns on CSRF tokens: 1 to 4 secrets of at least 32 bytes, of which the first signs. */
  readonly secrets?: readonly string[];
  /** Other origins whose pages may send requests, such as `https://app.example.com`. */
  readonly trustedOrigins?: readonly string[];
  /** Says that a request has a defence of its own, as the answer of an identity provider has. */
  readonly exempt?: (request: Native) => boolean;
}

/** The periodic rotation of tokens. */
export interface RotationOptions<Native> {
  /** The age at which a token is replaced, in ms: at least 60,000, and longer than any request. */
  readonly everyMs: number;
  /** Chooses the requests that rotate: those answered within the policy's grace. @default GET */
  readonly when?: (request: Native) => boolean;
}

/** The demands of a route on a session. Without any it has to be valid and have a subject. */
export interface Rule extends Requirements {
  /** The clients, at least one, of which the session must be. */
  readonly audienceClientIds?: readonly string[];
  /** True if a visitor's session is enough. @default false */
  readonly allowAnonymous?: boolean;
}

const RULE: Shape<Rule> = {
  ...REQUIREMENTS,
  audienceClientIds: VALIDATE.audienceClientIds,
  allowAnonymous: flag,
};

/** Reads a rule. Throws `InvalidArgumentError` for a demand that is misspelt, or given and missing. */
export function readRule(given: Rule = {}): Rule {
  return readOptions(given, RULE);
}

/** Reads the options of a gate. Throws `InvalidArgumentError`. */
export function readGateOptions<Native>(given: GateOptions<Native>): GateOptions<Native> {
  const origin = matching(
    /^[a-z-]+:\/\/[\d.:[\]_a-z-]+$/,
    "lower-case origins without a path, such as https://app.example.com",
  );
  return readOptions<GateOptions<Native>>(given, {
    cookie: nested(COOKIE),
    csrf: nested<CsrfOptions<Native>>({
      secrets: narrowing(csrfSecrets),
      trustedOrigins: listOf(origin, 0, 256),
      exempt: callback(),
    }),
    rotation: having<RotationOptions<Native>>(["everyMs"], {
      everyMs: within(60_000, Number.MAX_SAFE_INTEGER, "ms"),
      when: callback(),
    }),
    imported: having<ImportedCookie>(["name", "idOf"], {
      name: matching(/^[\w.-]{1,64}$/, "1 to 64 letters, digits, underscores, dots or hyphens"),
      idOf: callback(),
      keep: flag,
      domain: matching(/^[\d.a-z-]{1,253}$/, "a lower-case domain name"),
    }),
    clientId: name,
    tenantId: callback(),
    binding: callback(),
    whenUnavailable: oneOf({ refuse: true, continue: true }),
    logger: withMethods<Logger>("a logger with info and warn methods", ["info", "warn"]),
    clock: withMethods<Clock>("a Clock", ["monotonicMs"]),
  });
}

/** Makes the kind of an object in which some options cannot be left out. */
function having<Options>(
  required: readonly (keyof Options & string)[],
  shape: Shape<Options>,
): Kind<Options> {
  return (given, option) => {
    const read = nested(shape)(given, option);
    for (const key of required) shape[key](read[key], `${option}.${key}`);
    return read;
  };
}
