# The rules that the configurations of the proxies in this folder name.
tenant: acme

rules:
  # Anybody passes. The service is told who, if there is a session.
  public: { session: optional }
  # A user who is logged in.
  user: {}
  # A user who has lately shown a second factor.
  payment: { min_aal: 2, max_auth_age: 10m }
