openapi: 3.1.0
info:
  title: Coatcheck edge
  version: "1"
  description: Answers about sessions from the SDK's cache. A proxy may pass me, logout and the keys on to users, each by its exact path. The other operations are for proxies and services alone.
paths:
  /v1/auth/{rule}:
    get:
      operationId: authorize
      description: Forward-auth. The proxy sends the headers of its client's request, with any method and without a body.
      security: &user [{ cookie: [] }, { bearer: [] }, {}]
      parameters:
        - &rule {
            name: rule,
            in: path,
            required: true,
            schema: &text { type: string },
            description: A rule of the edge's file.,
          }
        - {
            name: X-Forwarded-Method,
            in: header,
            required: true,
            schema: *text,
            description: The client's method.,
          }
        - {
            name: X-Forwarded-Host,
            in: header,
            schema: *text,
            description: The client's Host. It is compared with Origin.,
          }
        - {
            name: X-Forwarded-For,
            in: header,
            schema: *text,
            description: The last address is taken for the client's.,
          }
        - {
            name: X-Forwarded-Uri,
            in: header,
            schema: *text,
            description: The client's target. It chooses nothing.,
          }
      responses:
        "400": { description: X-Forwarded-Uri does not begin with a slash. }
        "200":
          description: The request may go on. Every x-session header is there, percent-encoded, and empty where there is nothing to say.
          headers:
            x-session-id: { schema: *text, description: The public id. }
            x-session-subject: { schema: *text, description: The user. }
            x-session-tenant: { schema: *text, description: The tenant. }
            x-session-client:
              { schema: *text, description: The application that created the session. }
            x-session-aal: { schema: *text, description: The assurance level from 0 to 3. }
            x-session-amr:
              {
                schema: *text,
                description: The methods of authentication with commas between them.,
              }
            x-session-auth-time: { schema: *text, description: Its time in seconds since 1970. }
            x-session-actor: { schema: *text, description: The party that acts for the user. }
            x-session-attributes:
              { schema: *text, description: The rule's attributes as a query string. }
            x-session-assertion: { schema: *text, description: A JWT if the rule has an audience. }
            set-cookie:
              {
                schema: *text,
                description: For the client with any status. Each is repeated as x-coatcheck-cookie-1 to -4.,
              }
        "401": &unauthorized
          description: The user has to log in.
          content:
            application/json:
              schema: &refusal { $ref: "#/components/schemas/Refusal" }
              example: { code: no-token, message: Please log in. }
        "403": &forbidden
          description: The session does not meet the rule, or another site sent the request.
          content:
            application/json:
              schema: *refusal
              example: { code: authentication-too-old, message: Please confirm who you are. }
        "503": &unavailable
          description: Nobody could say, or there is no such rule. It is no logout. See Retry-After.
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
        description: The token, and the device that presented it. At most 16 KiB.
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [token]
              additionalProperties: false
              properties: { token: *text, ip_address: *text, user_agent: *text }
            example: { token: cc1_…, ip_address: 203.0.113.7 }
      responses:
        "200": &answer
          description: The session meets the rule. It is null where it is optional and there is none.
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
        "400": { description: The body is not as described. }
        "413": { description: The body is larger than 1 MiB. The connection is closed. }
        "401": *unauthorized
        "403": *forbidden
        "503": *unavailable
  /v1/me/{rule}:
    get:
      operationId: me
      description: Tells a user who they are. It hands out no assertion.
      security: *user
      parameters: [*rule]
      responses: { "200": *answer, "401": *unauthorized, "403": *forbidden, "503": *unavailable }
  /v1/logout/{rule}:
    post:
      operationId: logout
      description: Ends the session and clears its cookie. The rule's requirements need not be met.
      security: *user
      parameters: [*rule]
      responses:
        "204": { description: There is no session any more. }
        "403": *forbidden
        "503": *unavailable
  /.well-known/jwks.json:
    get:
      operationId: keys
      description: Lists the public keys of assertions.
      responses:
        "200": { description: A JWK Set (RFC 7517). }
  /healthz:
    get:
      operationId: health
      description: Says that the process answers, whether or not it reaches the authority.
      responses:
        "200": { description: It does. }
components:
  securitySchemes:
    cookie: { type: apiKey, in: cookie, name: __Host-session }
    bearer: { type: http, scheme: bearer }
  schemas:
    Refusal:
      type: object
      description: Forward-auth repeats it in the header x-coatcheck-refusal.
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
            sub: { type: string, description: Absent for a visitor's session. }
            tenant: *text
            client_id: *text
            aal: { type: integer }
            amr: { type: array, items: *text }
            auth_time: { type: integer, description: Seconds since 1970. }
            act: { type: object, properties: { sub: *text } }
            attributes: { type: object, additionalProperties: *text }
