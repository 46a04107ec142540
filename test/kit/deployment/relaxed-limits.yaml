# The default limits of a test instance, which must not shed load because the machine is busy.
limits:
  store_wait_max: 10s
  event_loop_delay_max: 0s
