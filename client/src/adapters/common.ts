// The names that every adapter exports.
export { followStream } from "../web/follow-stream.js";
export type { CsrfOptions, GateOptions, RotationOptions, Rule } from "../web/gate-options.js";
export { expressSessionCookie, type ImportedCookie } from "../web/imported-cookie.js";
export { delegationHeaders, delegationToken, forwardingHeaders } from "../web/outgoing-calls.js";
export { type RefusalCode, SessionRefusal } from "../web/refusal.js";
export type {
  Issued,
  LoginOptions,
  RenewOptions,
  RequestSession,
  StartOptions,
} from "../web/request-session.js";
export type { CookieOptions } from "../web/session-cookies.js";
