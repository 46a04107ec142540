# The setting that this release added.
tenant: acme
rules: { poll: { passive: true } }
