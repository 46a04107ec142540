tenant: acme
subset_size: 2
rules: { user: { max_stale_on_error: 1m } }
express_session: { secret_files: [secret], always_https: true }
