# Test cases for `promtool test rules`. Each series has one value per minute. An alert must be
# silent at 10 minutes, when the values are close to its threshold, and must fire at 20 minutes.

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
              summary: Prometheus cannot scrape an authority instance
              description: >-
                The instance may be down, and the other alerts cannot see it. Check its process, its
                last log line and COATCHECK_METRICS_LISTEN.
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
              summary: Prometheus cannot scrape an authority instance
              description: >-
                The instance may be down, and the other alerts cannot see it. Check its process, its
                last log line and COATCHECK_METRICS_LISTEN.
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
              summary: An authority instance reports that it is not ready
              description: >-
                Its health check returns NOT_SERVING, so load balancers stop sending it traffic.
                Read the reason in its log, and run coatcheck doctor.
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
              summary: An authority instance has no connection to Redis
              description: >-
                Its calls fail with UNAVAILABLE, but no user is logged out. Read the reason in its
                log, and check Redis, the network and the password.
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
              summary: An authority instance is behind in reading the revocation log
              description: >-
                Its SDK clients cannot renew their leases, so they stop using their caches. Check
                that Redis accepts writes and that the instance has enough CPU.
              runbook: docs/operations/runbook.md#coatcheckfeedold

  - name: "CoatcheckThrottling: two short bursts, then most of the time"
    interval: 1m
    input_series:
      - series: coatcheck_throttled_clients{job="coatcheck", instance="a"}
        values: 0x5 40 0 0 40 0 40 40 0 40x6
    alert_rule_test:
      - { alertname: CoatcheckThrottling, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckThrottling
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, instance: a }
            exp_annotations:
              summary: An authority instance is at its capacity
              description: >-
                It makes clients hold calls back, and those calls may time out in the client. Add
                instances, or check Redis if the instance has CPU to spare.
              runbook: docs/operations/runbook.md#coatcheckthrottling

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
              summary: More than 10 % of a service's SDK clients cannot use their caches
              description: >-
                Their leases have expired, so every validation goes to the authority. Read the
                service's log to see why its Sync calls fail.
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
              summary: More than 1 % of a service's validations return unavailable
              description: >-
                The service cannot check these sessions, so its users see errors. Check that it can
                reach the authority and that the authority is not refusing calls.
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
              summary: A service accepted cached sessions beyond the staleness bound
              description: >-
                It used maxStaleOnErrorMs during an outage and may have accepted a revoked session.
                Fix the outage, then list the revocations of that time with coatcheck audit.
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
              summary: A service accepted cached sessions beyond the staleness bound
              description: >-
                It used maxStaleOnErrorMs during an outage and may have accepted a revoked session.
                Fix the outage, then list the revocations of that time with coatcheck audit.
              runbook: docs/operations/runbook.md#coatcheckstaleanswers

  - name: "CoatcheckLogWindowShort: 100 s, then 10 s, beside an empty and an aged log"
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
      - series: coatcheck_log_window_events{job="coatcheck", instance="a", partition="5"}
        values: 2x20
      - series: coatcheck_log_head_sequence{job="coatcheck", instance="a", partition="5"}
        values: 0+60x20
    alert_rule_test:
      - { alertname: CoatcheckLogWindowShort, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckLogWindowShort
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, partition: "3" }
            exp_annotations:
              summary: A partition's revocation log holds less than a minute of events
              description: >-
                A client that is disconnected for longer loses its cache for that partition. Use
                coatcheck watch to see what is written, and raise log_events if that rate is normal.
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
              summary: SDK clients could not resume the revocation log and dropped cached sessions
              description: >-
                This is safe, but it causes a wave of cache misses. If the reason is too-old, raise
                log_events. If it is history-forked, find out why Redis lost writes.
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
              summary: A revocation returned before it reached the requested propagation level
              description: >-
                The session is revoked, but a failover could lose the revocation or a cache could
                briefly accept it. Check that Redis has replicas and that the call's deadline is
                long enough.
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
              summary: A session was revoked because one of its old tokens was reused
              description: >-
                The token may have been stolen. Find the session in the audit trail, and consider
                revoking the user's other sessions.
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
              summary: The cleanup of expired sessions is more than 5 minutes behind
              description: >-
                Expired sessions are still rejected, but their Redis memory is freed late. Add
                authority instances if coatcheck_reaped_total is rising; otherwise look for failures
                of the script reap_sessions.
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
              summary: A TLS certificate of the authority expires within a week
              description: >-
                Clients cannot connect after it expires. Replace the certificate files; the
                authority reloads them without a restart.
              runbook: docs/operations/runbook.md#coatcheckcertificateexpiring

  - name: "CoatcheckReloadFailing: a file that is briefly incomplete, a typo, and its fix"
    interval: 1m
    input_series:
      - series: coatcheck_reload_failing{job="coatcheck", instance="a", file="configuration"}
        values: 0 1 0 0 1x4 0x4
      - series: coatcheck_reload_failing{job="coatcheck", instance="a", file="tls"}
        values: 0x13
    alert_rule_test:
      - { alertname: CoatcheckReloadFailing, eval_time: 1m, exp_alerts: [] }
      - alertname: CoatcheckReloadFailing
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: coatcheck, instance: a, file: configuration }
            exp_annotations:
              summary: An authority instance or an edge has rejected a changed file
              description: >-
                The previous contents stay in use, including any caller or key that the change
                removes, and a restart would fail. Read the reason in the log, and fix or revert the
                file.
              runbook: docs/operations/runbook.md#coatcheckreloadfailing
      - { alertname: CoatcheckReloadFailing, eval_time: 9m, exp_alerts: [] }

  - name: "CoatcheckRedisMemoryHigh: 78 %, then 79 %, beside a node without a limit"
    interval: 1m
    input_series:
      - series: coatcheck_store_memory_used_bytes{job="coatcheck", instance="a", partition="3"}
        values: 78x10 79x9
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
              summary: Redis uses more than 78 % of its maxmemory
              description: >-
                History has already given way. Anonymous sessions are refused from 80 %, and logins
                from 85 %. Run coatcheck doctor to see what uses the memory. Keep noeviction.
              runbook: docs/operations/runbook.md#coatcheckredismemoryhigh

  - name: "CoatcheckAuditRetentionShort: routine history alone, then security history"
    interval: 1m
    input_series:
      - series: coatcheck_audit_shortfall_bytes{job="coatcheck", instance="a", class="routine"}
        values: 1000x300
      - series: coatcheck_audit_shortfall_bytes{job="coatcheck", instance="a", class="security"}
        values: 0x150 1000x149
    alert_rule_test:
      - { alertname: CoatcheckAuditRetentionShort, eval_time: 150m, exp_alerts: [] }
      - alertname: CoatcheckAuditRetentionShort
        eval_time: 280m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck }
            exp_annotations:
              summary: Redis is too small to keep security history for its retention
              description: >-
                At the current rate, entries such as logins will be evicted early. Logins are not
                affected. Raise maxmemory, or export the audit trail and lower audit_retention.
              runbook: docs/operations/runbook.md#coatcheckauditretentionshort

  - name: "CoatcheckSecurityHistoryEvicted: a full stream, then a full Redis"
    interval: 1m
    input_series:
      - series: coatcheck_audit_displaced_total{job="coatcheck", instance="a", stream="audit"}
        values: 0+10x30 300x30
      - series: coatcheck_store_memory_used_bytes{job="coatcheck", instance="a"}
        values: 50x20 75x40
      - series: coatcheck_store_memory_limit_bytes{job="coatcheck", instance="a"}
        values: 100x61
    alert_rule_test:
      - { alertname: CoatcheckSecurityHistoryEvicted, eval_time: 20m, exp_alerts: [] }
      - { alertname: CoatcheckSecurityHistoryEvicted, eval_time: 55m, exp_alerts: [] }
      - alertname: CoatcheckSecurityHistoryEvicted
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck }
            exp_annotations:
              summary: Security history is being evicted from a Redis that is short of memory
              description: >-
                Entries such as logins were deleted before the end of audit_retention. Run coatcheck
                doctor to see what uses the memory, and raise maxmemory or export the audit trail.
              runbook: docs/operations/runbook.md#coatchecksecurityhistoryevicted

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
              summary: More than 1 % of an authority instance's Redis scripts take over 100 ms
              description: >-
                Calls are slow, and they fail if Redis takes longer than store_wait_max. Check the
                CPU, disk and SLOWLOG of Redis, and the network.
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
              summary: An authority instance's Redis scripts keep failing or timing out
              description: >-
                The calls that need these scripts fail. Read the reason in the instance's log, and
                run coatcheck doctor.
              runbook: docs/operations/runbook.md#coatcheckrediserrors

  - name: "CoatcheckStoreWentBack: from the first scrape of a new instance"
    interval: 1m
    input_series:
      - series: coatcheck_store_went_back{job="coatcheck", instance="a", history="restarted"}
        values: 1x5 0x5
    alert_rule_test:
      - { alertname: CoatcheckStoreWentBack, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckStoreWentBack
        eval_time: 0m
        exp_alerts:
          - exp_labels: { severity: critical, job: coatcheck, history: restarted }
            exp_annotations:
              summary: Redis may have gone back to older data
              description: >-
                Revoked sessions may be valid again. Apply the revocation journals with coatcheck
                restore, or revoke all sessions.
              runbook: docs/operations/runbook.md#coatcheckstorewentback

  - name: "CoatcheckJournalIncomplete: a slow write, then a lasting loss"
    interval: 1m
    input_series:
      - series: coatcheck_journal_incomplete{job="coatcheck", instance="a"}
        values: 0x2 1 0x2 1x5
    alert_rule_test:
      - { alertname: CoatcheckJournalIncomplete, eval_time: 3m, exp_alerts: [] }
      - alertname: CoatcheckJournalIncomplete
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, instance: a }
            exp_annotations:
              summary: An authority instance's revocation journal is incomplete
              description: >-
                Revocations still work, but restoring an earlier backup could undo some. Read the
                cause in the instance's log, fix it, and take a new backup.
              runbook: docs/operations/runbook.md#coatcheckjournalincomplete

  - name: "CoatcheckJournalIncomplete: a maximum backup age hides only older losses of its job"
    interval: 1m
    input_series:
      - series: coatcheck:backup_age_max:seconds{job="coatcheck"}
        values: 1800x60
      - series: coatcheck_journal_incomplete{job="coatcheck", instance="old-loss"}
        values: 1x60
      - series: coatcheck_journal_loss_timestamp_seconds{job="coatcheck", instance="old-loss"}
        values: 1799x60
      - series: coatcheck_journal_incomplete{job="coatcheck", instance="new-loss"}
        values: 1x60
      - series: coatcheck_journal_loss_timestamp_seconds{job="coatcheck", instance="new-loss"}
        values: 1800x60
      - series: coatcheck_journal_incomplete{job="coatcheck", instance="older-version"}
        values: 1x60
      - series: coatcheck_journal_incomplete{job="other", instance="old-loss"}
        values: 1x60
      - series: coatcheck_journal_loss_timestamp_seconds{job="other", instance="old-loss"}
        values: 1x60
    alert_rule_test:
      - alertname: CoatcheckJournalIncomplete
        eval_time: 60m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, instance: new-loss }
            exp_annotations: &journal-incomplete
              summary: An authority instance's revocation journal is incomplete
              description: >-
                Revocations still work, but restoring an earlier backup could undo some. Read the
                cause in the instance's log, fix it, and take a new backup.
              runbook: docs/operations/runbook.md#coatcheckjournalincomplete
          - exp_labels: { severity: warning, job: coatcheck, instance: older-version }
            exp_annotations: *journal-incomplete
          - exp_labels: { severity: warning, job: other, instance: old-loss }
            exp_annotations: *journal-incomplete

  - name: "CoatcheckVoterMissing: voter 0 restarts, and voter 2 stays missing for two of three instances"
    interval: 1m
    input_series:
      - series: coatcheck_store_voter_missing{job="coatcheck", instance="b", voter="0"}
        values: 1x3 0x8
      - series: coatcheck_store_voter_missing{job="coatcheck", instance="a", voter="2"}
        values: 0x3 1x8
      - series: coatcheck_store_voter_missing{job="coatcheck", instance="b", voter="2"}
        values: 0x3 1x8
      - series: coatcheck_store_voter_missing{job="coatcheck", instance="c", voter="2"}
        values: 0x12
    alert_rule_test:
      - { alertname: CoatcheckVoterMissing, eval_time: 3m, exp_alerts: [] }
      - alertname: CoatcheckVoterMissing
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, voter: "2" }
            exp_annotations:
              summary: Voter 2 is not voting
              description: >-
                If instances require votes, losing a second voter is an outage. Start this voter or read
                its log, and do not restart the other two.
              runbook: docs/operations/runbook.md#coatcheckvotermissing

  - name: "CoatcheckRedundancyLost: a host reboots, and a Redis replica stays down until it is replaced"
    interval: 1m
    input_series:
      - series: coatcheck_store_redundancy_missing{job="coatcheck", instance="a", kind="sentinels"}
        values: 0 1x8 0x10
      # One check times out, and later the instance restarts under another name.
      - series: coatcheck_store_redundancy_missing{job="coatcheck", instance="a", kind="replicas"}
        values: 0 1x2 stale 1x2 stale
      - series: coatcheck_store_redundancy_missing{job="coatcheck", instance="b", kind="replicas"}
        values: _x8 1x6 0x5
      - series: coatcheck_store_redundancy_missing{job="single", instance="c", kind="replicas"}
        values: 0x20
    alert_rule_test:
      - { alertname: CoatcheckRedundancyLost, eval_time: 9m, exp_alerts: [] }
      - { alertname: CoatcheckRedundancyLost, eval_time: 10m, exp_alerts: [] }
      - alertname: CoatcheckRedundancyLost
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: coatcheck, kind: replicas }
            exp_annotations:
              summary: Redis has fewer replicas than expected
              description: >-
                The next failure may be an outage or lose sessions. Run coatcheck doctor, and start or
                replace the missing Redis replicas or Sentinels before you stop another host.
              runbook: docs/operations/runbook.md#coatcheckredundancylost
      - { alertname: CoatcheckRedundancyLost, eval_time: 15m, exp_alerts: [] }
