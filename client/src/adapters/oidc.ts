export {
  type LogoutHandler,
  backChannelLogout,
  type BackChannelLogoutOptions,
} from "../oidc/back-channel-logout.js";
export { type IdTokenClaims, providerLogin } from "../oidc/provider-login.js";
