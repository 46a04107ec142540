# Alert rules for Prometheus. One job is one deployment; only the first rule knows its name.
# alerts.test.yml has their cases, and docs/operations/runbook.md says what to do.

groups:
  - name: coatcheck
    rules:
      - alert: CoatcheckReplicaDown
        expr: up{job="coatcheck"} == 0 or absent(up{job="coatcheck"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A replica cannot be scraped, so the other alerts are blind to it
          runbook: docs/operations/runbook.md#coatcheckreplicadown

      - alert: CoatcheckNotReady
        expr: coatcheck_ready == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A replica says that it cannot serve
          runbook: docs/operations/runbook.md#coatchecknotready

      - alert: CoatcheckStoreAway
        expr: coatcheck_store_connected == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A replica has no connection to Redis
          runbook: docs/operations/runbook.md#coatcheckstoreaway

      - alert: CoatcheckFeedOld
        expr: max by (job, instance) (coatcheck_feed_age_seconds) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A replica does not hear of revocations
          runbook: docs/operations/runbook.md#coatcheckfeedold

      - alert: CoatcheckClientsInJeopardy
        expr: >-
          sum by (job) (coatcheck_client_state{state="jeopardy"})
          / sum by (job) (coatcheck_client_state{state!="cold"}) > 0.1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: More than a tenth of the clients of a service have lost their lease
          runbook: docs/operations/runbook.md#coatcheckclientsinjeopardy

      - alert: CoatcheckValidationsUnavailable
        expr: >-
          sum by (job) (rate(coatcheck_client_validations_total{answer="unavailable"}[2m]))
          / sum by (job) (rate(coatcheck_client_validations_total{answer=~"hit|miss|denied"}[2m])) > 0.01
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: A service gets no answer for more than 1 % of its validations
          runbook: docs/operations/runbook.md#coatcheckvalidationsunavailable

      - alert: CoatcheckStaleAnswers
        expr: >-
          sum by (job) (increase(coatcheck_client_validations_total{answer="stale"}[10m])) > 0
          or sum by (job) (increase(coatcheck_stale_accepts_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Sessions were accepted outside the staleness bound
          runbook: docs/operations/runbook.md#coatcheckstaleanswers

      - alert: CoatcheckLogWindowShort
        expr: >-
          max by (job, partition) (coatcheck_log_window_events)
          / max by (job, partition) (rate(coatcheck_log_head_sequence[5m])) < 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The revocation log holds less than a minute of events
          runbook: docs/operations/runbook.md#coatchecklogwindowshort

      - alert: CoatcheckResets
        expr: sum by (job, reason) (increase(coatcheck_resets_total[10m])) > 32
        labels: { severity: warning }
        annotations:
          summary: Clients could not resume and dropped their caches
          runbook: docs/operations/runbook.md#coatcheckresets

      - alert: CoatcheckPropagationShort
        expr: sum by (job) (increase(coatcheck_propagation_waits_total{result="short"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: A revocation achieved less than its caller asked for
          runbook: docs/operations/runbook.md#coatcheckpropagationshort

      - alert: CoatcheckTokenReuse
        expr: >-
          sum by (job) (increase(coatcheck_sessions_ended_total{reason="token-reuse"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: A session was ended because a retired token came back
          runbook: docs/operations/runbook.md#coatchecktokenreuse

      - alert: CoatcheckReaperBehind
        expr: max by (job) (coatcheck_reaper_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Expired sessions have waited for the reaper for over 5 minutes
          runbook: docs/operations/runbook.md#coatcheckreaperbehind

      - alert: CoatcheckCertificateExpiring
        expr: coatcheck_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A certificate in use expires within a week
          runbook: docs/operations/runbook.md#coatcheckcertificateexpiring

      - alert: CoatcheckRedisMemoryHigh
        expr: >-
          max by (job) (coatcheck_store_memory_used_bytes / (coatcheck_store_memory_limit_bytes > 0)) > 0.8
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Redis uses more than 80 % of its maxmemory
          runbook: docs/operations/runbook.md#coatcheckredismemoryhigh

      - alert: CoatcheckRedisSlow
        expr: >-
          histogram_quantile(0.99,
          sum by (job, instance, le) (rate(coatcheck_script_duration_seconds_bucket[2m]))) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 1 % of scripts take over 100 ms
          runbook: docs/operations/runbook.md#coatcheckredisslow

      - alert: CoatcheckRedisErrors
        expr: >-
          sum by (job, instance) (rate(coatcheck_script_duration_seconds_count{result!="ok"}[2m])) > 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Redis keeps refusing scripts, or leaves them unanswered
          runbook: docs/operations/runbook.md#coatcheckrediserrors
