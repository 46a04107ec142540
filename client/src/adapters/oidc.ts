export {
  type LogoutHandler,
  backChannelLogout,
  type BackChannelLogoutOptions,
} from "../oidc/back-channel-logout.ts";
export { type IdTokenClaims, providerLogin } from "../oidc/provider-login.ts";
export {
  type RefreshCallOptions,
  type TokenRefresher,
  tokenRefresher,
  type TokenRefresherOptions,
} from "../oidc/token-refresher.ts";
