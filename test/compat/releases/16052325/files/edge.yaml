# The settings for routes, cookies and assertions.
tenant: acme
rules:
  public: { session: optional, csrf: false }
  visitor: { session: any, tenant: globex }
  user: { session: user, attributes: [theme], audience: shop }
  payment: { min_aal: 3, max_auth_age: 10m, required_amr: [otp], clients: [web] }
cookie:
  name: __Host-shop
  same_site: strict
  persistent: false
  recovery_path: /recover
  rotate_every: 1d
csrf: { trusted_origins: ["https://shop.example"], secret_files: [secret] }
express_session: { name: connect.sid, secret_files: [secret] }
assertions: { issuer: https://edge.example, key_files: [signing-key] }
cache_entries_max: 1000
