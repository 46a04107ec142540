# The settings for browsers and proxies.
tenant: acme
rules: { user: {} }
cookie: { domain: shop.example, partitioned: true, secure: true, same_site: none }
csrf: { trusted_origins: ["https://app.example"] }
express_session: { secret_files: [secret], domain: shop.example }
cors: true
login: { url: /login, return_parameter: next }
strip_token: true
proxy:
  method_header: X-Forwarded-Method
  url_header: X-Original-URL
  address_header: X-Real-IP
  default_rule: user
