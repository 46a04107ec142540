# Every setting of this release.
policies:
  shop:
    idle_timeout: 2h
    absolute_timeout: 30d
    touch_interval: 0s
    rotation_grace: 10m
    max_sessions_per_subject: 3
    limit_action: evict-oldest
    max_sessions_per_device: 3
    device_limit_action: evict-least-recently-used
    recovery_window: 0s
    retention: 1d
    history_versions: 3
    binding:
      ip_address: warn
      user_agent: warn
      device_id: enforce
      ip_prefix_v4: 24
      ip_prefix_v6: 64
    min_aal: 0
    max_auth_age: 0s
  brief: { idle_timeout: 1s, retention: 1d, login_policy: shop }
  recoverable: { idle_timeout: 1s, recovery_window: 1h, history_versions: 1 }
denied_attributes: [password, card number, cvv]
encryption:
  keys: [{ id: first, file: $FOLDER/secret }]
  write_key: first
tenants:
  - id: acme
    policies: [default, shop, brief, recoverable]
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
  connections_per_caller_max: 2500
  streams_per_connection_max: 256
  metadata_bytes_max: 8192
  transfer_wait_max: 1m
  held_bytes_per_connection_max: 16777216
  held_bytes_per_caller_max: 67108864
  held_bytes_max: 268435456
  receive_bytes_max: 262144
  calls_in_flight_max: 4096
  event_loop_delay_max: 0s
  store_wait_max: 10s
  calls_per_caller_max: 1024
  rate_window: 10s
  creates_per_caller_max: 10000
  creates_per_tenant_max: 5000
  creates_per_subject_max: 30
  changes_per_caller_max: 5000
  changes_per_tenant_max: 2500
  misses_per_caller_max: 10000
  misses_per_session_max: 100
  empty_revocations_per_caller_max: 1000
  streams_per_peer_max: 4
  watchers_max: 10000
  watch_ring_events: 4096
  log_events: 10000
  audit_events: 20000
  audit_retention: 30d
  archive_waiting_max: 20000
  traced_calls_max: 200
  memory_sessions_max: 1000000
  memory_requests_max: 100000
