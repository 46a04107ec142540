# Every setting of this release.
policies:
  shop:
    idle_timeout: 2h
    absolute_timeout: 30d
    touch_interval: 0s
    rotation_grace: 10m
    max_sessions_per_subject: 3
    limit_action: evict-oldest
    recovery_window: 0s
    retention: 1d
    binding: { ip_address: warn, user_agent: warn, device_id: enforce }
  brief: { idle_timeout: 1s, retention: 1d }
tenants:
  - id: acme
    policies: [default, shop, brief]
    max_live_sessions: 100000
callers:
  - name: operator
    roles: [issuer, validator, revoker, auditor, admin]
    tenants: "*"
    service_key_hashes: ["$KEY_HASH"]
  - name: shop
    roles: [validator]
    tenants: [acme]
    uris: ["spiffe://example.org/shop"]
    dns_names: [shop.internal.example]
limits:
  connections_max: 10000
  streams_per_connection_max: 256
  metadata_bytes_max: 8192
  receive_bytes_max: 262144
  calls_in_flight_max: 4096
  event_loop_delay_max: 0s
  calls_per_caller_max: 1024
  rate_window: 10s
  creates_per_caller_max: 10000
  creates_per_tenant_max: 5000
  creates_per_subject_max: 30
  misses_per_caller_max: 10000
  misses_per_session_max: 100
  streams_per_peer_max: 4
  watchers_max: 10000
  watch_ring_events: 4096
  log_events: 10000
  audit_events: 20000
  audit_retention: 30d
  memory_sessions_max: 1000000
  memory_requests_max: 100000
