openapi: 3.1.0
info:
  title: Coatcheck edge
  version: "1"
  description: Validates sessions for reverse proxies and services, using the SDK's cache. A proxy may expose /v1/me, /v1/logout and /.well-known/jwks.json to users, each by its exact path. Never expose the other operations to users.
paths:
  /v1/auth/{rule}:
    get:
      operationId: authorize
      description: Decides whether a proxy may forward a request (forward-auth). The proxy sends the original request's headers, with any HTTP method and no body. An empty rule name selects proxy.default_rule. With cors, a preflight from a trusted origin gets 200 without an identity.
      security: &user [{ cookie: [] }, { bearer: [] }, {}]
      parameters:
        - &rule {
            name: rule,
            in: path,
            required: true,
            schema: &text { type: string },
            description: The name of a rule in the edge's configuration file.,
          }
        - {
            name: redirect,
            in: query,
            schema: *text,
            description: A flag without a value. It asks for a 302 instead of a 401 with x-coatcheck-login.,
          }
        - {
            name: credentials,
            in: query,
            schema: *text,
            description: A flag without a value. It asks for the cookie and authorization headers even without strip_token.,
          }
        - {
            name: path,
            in: query,
            schema: *text,
            description: The edge ignores the query from this parameter on. Envoy appends the client's path here.,
          }
        - {
            name: X-Forwarded-Method,
            in: header,
            required: true,
            schema: *text,
            description: The HTTP method of the original request. proxy.method_header names a header to use instead.,
          }
        - {
            name: X-Forwarded-Host,
            in: header,
            schema: *text,
            description: The Host header of the original request. The CSRF check compares it with Origin. proxy.url_header names a header with the whole URL to use instead of this header and X-Forwarded-Uri.,
          }
        - {
            name: X-Forwarded-For,
            in: header,
            schema: *text,
            description: The edge uses the last address in this list as the client's IP address. proxy.address_header names a header to use instead.,
          }
        - {
            name: X-Forwarded-Uri,
            in: header,
            schema: *text,
            description: The path and query of the original request. The edge never uses it to select a rule. A login redirect needs it.,
          }
      responses:
        "400": { description: X-Forwarded-Uri does not begin with a slash. }
        "200":
          description: The proxy may forward the request. Every x-session header is present and percent-encoded, and is empty if it has no value.
          headers:
            x-session-id: { schema: *text, description: The public session id. }
            x-session-subject:
              { schema: *text, description: The user's id. Empty if the user is not logged in. }
            x-session-tenant: { schema: *text, description: The tenant that owns the session. }
            x-session-client:
              {
                schema: *text,
                description: The id of the application that the session was created for.,
              }
            x-session-aal:
              { schema: *text, description: The authenticator assurance level from 0 to 3. }
            x-session-amr:
              {
                schema: *text,
                description: A comma-separated list of the authentication methods used.,
              }
            x-session-auth-time:
              {
                schema: *text,
                description: The time of the user's last authentication in Unix seconds.,
              }
            x-session-actor:
              {
                schema: *text,
                description: The party that acts on the user's behalf during impersonation.,
              }
            x-session-attributes:
              {
                schema: *text,
                description: The session attributes that the rule lists. They are encoded as a query string.,
              }
            x-session-assertion:
              {
                schema: *text,
                description: A signed JWT that describes the session. Empty unless the rule has an audience.,
              }
            x-session-stale:
              {
                schema: *text,
                description: Has the value true if the session could not be confirmed and the rule's max_stale_on_error accepted it. Otherwise empty.,
              }
            set-cookie:
              {
                schema: *text,
                description: Cookies that the proxy must forward to the client with any status. Each is also sent in one of the headers x-coatcheck-cookie-1 to x-coatcheck-cookie-4.,
              }
            x-coatcheck-credentials:
              {
                schema: *text,
                description: Has the value replace if strip_token or the credentials flag applies. The proxy must then replace the request's Cookie and Authorization headers with those of this response. It must remove any that the response lacks.,
              }
            cookie: { schema: *text, description: The cookies for the service. }
            authorization: { schema: *text, description: The Authorization header for the service. }
            x-envoy-auth-headers-to-remove:
              { schema: *text, description: Names those of the two headers that are left out. }
        "302":
          description: A browser navigated without a valid session. This needs login.url and the redirect flag.
          headers:
            location: { schema: *text, description: The login URL with the return path. }
        "401": &unauthorized
          description: The request has no valid session, so the user must log in. For a browser navigation, /v1/auth puts the URL for a login redirect into x-coatcheck-login.
          content:
            application/json:
              schema: &refusal { $ref: "#/components/schemas/Refusal" }
              example: { code: no-token, message: Please log in. }
        "403": &forbidden
          description: The session does not meet the rule's requirements, the request failed the CSRF check, or it has a delegation token that the rule refuses.
          content:
            application/json:
              schema: *refusal
              example: { code: authentication-too-old, message: Please confirm who you are. }
        "503": &unavailable
          description: The edge could not check the session, the rule does not exist, or the proxy omitted a required header or the address for a session that is bound to one. Do not log the user out; retry after the delay in Retry-After.
          content:
            application/json:
              schema: *refusal
              example:
                {
                  code: unavailable,
                  message: Your session cannot be checked right now. Please try again.,
                }
  /v1/validate/{rule}:
    post:
      operationId: validate
      description: Validates a token for a service that has no proxy in front of it.
      parameters: [*rule]
      requestBody:
        description: The token and the device that presented it. A rule with accept_delegation also takes a delegation token, and the value of its coatcheck-signed-session header as signed_session. The body is limited to 16 KiB.
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [token]
              additionalProperties: false
              properties:
                {
                  token: *text,
                  ip_address: &optional { type: [string, "null"] },
                  user_agent: *optional,
                  signed_session: *optional,
                }
            example: { token: cc1_…, ip_address: 203.0.113.7 }
      responses:
        "200": &answer
          description: The request meets the rule. The session field is null if the rule makes a session optional and the request has no valid one.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Answer" }
              example:
                session:
                  {
                    sid: 0a…,
                    sub: ada,
                    tenant: acme,
                    client_id: web,
                    aal: 1,
                    amr: [pwd],
                    attributes: {},
                  }
        "400": { description: The body does not match the schema or exceeds 16 KiB. }
        "413": { description: The body is larger than 1 MiB. The connection is closed. }
        "401": *unauthorized
        "403": *forbidden
        "503": *unavailable
  /v1/me/{rule}:
    get:
      operationId: me
      description: Returns the current user's session. The response never includes a signed assertion.
      security: *user
      parameters: [*rule]
      responses: { "200": *answer, "401": *unauthorized, "403": *forbidden, "503": *unavailable }
    options:
      operationId: mePreflight
      description: &preflight Answers a CORS preflight. With cors, this endpoint's responses and all refusals of /v1/auth have CORS headers for an origin in csrf.trusted_origins.
      parameters: [*rule]
      responses: &preflighted
        "204": { description: The origin may send the request with credentials. }
        "405": { description: CORS is off or this is not a preflight from a trusted origin. }
  /v1/logout/{rule}:
    post:
      operationId: logout
      description: Revokes the session and clears its cookie, even if the session does not meet the rule's requirements.
      security: *user
      parameters: [*rule]
      responses:
        "204": { description: The session was revoked or the request had no active session. }
        "403": *forbidden
        "503": *unavailable
    options:
      operationId: logoutPreflight
      description: *preflight
      parameters: [*rule]
      responses: *preflighted
  /.well-known/jwks.json:
    get:
      operationId: keys
      description: Returns the public keys for verifying signed assertions.
      responses:
        "200": { description: A JWK Set (RFC 7517). }
  /healthz:
    get:
      operationId: health
      description: Checks that the edge process is running. It succeeds even if the authority is unreachable.
      responses:
        "200": { description: The edge is running. }
  /livez:
    get:
      operationId: liveness
      description: Checks that the edge process is running. The --health listener serves it too.
      responses:
        "200": { description: The edge is running. }
  /readyz:
    get:
      operationId: readiness
      description: Checks that the edge can validate sessions. The --health listener serves it too.
      responses:
        "200": { description: The edge is ready for traffic. }
        "503":
          {
            description: "The edge cannot validate sessions or is shutting down. The body names the cause in plain text.",
          }
components:
  securitySchemes:
    cookie: { type: apiKey, in: cookie, name: __Host-session }
    bearer: { type: http, scheme: bearer }
  schemas:
    Refusal:
      type: object
      description: Explains why a request was rejected. /v1/auth also returns it in the x-coatcheck-refusal header.
      required: [code, message]
      properties: { code: *text, message: *text }
    Answer:
      type: object
      required: [session]
      properties:
        assertion: *text
        session:
          type: [object, "null"]
          required: [sid, tenant, client_id, aal, amr, attributes]
          properties:
            sid: *text
            sub:
              { type: string, description: The user's id. It is omitted for an anonymous session. }
            tenant: *text
            client_id: *text
            aal: { type: integer }
            amr: { type: array, items: *text }
            auth_time:
              {
                type: integer,
                description: The time of the user's last authentication in Unix seconds.,
              }
            act: { type: object, properties: { sub: *text } }
            attributes: { type: object, additionalProperties: *text }
            stale:
              {
                type: boolean,
                description: Present and true if the session could not be confirmed and the rule's max_stale_on_error accepted it.,
              }
