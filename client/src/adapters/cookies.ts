// The adapters' building blocks, for code that handles the headers itself.
export { CsrfTokens, isCrossOrigin } from "../web/csrf.ts";
export {
  type CookieKind,
  type CookieOptions,
  readBearerToken,
  SessionCookies,
} from "../web/session-cookies.ts";
