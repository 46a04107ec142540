tenant: acme
refuse_delegation: true
rules: { user: {}, internal: { refuse_delegation: false }, service: { accept_delegation: true } }
