# Alert rules for Prometheus. Scrape each deployment as one job. Only the first rule depends on the
# job's name. alerts.test.yml tests the rules, and docs/operations/runbook.md explains each alert.

groups:
  - name: coatcheck
    rules:
      - alert: CoatcheckReplicaDown
        expr: up{job="coatcheck"} == 0 or absent(up{job="coatcheck"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus cannot scrape an authority instance
          description: >-
            The instance may be down, and the other alerts cannot see it. Check its process, its
            last log line and COATCHECK_METRICS_LISTEN.
          runbook: docs/operations/runbook.md#coatcheckreplicadown

      - alert: CoatcheckNotReady
        expr: coatcheck_ready == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: An authority instance reports that it is not ready
          description: >-
            Its health check returns NOT_SERVING, so load balancers stop sending it traffic. Read
            the reason in its log, and run coatcheck doctor.
          runbook: docs/operations/runbook.md#coatchecknotready

      - alert: CoatcheckStoreAway
        expr: coatcheck_store_connected == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: An authority instance has no connection to Redis
          description: >-
            Its calls fail with UNAVAILABLE, but no user is logged out. Read the reason in its log,
            and check Redis, the network and the password.
          runbook: docs/operations/runbook.md#coatcheckstoreaway

      - alert: CoatcheckFeedOld
        expr: max by (job, instance) (coatcheck_feed_age_seconds) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: An authority instance is behind in reading the revocation log
          description: >-
            Its SDK clients cannot renew their leases, so they stop using their caches. Check that
            Redis accepts writes and that the instance has enough CPU.
          runbook: docs/operations/runbook.md#coatcheckfeedold

      - alert: CoatcheckThrottling
        expr: quantile_over_time(0.5, coatcheck_throttled_clients[5m]) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: An authority instance is at its capacity
          description: >-
            It makes clients hold calls back, and those calls may time out in the client. Add
            instances, or check Redis if the instance has CPU to spare.
          runbook: docs/operations/runbook.md#coatcheckthrottling

      - alert: CoatcheckClientsInJeopardy
        expr: >-
          sum by (job) (coatcheck_client_state{state="jeopardy"})
          / sum by (job) (coatcheck_client_state{state!="cold"}) > 0.1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: More than 10 % of a service's SDK clients cannot use their caches
          description: >-
            Their leases have expired, so every validation goes to the authority. Read the service's
            log to see why its Sync calls fail.
          runbook: docs/operations/runbook.md#coatcheckclientsinjeopardy

      - alert: CoatcheckValidationsUnavailable
        expr: >-
          sum by (job) (rate(coatcheck_client_validations_total{answer="unavailable"}[2m]))
          / sum by (job) (rate(coatcheck_client_validations_total{answer=~"hit|miss|denied"}[2m])) > 0.01
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: More than 1 % of a service's validations return unavailable
          description: >-
            The service cannot check these sessions, so its users see errors. Check that it can
            reach the authority and that the authority is not refusing calls.
          runbook: docs/operations/runbook.md#coatcheckvalidationsunavailable

      - alert: CoatcheckStaleAnswers
        expr: >-
          sum by (job) (increase(coatcheck_client_validations_total{answer="stale"}[10m])) > 0
          or sum by (job) (increase(coatcheck_stale_accepts_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: A service accepted cached sessions beyond the staleness bound
          description: >-
            It used maxStaleOnErrorMs during an outage and may have accepted a revoked session. Fix
            the outage, then list the revocations of that time with coatcheck audit.
          runbook: docs/operations/runbook.md#coatcheckstaleanswers

      # log_events is at least 1000, so a shorter log is new or has aged out.
      - alert: CoatcheckLogWindowShort
        expr: >-
          max by (job, partition) (coatcheck_log_window_events >= 1000)
          / max by (job, partition) (rate(coatcheck_log_head_sequence[5m])) < 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A partition's revocation log holds less than a minute of events
          description: >-
            A client that is disconnected for longer loses its cache for that partition. Use
            coatcheck watch to see what is written, and raise log_events if that rate is normal.
          runbook: docs/operations/runbook.md#coatchecklogwindowshort

      - alert: CoatcheckResets
        expr: sum by (job, reason) (increase(coatcheck_resets_total[10m])) > 32
        labels: { severity: warning }
        annotations:
          summary: SDK clients could not resume the revocation log and dropped cached sessions
          description: >-
            This is safe, but it causes a wave of cache misses. If the reason is too-old, raise
            log_events. If it is history-forked, find out why Redis lost writes.
          runbook: docs/operations/runbook.md#coatcheckresets

      - alert: CoatcheckPropagationShort
        expr: sum by (job) (increase(coatcheck_propagation_waits_total{result="short"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: A revocation returned before it reached the requested propagation level
          description: >-
            The session is revoked, but a failover could lose the revocation or a cache could
            briefly accept it. Check that Redis has replicas and that the call's deadline is long
            enough.
          runbook: docs/operations/runbook.md#coatcheckpropagationshort

      - alert: CoatcheckTokenReuse
        expr: >-
          sum by (job) (increase(coatcheck_sessions_ended_total{reason="token-reuse"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: A session was revoked because one of its old tokens was reused
          description: >-
            The token may have been stolen. Find the session in the audit trail, and consider
            revoking the user's other sessions.
          runbook: docs/operations/runbook.md#coatchecktokenreuse

      - alert: CoatcheckReaperBehind
        expr: max by (job) (coatcheck_reaper_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The cleanup of expired sessions is more than 5 minutes behind
          description: >-
            Expired sessions are still rejected, but their Redis memory is freed late. Add authority
            instances if coatcheck_reaped_total is rising; otherwise look for failures of the script
            reap_sessions.
          runbook: docs/operations/runbook.md#coatcheckreaperbehind

      - alert: CoatcheckCertificateExpiring
        expr: coatcheck_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A TLS certificate of the authority expires within a week
          description: >-
            Clients cannot connect after it expires. Replace the certificate files; the authority
            reloads them without a restart.
          runbook: docs/operations/runbook.md#coatcheckcertificateexpiring

      - alert: CoatcheckReloadFailing
        expr: coatcheck_reload_failing == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: An authority instance or an edge has rejected a changed file
          description: >-
            The previous contents stay in use, including any caller or key that the change removes,
            and a restart would fail. Read the reason in the log, and fix or revert the file.
          runbook: docs/operations/runbook.md#coatcheckreloadfailing

      - alert: CoatcheckRedisMemoryHigh
        expr: >-
          max by (job) (coatcheck_store_memory_used_bytes / (coatcheck_store_memory_limit_bytes > 0)) > 0.78
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Redis uses more than 78 % of its maxmemory
          description: >-
            History has already given way. Anonymous sessions are refused from 80 %, and logins from
            85 %. Run coatcheck doctor to see what uses the memory. Keep noeviction.
          runbook: docs/operations/runbook.md#coatcheckredismemoryhigh

      - alert: CoatcheckAuditRetentionShort
        expr: max by (job) (coatcheck_audit_shortfall_bytes{class="security"}) > 0
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: Redis is too small to keep security history for its retention
          description: >-
            At the current rate, entries such as logins will be evicted early. Logins are not
            affected. Raise maxmemory, or export the audit trail and lower audit_retention.
          runbook: docs/operations/runbook.md#coatcheckauditretentionshort

      - alert: CoatcheckSecurityHistoryEvicted
        expr: >-
          max by (job) (increase(coatcheck_audit_displaced_total{stream=~"audit|expired"}[15m])) > 0
          and max by (job) (max_over_time(coatcheck_store_memory_used_bytes[15m])
          / (coatcheck_store_memory_limit_bytes > 0)) > 0.74
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Security history is being evicted from a Redis that is short of memory
          description: >-
            Entries such as logins were deleted before the end of audit_retention. Run coatcheck
            doctor to see what uses the memory, and raise maxmemory or export the audit trail.
          runbook: docs/operations/runbook.md#coatchecksecurityhistoryevicted

      - alert: CoatcheckRedisSlow
        expr: >-
          histogram_quantile(0.99,
          sum by (job, instance, le) (rate(coatcheck_script_duration_seconds_bucket[2m]))) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 1 % of an authority instance's Redis scripts take over 100 ms
          description: >-
            Calls are slow, and they fail if Redis takes longer than store_wait_max. Check the CPU,
            disk and SLOWLOG of Redis, and the network.
          runbook: docs/operations/runbook.md#coatcheckredisslow

      - alert: CoatcheckRedisErrors
        expr: >-
          sum by (job, instance) (rate(coatcheck_script_duration_seconds_count{result!="ok"}[2m])) > 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: An authority instance's Redis scripts keep failing or timing out
          description: >-
            The calls that need these scripts fail. Read the reason in the instance's log, and run
            coatcheck doctor.
          runbook: docs/operations/runbook.md#coatcheckrediserrors

      - alert: CoatcheckStoreWentBack
        expr: max by (job, history) (coatcheck_store_went_back) > 0
        labels: { severity: critical }
        annotations:
          summary: Redis may have gone back to older data
          description: >-
            Revoked sessions may be valid again. Apply the revocation journals with coatcheck
            restore, or revoke all sessions.
          runbook: docs/operations/runbook.md#coatcheckstorewentback

      # To ignore losses that are older than all your backups, record their maximum age as
      # coatcheck:backup_age_max:seconds. docs/reference/backups-journal.md has the rule.
      - alert: CoatcheckJournalIncomplete
        expr: >-
          coatcheck_journal_incomplete > 0 unless
          time() - coatcheck_journal_loss_timestamp_seconds
          > on (job) group_left () coatcheck:backup_age_max:seconds
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: An authority instance's revocation journal is incomplete
          description: >-
            Revocations still work, but restoring an earlier backup could undo some. Read the
            cause in the instance's log, fix it, and take a new backup.
          runbook: docs/operations/runbook.md#coatcheckjournalincomplete

      # A voter on a replaced primary still sees its own votes, so one instance's report is enough.
      - alert: CoatcheckVoterMissing
        expr: max by (job, voter) (coatcheck_store_voter_missing) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Voter {{ $labels.voter }} is not voting
          description: >-
            If instances require votes, losing a second voter is an outage. Start this voter or read
            its log, and do not restart the other two.
          runbook: docs/operations/runbook.md#coatcheckvotermissing

      # Ten minutes outlast a reboot. last_over_time bridges a check that timed out.
      - alert: CoatcheckRedundancyLost
        expr: max by (job, kind) (last_over_time(coatcheck_store_redundancy_missing[2m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Redis has fewer {{ $labels.kind }} than expected
          description: >-
            The next failure may be an outage or lose sessions. Run coatcheck doctor, and start or
            replace the missing Redis replicas or Sentinels before you stop another host.
          runbook: docs/operations/runbook.md#coatcheckredundancylost
