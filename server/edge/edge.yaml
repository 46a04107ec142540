# Sample rules for the edge. The proxy configurations in this directory refer to them by name.
tenant: acme

rules:
  # Allows every request. If it has a session, the service receives the user's identity.
  public: { session: optional }
  # Requires a logged-in user.
  user: {}
  # Requires a user who authenticated with a second factor in the last 10 minutes.
  payment: { min_aal: 2, max_auth_age: 10m }
