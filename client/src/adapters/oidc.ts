export {
  type LogoutHandler,
  backChannelLogout,
  type BackChannelLogoutOptions,
} from "../oidc/back-channel-logout.js";
export { type IdTokenClaims, providerLogin } from "../oidc/provider-login.js";
export {
  type RefreshCallOptions,
  type TokenRefresher,
  tokenRefresher,
  type TokenRefresherOptions,
} from "../oidc/token-refresher.js";
