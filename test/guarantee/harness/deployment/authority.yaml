# What the replicas of the harness are told: as many sessions of a subject as the traffic makes, and
# a policy whose sessions end while they are looked at.
policies:
  default:
    max_sessions_per_subject: 0
    touch_interval: 1s
  brief:
    max_sessions_per_subject: 0
    touch_interval: 1s
    absolute_timeout: 4s
    # Near an idle deadline a service asks, and memory would never be what accepts last.
    idle_timeout: 0s
