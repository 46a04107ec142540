# The rules that the earlier release's requests need.
tenant: acme
rules:
  user: { attributes: [theme], audience: shop }
  payment: { min_aal: 3 }
assertions: { issuer: https://edge.example, key_files: [signing-key] }
