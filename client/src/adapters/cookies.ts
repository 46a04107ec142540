// The parts of the adapters, for code that reads and writes headers itself.
export { CsrfTokens, isCrossOrigin } from "../web/csrf.js";
export {
  type CookieKind,
  type CookieOptions,
  readBearerToken,
  SessionCookies,
} from "../web/session-cookies.js";
