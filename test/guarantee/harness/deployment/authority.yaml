# No session limit per subject, and a policy whose sessions expire during a run.
policies:
  default:
    max_sessions_per_subject: 0
    touch_interval: 1s
  brief:
    max_sessions_per_subject: 0
    touch_interval: 1s
    absolute_timeout: 4s
    # Near an idle deadline the SDK calls the authority, so expiry in the cache would go untested.
    idle_timeout: 0s
