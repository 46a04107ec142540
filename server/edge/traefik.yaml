# Traefik on port 8080 asks the edge on 7480, for a service on 8000. Add your own address and TLS.
# It does less than the others: a dead edge is a 500, and no answer may be cached.
# See docs/operations/edge.md.
#
#     traefik --entrypoints.site.address=127.0.0.1:8080 --providers.file.filename=traefik.yaml

# prettier-ignore
http:
  # Traefik resolves dots and doubled slashes first, and sends the service the path that it matched.
  routers:
    # Paths that a service may still read as another route get 418. So does h2c: requests in it would pass unchecked.
    ambiguous: { priority: 3, rule: 'PathRegexp(`(?i)/\.\.|[;#\x5c\x00-\x1f]|%(2[35ef]|3b|5c)`) || HeaderRegexp(`Upgrade`, `(?i)h2c`)', service: noop@internal }
    public:    { priority: 2, rule: 'PathPrefix(`/public/`)', middlewares: [answer, public], service: service }
    payment:   { priority: 2, rule: 'PathRegexp(`(?i)^/payment`)', middlewares: [answer, payment], service: service }
    login:     { priority: 2, rule: 'Path(`/login`)', middlewares: [nobody], service: service }
    session:   { priority: 2, rule: 'PathRegexp(`^/(session/me|session/logout|\.well-known/jwks\.json)$`)', middlewares: [session], service: edge }
    user:      { priority: 1, rule: 'PathPrefix(`/`)', middlewares: [answer, user], service: service }

  middlewares:
    user:
      forwardAuth: &ask
        address: http://127.0.0.1:7480/v1/auth/user
        trustForwardHeader: false
        maxResponseBodySize: 65536
        # It deletes the client's headers that match, in any spelling, and then copies the edge's.
        authResponseHeadersRegex: (?i)^x.session[\W_]
        # The service cannot set these on a route that asks. Change them with the edge's cookie.name.
        addAuthCookiesToResponse: [__Host-session, __Host-session-csrf, __Secure-session-recovery, connect.sid]
    public:  { forwardAuth: { <<: *ask, address: "http://127.0.0.1:7480/v1/auth/public" } }
    payment: { forwardAuth: { <<: *ask, address: "http://127.0.0.1:7480/v1/auth/payment" } }
    # Nothing but forwardAuth deletes headers by a pattern.
    nobody:  { forwardAuth: { <<: *ask, address: "http://127.0.0.1:7480/healthz", addAuthCookiesToResponse: [none] } }
    session: { replacePathRegex: { regex: ^/session/(.*), replacement: /v1/$1/user } }
    answer:
      headers:
        customResponseHeaders:
          Cache-Control: no-store
          # These are for nginx, and would show the cookies to a page's scripts.
          X-Coatcheck-Cookie-1: ""
          X-Coatcheck-Cookie-2: ""
          X-Coatcheck-Cookie-3: ""
          X-Coatcheck-Cookie-4: ""
          X-Coatcheck-Refusal: ""

  services:
    service: { loadBalancer: { servers: [{ url: "http://127.0.0.1:8000" }] } }
    edge:    { loadBalancer: { servers: [{ url: "http://127.0.0.1:7480" }] } }
