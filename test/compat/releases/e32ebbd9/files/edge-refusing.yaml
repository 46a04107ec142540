# The setting that this release added.
tenant: acme
refuse_delegation: true
rules: { user: {}, internal: { refuse_delegation: false } }
