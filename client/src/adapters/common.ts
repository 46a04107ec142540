// The names that every adapter exports.
export { followStream } from "../web/follow-stream.ts";
export type { CsrfOptions, GateOptions, RotationOptions, Rule } from "../web/gate-options.ts";
export { expressSessionCookie, type ImportedCookie } from "../web/imported-cookie.ts";
export { delegationHeaders, delegationToken, forwardingHeaders } from "../web/outgoing-calls.ts";
export { type RefusalCode, SessionRefusal } from "../web/refusal.ts";
export type {
  Issued,
  LoginOptions,
  RenewOptions,
  RequestSession,
  StartOptions,
} from "../web/request-session.ts";
export type { CookieOptions } from "../web/session-cookies.ts";
