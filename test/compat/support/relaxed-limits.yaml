# test/kit/deployment/relaxed-limits.yaml for release 12c9e9ef, which has no store_wait_max.
limits:
  event_loop_delay_max: 0s
