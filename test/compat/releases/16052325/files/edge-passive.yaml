tenant: acme
rules: { poll: { passive: true } }
