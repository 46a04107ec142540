# Cases for `promtool test rules`. A value a minute: each case is silent after 10 minutes, on values
# that come close, and fires after 20.

rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: "CoatcheckReplicaDown: one missed scrape, then all"
    interval: 1m
    input_series:
      - series: up{job="coatcheck", instance="a"}
        values: 1x9 0 1 0x8
    alert_rule_test:
      - { alertname: CoatcheckReplicaDown, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckReplicaDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: coatcheck, instance: a }
            exp_annotations:
              summary: A replica cannot be scraped, so the other alerts are blind to it
              runbook: docs/operations/runbook.md#coatcheckreplicadown

  - name: "CoatcheckReplicaDown: a target, then none"
    interval: 1m
    input_series:
      - series: up{job="coatcheck", instance="a"}
        values: 1x10 stale
    alert_rule_test:
      - { alertname: CoatcheckReplicaDown, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckReplicaDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: coatcheck }
            exp_annotations:
              summary: A replica cannot be scraped, so the other alerts are blind to it
              runbook: docs/operations/runbook.md#coatcheckreplicadown

  - name: "CoatcheckNotReady: a drain, then a lasting fault"
    interval: 1m
    input_series:
      - series: coatcheck_ready{job="coatcheck", instance="a"}
        values: 1x9 0 1 0x8
    alert_rule_test:
      - { alertname: CoatcheckNotReady, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckNotReady
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: coatcheck, instance: a }
            exp_annotations:
              summary: A replica says that it cannot serve
              runbook: docs/operations/runbook.md#coatchecknotready

  - name: "CoatcheckStoreAway: a reconnect, then an outage"
    interval: 1m
    input_series:
      - series: coatcheck_store_connected{job="coatcheck", instance="a"}
        values: 1x9 0 1 0x8
    alert_rule_test:
      - { alertname: CoatcheckStoreAway, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckStoreAway
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: coatcheck, instance: a }
            exp_annotations:
              summary: A replica has no connection to Redis
              runbook: docs/operations/runbook.md#coatcheckstoreaway

  - name: "CoatcheckFeedOld: fresh, then one partition old"
    interval: 1m
    input_series:
      - series: coatcheck_feed_age_seconds{job="coatcheck", instance="a", partition="3"}
        values: 1x10 2+60x9
      - series: coatcheck_feed_age_seconds{job="coatcheck", instance="a", partition="4"}
        values: 0.1x20
    alert_rule_test:
      - { alertname: CoatcheckFeedOld, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckFeedOld
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: coatcheck, instance: a }
            exp_annotations:
              summary: A replica does not hear of revocations
              runbook: docs/operations/runbook.md#coatcheckfeedold

  - name: "CoatcheckClientsInJeopardy: 1 of 10, then 2, beside clients that never validate"
    interval: 1m
    input_series:
      - series: coatcheck_client_state{job="orders", state="cold"}
        values: 50x20
      - series: coatcheck_client_state{job="orders", state="fresh"}
        values: 9x10 8x9
      - series: coatcheck_client_state{job="orders", state="jeopardy"}
        values: 1x10 2x9
    alert_rule_test:
      - { alertname: CoatcheckClientsInJeopardy, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckClientsInJeopardy
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations:
              summary: More than a tenth of the clients of a service have lost their lease
              runbook: docs/operations/runbook.md#coatcheckclientsinjeopardy

  - name: "CoatcheckValidationsUnavailable: 0.5 %, then 5 %"
    interval: 1m
    input_series:
      - series: coatcheck_client_validations_total{job="orders", answer="unavailable"}
        values: 0+5x10 100+50x9
      - series: coatcheck_client_validations_total{job="orders", answer="miss"}
        values: 0+1000x20
    alert_rule_test:
      - { alertname: CoatcheckValidationsUnavailable, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckValidationsUnavailable
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: orders }
            exp_annotations:
              summary: A service gets no answer for more than 1 % of its validations
              runbook: docs/operations/runbook.md#coatcheckvalidationsunavailable

  - name: "CoatcheckStaleAnswers: old ones, then one that a service counts"
    interval: 1m
    input_series:
      - series: coatcheck_client_validations_total{job="orders", answer="stale"}
        values: 4x15 5x4
    alert_rule_test:
      - { alertname: CoatcheckStaleAnswers, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckStaleAnswers
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: orders }
            exp_annotations:
              summary: Sessions were accepted outside the staleness bound
              runbook: docs/operations/runbook.md#coatcheckstaleanswers

  - name: "CoatcheckStaleAnswers: none, then one that is reported"
    interval: 1m
    input_series:
      - series: coatcheck_stale_accepts_total{job="coatcheck", instance="a"}
        values: 0x15 1x4
    alert_rule_test:
      - { alertname: CoatcheckStaleAnswers, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckStaleAnswers
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck }
            exp_annotations:
              summary: Sessions were accepted outside the staleness bound
              runbook: docs/operations/runbook.md#coatcheckstaleanswers

  - name: "CoatcheckLogWindowShort: 100 s, then 10 s, beside an empty log"
    interval: 1m
    input_series:
      - series: coatcheck_log_window_events{job="coatcheck", instance="a", partition="3"}
        values: 10000x20
      - series: coatcheck_log_head_sequence{job="coatcheck", instance="a", partition="3"}
        values: 0+6000x10 120000+60000x9
      - series: coatcheck_log_window_events{job="coatcheck", instance="a", partition="4"}
        values: 0x20
      - series: coatcheck_log_head_sequence{job="coatcheck", instance="a", partition="4"}
        values: 0x20
    alert_rule_test:
      - { alertname: CoatcheckLogWindowShort, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckLogWindowShort
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, partition: "3" }
            exp_annotations:
              summary: The revocation log holds less than a minute of events
              runbook: docs/operations/runbook.md#coatchecklogwindowshort

  - name: "CoatcheckResets: one client, then many"
    interval: 1m
    input_series:
      - series: coatcheck_resets_total{job="coatcheck", instance="a", reason="too-old"}
        values: 0x5 16x9 160x4
    alert_rule_test:
      - { alertname: CoatcheckResets, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckResets
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, reason: too-old }
            exp_annotations:
              summary: Clients could not resume and dropped their caches
              runbook: docs/operations/runbook.md#coatcheckresets

  - name: "CoatcheckPropagationShort: all reached, then one short"
    interval: 1m
    input_series:
      - series: coatcheck_propagation_waits_total{job="coatcheck", instance="a", result="short"}
        values: 0x15 1x4
      - series: coatcheck_propagation_waits_total{job="coatcheck", instance="a", result="reached"}
        values: 0+5x20
    alert_rule_test:
      - { alertname: CoatcheckPropagationShort, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckPropagationShort
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck }
            exp_annotations:
              summary: A revocation achieved less than its caller asked for
              runbook: docs/operations/runbook.md#coatcheckpropagationshort

  - name: "CoatcheckTokenReuse: logouts, then the first reuse"
    interval: 1m
    input_series:
      - series: coatcheck_sessions_ended_total{job="coatcheck", instance="a", reason="token-reuse"}
        values: 0x15 1x4
      - series: coatcheck_sessions_ended_total{job="coatcheck", instance="a", reason="user-logout"}
        values: 0+5x20
    alert_rule_test:
      - { alertname: CoatcheckTokenReuse, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckTokenReuse
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck }
            exp_annotations:
              summary: A session was ended because a retired token came back
              runbook: docs/operations/runbook.md#coatchecktokenreuse

  - name: "CoatcheckReaperBehind: at the bound, then growing"
    interval: 1m
    input_series:
      - series: coatcheck_reaper_lag_seconds{job="coatcheck", instance="a", partition="3"}
        values: 300x10 360+60x9
    alert_rule_test:
      - { alertname: CoatcheckReaperBehind, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckReaperBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck }
            exp_annotations:
              summary: Expired sessions have waited for the reaper for over 5 minutes
              runbook: docs/operations/runbook.md#coatcheckreaperbehind

  - name: "CoatcheckCertificateExpiring: just over a week, then just under"
    interval: 1m
    input_series:
      - series: coatcheck_certificate_expiry_timestamp_seconds{job="coatcheck", instance="a", certificate="server"}
        values: 605460x20
    alert_rule_test:
      - { alertname: CoatcheckCertificateExpiring, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckCertificateExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, instance: a, certificate: server }
            exp_annotations:
              summary: A certificate in use expires within a week
              runbook: docs/operations/runbook.md#coatcheckcertificateexpiring

  - name: "CoatcheckRedisMemoryHigh: 80 %, then 81 %, beside a node without a limit"
    interval: 1m
    input_series:
      - series: coatcheck_store_memory_used_bytes{job="coatcheck", instance="a", partition="3"}
        values: 80x10 81x9
      - series: coatcheck_store_memory_limit_bytes{job="coatcheck", instance="a", partition="3"}
        values: 100x20
      - series: coatcheck_store_memory_used_bytes{job="coatcheck", instance="a", partition="4"}
        values: 90x20
      - series: coatcheck_store_memory_limit_bytes{job="coatcheck", instance="a", partition="4"}
        values: 0x20
    alert_rule_test:
      - { alertname: CoatcheckRedisMemoryHigh, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckRedisMemoryHigh
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: coatcheck }
            exp_annotations:
              summary: Redis uses more than 80 % of its maxmemory
              runbook: docs/operations/runbook.md#coatcheckredismemoryhigh

  - name: "CoatcheckRedisSlow: 0.5 %, then 5 %"
    interval: 1m
    input_series:
      - series: coatcheck_script_duration_seconds_bucket{job="coatcheck", instance="a", le="0.1"}
        values: 0+995x10 10900+950x9
      - series: coatcheck_script_duration_seconds_bucket{job="coatcheck", instance="a", le="0.25"}
        values: 0+1000x20
      - series: coatcheck_script_duration_seconds_bucket{job="coatcheck", instance="a", le="+Inf"}
        values: 0+1000x20
    alert_rule_test:
      - { alertname: CoatcheckRedisSlow, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckRedisSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, instance: a }
            exp_annotations:
              summary: More than 1 % of scripts take over 100 ms
              runbook: docs/operations/runbook.md#coatcheckredisslow

  - name: "CoatcheckRedisErrors: one burst, then a steady rate"
    interval: 1m
    input_series:
      - series: coatcheck_script_duration_seconds_count{job="coatcheck", instance="a", result="refused"}
        values: 0x8 500x1 560+60x9
      - series: coatcheck_script_duration_seconds_count{job="coatcheck", instance="a", result="ok"}
        values: 0+9000x20
    alert_rule_test:
      - { alertname: CoatcheckRedisErrors, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckRedisErrors
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: coatcheck, instance: a }
            exp_annotations:
              summary: Redis keeps refusing scripts, or leaves them unanswered
              runbook: docs/operations/runbook.md#coatcheckrediserrors
