# The earlier settings. The data has an evicted session, so `shop` sets the former default limit.
policies:
  shop:
    absolute_timeout: 30d
    touch_interval: 0s
    rotation_grace: 10m
    retention: 1d
    max_sessions_per_subject: 3
    history_versions: 3
    binding: { ip_address: warn, user_agent: warn, device_id: enforce }
    max_attributes: 256
    max_attribute_bytes: 24576
    max_private_attribute_bytes: 8192
    allow_secret_names: true
  eager: { touch_interval: 0s }
  large: { max_attribute_bytes: 65536 }
  brief: { idle_timeout: 1s, retention: 1d }
  recoverable: { idle_timeout: 1s, recovery_window: 1h }
encryption:
  keys: [{ id: first, file: $FOLDER/secret }]
  write_key: first
delegation:
  keys: [{ id: key-1, file: $FOLDER/delegation-key }]
  write_key: key-1
  max_lifetime: 30d
  header_lifetime: 1d
  signed_sessions: true
policies:
  rare: { touch_interval: 10m, rotation_grace: 0s }
tenants:
  - { id: acme, max_live_sessions: 100000 }
callers:
  - name: operator
    roles: [issuer, validator, revoker, auditor, admin, private-reader, privacy]
    tenants: "*"
    service_key_hashes: ["$KEY_HASH"]
limits:
  event_loop_delay_max: 0s
  store_wait_max: 10s
  transfer_wait_max: 1m
  queue_delay_target: 50ms
  log_retention: 30d
  journal_bytes_max: 1073741824
