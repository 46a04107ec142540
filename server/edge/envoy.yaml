# Envoy listens on port 8080, checks each request with the edge on port 7481 (gRPC), and forwards it
# to your service on port 8000. The session and key endpoints go to the edge's HTTP port, 7480.
# For production, set your own address and add TLS.
#
#     envoy -c envoy.yaml

# prettier-ignore
static_resources:
  listeners:
  - address: { socket_address: { address: 127.0.0.1, port_value: 8080 } }
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: site
          use_remote_address: true
          # Behind load balancers, uncomment this line and enter their number.
          # xff_num_trusted_hops: 1
          # The routes to the service have no total timeout, because it would cut server-sent events.
          # A response ends if it is silent for this long.
          stream_idle_timeout: 300s
          common_http_protocol_options: { headers_with_underscores_action: DROP_HEADER }
          upgrade_configs: [{ upgrade_type: websocket }]

          route_config:
            request_headers_to_add:
            - { header: { key: x-forwarded-method, value: "%REQ(:METHOD)%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
            - { header: { key: x-forwarded-host, value: "%REQ(:AUTHORITY)%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
            - { header: { key: x-forwarded-for, value: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
            virtual_hosts:
            - name: site
              domains: ["*"]
              # The default rule, for routes that do not set their own.
              typed_per_filter_config:
                edge:
                  "@type": &per_route type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
                  check_settings: { context_extensions: { rule: user } }
              routes:
              # Reject paths that the service could interpret as a different route than Envoy does.
              # \C matches any byte, even in invalid UTF-8.
              - match: { safe_regex: { regex: '(?i)\C*(//|/\.([./]|$)|[;#\x5c]|%([01]|2[5d-f]|3[\db]|[46][^0]|5[\dacf]|7[\da]))\C*' } }
                direct_response: { status: 400 }
                typed_per_filter_config: &unasked { edge: { "@type": *per_route, disabled: true } }

              - match: { prefix: /public/ }
                route: &service { cluster: service, timeout: 0s }
                typed_per_filter_config:
                  edge: { "@type": *per_route, check_settings: { context_extensions: { rule: public } } }
              - match: { prefix: /payment, case_sensitive: false }
                route: *service
                typed_per_filter_config:
                  edge: { "@type": *per_route, check_settings: { context_extensions: { rule: payment } } }
              # The service sets the session cookie on this route. Skip the check, so that a cookie
              # from the edge cannot overwrite it.
              - match: { path: /login }
                route: *service
                typed_per_filter_config: *unasked
              - match: { safe_regex: { regex: '/session/(me|logout)|/\.well-known/jwks\.json' } }
                route:
                  cluster: edge_http
                  timeout: 5s
                  regex_rewrite: { pattern: { regex: '^/session/(.*)' }, substitution: '/v1/\1/user' }
                typed_per_filter_config: *unasked
              - match: { prefix: / }
                route: *service

          http_filters:
          # Before the check, strip identity headers that the client sent, with any separator.
          - name: strip
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                request_mutations: &identity
                - remove_on_match: { key_matcher: { safe_regex: { regex: 'x[\W_]session[\W_].*' } } }
                request_trailers_mutations: *identity
          - name: edge
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              grpc_service:
                envoy_grpc: { cluster_name: edge_grpc }
                timeout: 5s
                # The address that Envoy trusts. The check itself names only the TCP peer.
                initial_metadata: [{ key: x-coatcheck-client-address, value: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%" }]
              # Keep several Cookie headers apart.
              encode_raw_headers: true
              failure_mode_allow: false
              status_on_error: { code: ServiceUnavailable }
          - name: router
            typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }

          # If the edge does not respond, return the same 503 response that the edge uses.
          local_reply_config:
            mappers:
            # With cors, list your trusted origins here too, so that they can read this response.
            - filter:
                extension_filter:
                  name: edge_failed_for_listed_origin
                  typed_config:
                    "@type": &cel type.googleapis.com/envoy.extensions.access_loggers.filters.cel.v3.ExpressionFilter
                    expression: >-
                      request.headers['origin'] in ['https://app.invalid'] &&
                      (response.code_details == 'ext_authz_error' || xds.cluster_name == 'edge_http')
              status_code: 503
              headers_to_add:
              - &retry { header: { key: retry-after, value: "1" } }
              - &no_store { header: { key: cache-control, value: no-store } }
              - &vary { header: { key: vary, value: Origin } }
              - header: { key: access-control-allow-origin, value: "%REQ(ORIGIN)%" }
              - header: { key: access-control-allow-credentials, value: "true" }
              - header: { key: access-control-expose-headers, value: Retry-After }
              body_format_override: &unavailable
                json_format: { code: unavailable, message: Your session cannot be checked right now. Please try again. }
            - filter:
                extension_filter:
                  name: edge_failed
                  typed_config:
                    "@type": *cel
                    expression: response.code_details == 'ext_authz_error' || xds.cluster_name == 'edge_http'
              status_code: 503
              headers_to_add: [*retry, *no_store, *vary]
              body_format_override: *unavailable

  clusters:
  - name: service
    load_assignment:
      cluster_name: service
      endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8000 } } } }] }]
  - name: edge_http
    load_assignment:
      cluster_name: edge_http
      endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 7480 } } } }] }]
  - name: edge_grpc
    load_assignment:
      cluster_name: edge_grpc
      endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 7481 } } } }] }]
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: { http2_protocol_options: {} }
