# Traefik listens on port 8080, checks each request with the edge on port 7480, and forwards it to
# your service on port 8000. For production, set your own address and add TLS.
# Unlike the other samples, this one responds with 500 if the edge is down, and marks every checked
# response as no-store. See docs/operations/edge-proxy.md.
#
#     traefik --entrypoints.site.address=127.0.0.1:8080 --providers.file.filename=traefik.yaml

# prettier-ignore
http:
  # Traefik normalizes dot segments and double slashes first, and forwards the path that it matched.
  routers:
    # Respond with 418 to paths that the service could interpret as a different route. Do the same
    # for h2c upgrades, because later requests on that connection would not be checked.
    ambiguous: { priority: 3, rule: 'PathRegexp(`(?i)/\.\.|[;#\x5c\x00-\x1f]|%(2[35ef]|3b|5c)`) || HeaderRegexp(`Upgrade`, `(?i)h2c`)', service: noop@internal }
    public:    { priority: 2, rule: 'PathPrefix(`/public/`)', middlewares: [answer, public], service: service }
    payment:   { priority: 2, rule: 'PathRegexp(`(?i)^/payment`)', middlewares: [answer, payment], service: service }
    login:     { priority: 2, rule: 'Path(`/login`)', middlewares: [nobody], service: service }
    session:   { priority: 2, rule: 'PathRegexp(`^/(session/me|session/logout|\.well-known/jwks\.json)$`)', middlewares: [session], service: edge }
    user:      { priority: 1, rule: 'PathPrefix(`/`)', middlewares: [answer, user], service: service }

  middlewares:
    user:
      forwardAuth: &ask
        address: http://127.0.0.1:7480/v1/auth/user?redirect&credentials
        preserveLocationHeader: true
        # Traefik always replaces these headers, so ?credentials makes the edge always return them.
        authResponseHeaders: [Cookie, Authorization]
        # Keep this off behind a load balancer too, because a client could then forge the method.
        trustForwardHeader: false
        maxResponseBodySize: 65536
        # Traefik deletes the client's headers that match this pattern, and then copies the edge's.
        authResponseHeadersRegex: (?i)^x.session[\W_]
        # The service cannot set these cookies on a checked route. Update this list if you change
        # cookie.name, cookie.domain or cookie.secure in edge.yaml.
        addAuthCookiesToResponse: [__Host-session, __Host-session-csrf, __Secure-session-recovery, connect.sid]
    public:  { forwardAuth: { <<: *ask, address: "http://127.0.0.1:7480/v1/auth/public?redirect&credentials" } }
    payment: { forwardAuth: { <<: *ask, address: "http://127.0.0.1:7480/v1/auth/payment?redirect&credentials" } }
    # Strips identity headers without checking the session. Only forwardAuth can delete headers by
    # pattern.
    nobody:  { forwardAuth: { <<: *ask, address: "http://127.0.0.1:7480/healthz", authResponseHeaders: [none], addAuthCookiesToResponse: [none] } }
    session: { replacePathRegex: { regex: ^/session/(.*), replacement: /v1/$1/user } }
    answer:
      headers:
        customResponseHeaders:
          Cache-Control: no-store
          CDN-Cache-Control: no-store
          Cloudflare-CDN-Cache-Control: no-store
          Surrogate-Control: no-store
          # Remove the headers that the edge adds for nginx, because they would expose cookies to
          # page scripts.
          X-Coatcheck-Cookie-1: ""
          X-Coatcheck-Cookie-2: ""
          X-Coatcheck-Cookie-3: ""
          X-Coatcheck-Cookie-4: ""
          X-Coatcheck-Refusal: ""
          X-Coatcheck-Login: ""

  services:
    service: { loadBalancer: { servers: [{ url: "http://127.0.0.1:8000" }] } }
    edge:    { loadBalancer: { servers: [{ url: "http://127.0.0.1:7480" }] } }
