# SPDX-License-Identifier: Apache-2.0
#
# lockd.rules.test.yml -- stories of cells, and the alerts that each of them causes.
#
#     promtool test rules lockd.rules.test.yml
#
# Each job is a cell with a story, which its name tells.  `fired` returns every alert that has
# fired since the beginning, so no alert has fired for a cell that isn't expected there.  `1+0x19`
# stands for 20 scrapes, and `stale` ends a metric, as the first failed scrape does.
rule_files: [lockd.rules.yml]
evaluation_interval: 30s

tests:
  - name: masters and replicas come and go
    interval: 15s
    input_series:
      # A master is killed after 5 minutes, and returns 8 minutes later.  Replica 2 follows it.
      - series: up{job="lockd-failover", instance="1"}
        values: 1+0x19 0+0x31 1+0x120
      - series: up{job="lockd-failover", instance="2"}
        values: 1+0x180
      - series: lockd_master{job="lockd-failover", instance="1"}
        values: 1+0x19 stale _x31 0+0x120
      - series: lockd_master{job="lockd-failover", instance="2"}
        values: 0+0x20 1+0x160
      - series: lockd_master_known{job="lockd-failover", instance="2"}
        values: 1+0x19 0 1+0x160
      - series: lockd_master_changes_total{job="lockd-failover", instance="2"}
        values: 1+0x20 2+0x160
      - series: lockd_failures_survivable{job="lockd-failover", instance="1"}
        values: 1+0x19 stale
      - series: lockd_failures_survivable{job="lockd-failover", instance="2"}
        values: _x21 0+0x30 1+0x120
      - series: lockd_failures_survivable_max{job="lockd-failover", instance="2"}
        values: 1+0x180

      # An upgrade restarts three replicas, one every 2 minutes, and each becomes master once.
      - series: up{job="lockd-upgrade", instance="1"}
        values: 1+0x19 0 0 1+0x160
      - series: up{job="lockd-upgrade", instance="2"}
        values: 1+0x27 0 0 1+0x152
      - series: up{job="lockd-upgrade", instance="3"}
        values: 1+0x35 0 0 1+0x144
      - series: lockd_master{job="lockd-upgrade", instance="1"}
        values: 1+0x19 stale _ 0+0x15 1+0x144
      - series: lockd_master{job="lockd-upgrade", instance="2"}
        values: 0+0x20 1+0x6 stale _ 0+0x152
      - series: lockd_master{job="lockd-upgrade", instance="3"}
        values: 0+0x28 1+0x6 stale _ 0+0x144
      - series: lockd_master_changes_total{job="lockd-upgrade", instance="1"}
        values: 1+0x19 stale _ 1+0x6 2+0x7 3+0x145
      - series: lockd_failures_survivable{job="lockd-upgrade", instance="1"}
        values: 1+0x19 stale _x17 0 1+0x143
      - series: lockd_failures_survivable{job="lockd-upgrade", instance="2"}
        values: _x21 0 1+0x5 stale
      - series: lockd_failures_survivable{job="lockd-upgrade", instance="3"}
        values: _x29 0 1+0x5 stale
      - series: lockd_failures_survivable_max{job="lockd-upgrade", instance="1"}
        values: 1+0x180

      # One of three replicas, and one of five, go down for good after 5 minutes.  The first cell
      # also changes its master later, which doesn't end its alert.
      - series: up{job="lockd-one-of-three-down", instance="3"}
        values: 1+0x19 0+0x160
      - series: lockd_master{job="lockd-one-of-three-down", instance="1"}
        values: 1+0x99 0+0x80
      - series: lockd_master{job="lockd-one-of-three-down", instance="2"}
        values: 0+0x100 1+0x80
      - series: lockd_failures_survivable{job="lockd-one-of-three-down", instance="1"}
        values: 1+0x19 0+0x79 stale
      - series: lockd_failures_survivable{job="lockd-one-of-three-down", instance="2"}
        values: _x102 0+0x80
      - series: lockd_failures_survivable_max{job="lockd-one-of-three-down", instance="1"}
        values: 1+0x180
      - series: up{job="lockd-one-of-five-down", instance="5"}
        values: 1+0x19 0+0x160
      - series: lockd_master{job="lockd-one-of-five-down", instance="1"}
        values: 1+0x180
      - series: lockd_failures_survivable{job="lockd-one-of-five-down", instance="1"}
        values: 2+0x19 1+0x160
      - series: lockd_failures_survivable_max{job="lockd-one-of-five-down", instance="1"}
        values: 2+0x180

      # One of five is restarted.
      - series: lockd_failures_survivable{job="lockd-one-of-five-restarts", instance="1"}
        values: 2+0x19 1+0x11 2+0x150
      - series: lockd_failures_survivable_max{job="lockd-one-of-five-restarts", instance="1"}
        values: 2+0x180

      # A cell for development has one replica, which is all that it ever had.
      - series: up{job="lockd-dev", instance="1"}
        values: 1+0x180
      - series: lockd_master{job="lockd-dev", instance="1"}
        values: 1+0x180
      - series: lockd_failures_survivable{job="lockd-dev", instance="1"}
        values: 0+0x180
      - series: lockd_failures_survivable_max{job="lockd-dev", instance="1"}
        values: 0+0x180
    promql_expr_test:
      - expr: &fired >-
          group by (job, severity, alertname)
            (last_over_time(ALERTS{alertstate="firing"}[1d]))
        eval_time: 45m
        exp_samples:
          - labels: '{job="lockd-one-of-three-down", severity="page", alertname="LockdNoFailureSurvivable"}'
            value: 1
          - labels: '{job="lockd-one-of-three-down", severity="ticket", alertname="LockdReplicaDown"}'
            value: 1
          - labels: '{job="lockd-one-of-five-down", severity="ticket", alertname="LockdFewerFailuresSurvivable"}'
            value: 1
          - labels: '{job="lockd-one-of-five-down", severity="ticket", alertname="LockdReplicaDown"}'
            value: 1
      # It fires without a pause from the 15th minute on.
      - expr: count_over_time(ALERTS{alertstate="firing", alertname="LockdNoFailureSurvivable"}[29m])
        eval_time: 44m
        exp_samples:
          - labels: '{job="lockd-one-of-three-down", severity="page", alertname="LockdNoFailureSurvivable", alertstate="firing"}'
            value: 59

  - name: no master
    interval: 15s
    input_series:
      # Two of three replicas go down after 5 minutes, one of them the master.
      - series: up{job="lockd-two-down", instance="1"}
        values: 1+0x19 0+0x20
      - series: up{job="lockd-two-down", instance="2"}
        values: 1+0x19 0+0x20
      - series: up{job="lockd-two-down", instance="3"}
        values: 1+0x40
      - series: lockd_master{job="lockd-two-down", instance="1"}
        values: 1+0x19 stale
      - series: lockd_master{job="lockd-two-down", instance="3"}
        values: 0+0x40
      - series: lockd_master_known{job="lockd-two-down", instance="3"}
        values: 1+0x19 0+0x20

      # All are down, so none reports that there is no master.
      - series: up{job="lockd-all-down", instance="1"}
        values: 1+0x19 0+0x20
      - series: lockd_master{job="lockd-all-down", instance="1"}
        values: 1+0x19 stale

      # All answer, and none can serve.
      - series: up{job="lockd-none-serves", instance="1"}
        values: 1+0x40
      - series: lockd_master{job="lockd-none-serves", instance="1"}
        values: 1+0x19 0+0x20
      - series: lockd_master_known{job="lockd-none-serves", instance="1"}
        values: 1+0x40

      # Only Prometheus has lost the master.
      - series: up{job="lockd-master-not-scraped", instance="1"}
        values: 1+0x19 0+0x20
      - series: up{job="lockd-master-not-scraped", instance="2"}
        values: 1+0x40
      - series: lockd_master{job="lockd-master-not-scraped", instance="1"}
        values: 1+0x19 stale
      - series: lockd_master{job="lockd-master-not-scraped", instance="2"}
        values: 0+0x40
      - series: lockd_master_known{job="lockd-master-not-scraped", instance="2"}
        values: 1+0x40
    promql_expr_test:
      - expr: *fired
        eval_time: 5m45s
        exp_samples: []
      - expr: *fired
        eval_time: 6m15s
        exp_samples:
          - labels: '{job="lockd-two-down", severity="page", alertname="LockdNoMaster"}'
            value: 1
          - labels: '{job="lockd-all-down", severity="page", alertname="LockdNoMaster"}'
            value: 1
          - labels: '{job="lockd-none-serves", severity="page", alertname="LockdNoMaster"}'
            value: 1
      - expr: *fired
        eval_time: 10m
        exp_samples:
          - labels: '{job="lockd-two-down", severity="page", alertname="LockdNoMaster"}'
            value: 1
          - labels: '{job="lockd-all-down", severity="page", alertname="LockdNoMaster"}'
            value: 1
          - labels: '{job="lockd-none-serves", severity="page", alertname="LockdNoMaster"}'
            value: 1

  - name: waiting cells
    interval: 1m
    input_series:
      - series: up{job="lockd-waits"}
        values: 1+0x30
      - series: lockd_master{job="lockd-waits"}
        values: 0+0x30
      - series: lockd_group_waiting{job="lockd-waits"}
        values: 1+0x30
      - series: lockd_group_waiting{job="lockd-restarted"}
        values: 0+0x9 1 0+0x19
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - labels: '{job="lockd-waits", severity="page", alertname="LockdGroupCellWaiting"}'
            value: 1

  - name: orphans
    interval: 1m
    input_series:
      - series: up{job="lockd-any"}
        values: 1+0x30
      - series: lockd_master{job="lockd-any"}
        values: 1+0x30
      - series: lockd_orphaned{job="lockd-left-behind", instance="3"}
        values: 0+0x4 1+0x25
      # An operator corrects a wrong address after 3 minutes.
      - series: lockd_orphaned{job="lockd-wrong-address", instance="3"}
        values: 0+0x4 1+0x2 0+0x22
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - labels: >-
              {job="lockd-left-behind", severity="ticket", alertname="LockdReplicaOrphaned"}
            value: 1

  - name: masters and followers in trouble
    interval: 1m
    input_series:
      - series: up{job="lockd-any"}
        values: 1+0x120
      - series: lockd_master{job="lockd-any"}
        values: 1+0x120
      # One change every 8 minutes, and five at once.
      - series: lockd_master_changes_total{job="lockd-restless"}
        values: 1+0x7 2+0x7 3+0x7 4+0x7 5+0x7 6+0x7 7+0x7 8+0x7
      - series: lockd_master_changes_total{job="lockd-moved"}
        values: 1+0x19 2 3 4 5 6+0x90

      # A follower with a slow disk, one under load, two that are down, and a new one that
      # catches up.
      - series: lockd_slots_behind{job="lockd-slow-follower", member="2"}
        values: 0+0x9 2000+100x90
      - series: lockd_peer_silent_seconds{job="lockd-slow-follower", member="2"}
        values: 0.1+0x100
      - series: lockd_slots_behind{job="lockd-busy-follower", member="2"}
        values: 500+0x100
      - series: lockd_peer_silent_seconds{job="lockd-busy-follower", member="2"}
        values: 0.1+0x100
      - series: lockd_slots_behind{job="lockd-follower-down", member="2"}
        values: 0+0x9 2000+100x90
      - series: lockd_peer_silent_seconds{job="lockd-follower-down", member="2"}
        values: 0.1+0x9 30+60x90
      - series: lockd_slots_behind{job="lockd-follower-never-heard", member="2"}
        values: 2000+100x100
      - series: lockd_slots_behind{job="lockd-new-follower", member="4"}
        values: 9000-1000x9 0+0x90
      - series: lockd_peer_silent_seconds{job="lockd-new-follower", member="4"}
        values: 0.1+0x100
    promql_expr_test:
      - expr: *fired
        eval_time: 100m
        exp_samples:
          - labels: '{job="lockd-restless", severity="ticket", alertname="LockdMasterKeepsChanging"}'
            value: 1
          - labels: '{job="lockd-slow-follower", severity="ticket", alertname="LockdReplicaLags"}'
            value: 1

  - name: machines run short of something
    interval: 1m
    input_series:
      - series: up{job="lockd-any"}
        values: 1+0x120
      - series: lockd_master{job="lockd-any"}
        values: 1+0x120

      # Writes are refused for a minute, and for longer.
      - series: lockd_writes_refused{job="lockd-short-for-a-moment", reason="disk"}
        values: 0+0x9 1 0+0x90
      - series: lockd_master{job="lockd-short-for-a-moment"}
        values: 1+0x120
      - series: lockd_writes_refused{job="lockd-out-of-memory", reason="memory"}
        values: 0+0x9 1+0x5 0+0x90
      - series: lockd_master{job="lockd-out-of-memory"}
        values: 1+0x120
      # The full disk of one follower doesn't stop the cell.
      - series: lockd_writes_refused{job="lockd-any", instance="follower", reason="disk"}
        values: 1+0x120
      - series: lockd_master{job="lockd-any", instance="follower"}
        values: 0+0x120

      # Free: 1000 MB.  Needed: four reserves of 64 MiB, and as much as the store has.  For 5 minutes
      # the second disk has less.
      - series: lockd_disk_free_bytes{job="lockd-disk-full"}
        values: 1000000000+0x60
      - series: lockd_disk_reserve_bytes{job="lockd-disk-full"}
        values: 67108864+0x60
      - series: lockd_store_bytes{job="lockd-disk-full"}
        values: 800000000+0x60
      - series: lockd_disk_free_bytes{job="lockd-disk-suffices"}
        values: 1000000000+0x20 500000000+0x4 1000000000+0x35
      - series: lockd_disk_reserve_bytes{job="lockd-disk-suffices"}
        values: 67108864+0x60
      - series: lockd_store_bytes{job="lockd-disk-suffices"}
        values: 700000000+0x60

      # 600 MiB are little of 4 GiB, but not of 1 GiB.  For 5 minutes the second machine has less.
      - series: lockd_memory_free_bytes{job="lockd-memory-full"}
        values: 629145600+0x60
      - series: lockd_memory_limit_bytes{job="lockd-memory-full"}
        values: 4294967296+0x60
      - series: lockd_memory_free_bytes{job="lockd-memory-suffices"}
        values: 629145600+0x20 300000000+0x4 629145600+0x35
      - series: lockd_memory_limit_bytes{job="lockd-memory-suffices"}
        values: 1073741824+0x60

      # 100 writes a minute.  They take 100 ms each, or 100 ms for 10 minutes and then 20 ms.
      - series: lockd_disk_write_seconds_count{job="lockd-disk-slow"}
        values: 0+100x60
      - series: lockd_disk_write_seconds_sum{job="lockd-disk-slow"}
        values: 0+10x60
      - series: lockd_disk_write_seconds_count{job="lockd-disk-busy"}
        values: 0+100x60
      - series: lockd_disk_write_seconds_sum{job="lockd-disk-busy"}
        values: 0+10x10 102+2x49

      # Some expire in 13 days, 2 days and 12 hours.  One is replaced, and then expires in 15 days.
      - series: lockd_certificate_expiry_timestamp_seconds{job="lockd-renewed", use="clients"}
        values: 43200+0x3 1296000+0x56
      - series: lockd_certificate_expiry_timestamp_seconds{job="lockd-to-renew", use="clients"}
        values: 1123200+0x60
      - series: lockd_certificate_expiry_timestamp_seconds{job="lockd-to-renew-soon", use="peers"}
        values: 172800+0x60
      - series: lockd_certificate_expiry_timestamp_seconds{job="lockd-forgotten", use="peers"}
        values: 43200+0x60

      # Certificates for a day, with 8, 5 and 2 hours left.
      - series: lockd_certificate_expiry_timestamp_seconds{job="lockd-daily", use="peers"}
        values: 28800+0x60
      - series: lockd_certificate_renewal_timestamp_seconds{job="lockd-daily", use="peers"}
        values: 7200+0x60
      - series: lockd_certificate_lifetime_seconds{job="lockd-daily", use="peers"}
        values: 86400+0x60
      - series: lockd_certificate_expiry_timestamp_seconds{job="lockd-daily-late", use="peers"}
        values: 18000+0x60
      - series: lockd_certificate_renewal_timestamp_seconds{job="lockd-daily-late", use="peers"}
        values: -3600+0x60
      - series: lockd_certificate_lifetime_seconds{job="lockd-daily-late", use="peers"}
        values: 86400+0x60
      - series: lockd_certificate_expiry_timestamp_seconds{job="lockd-daily-forgotten", use="peers"}
        values: 7200+0x60
      - series: lockd_certificate_renewal_timestamp_seconds{job="lockd-daily-forgotten", use="peers"}
        values: -14400+0x60
      - series: lockd_certificate_lifetime_seconds{job="lockd-daily-forgotten", use="peers"}
        values: 86400+0x60

      # Files that stay bad, and a key that comes two minutes after its certificate.
      - series: lockd_certificate_problems{job="lockd-bad-files", use="peers"}
        values: 0+0x20 1+0x40
      - series: lockd_certificate_problems{job="lockd-slow-copy", use="peers"}
        values: 0+0x20 1+0x1 0+0x38

      # An error after 71 minutes, one that a replica logs when it starts after 21, and warnings.
      - series: lockd_log_events_total{job="lockd-logs-error", level="error"}
        values: 0+0x70 1+0x80
      - series: lockd_log_events_total{job="lockd-starts-with-error", level="error"}
        values: _x21 1+0x80
      - series: lockd_log_events_total{job="lockd-logs-warning", level="warn"}
        values: 0+1x60

      # A warning that was always there, one that is new, and one that was there for 5 minutes.
      - series: lockd_warnings{job="lockd-warns-always"}
        values: 1+0x60
      - series: lockd_warnings{job="lockd-warns"}
        values: 1+0x20 2+0x40
      - series: lockd_warnings{job="lockd-warned"}
        values: 1+0x20 2+0x4 1+0x35
    promql_expr_test:
      - expr: *fired
        eval_time: 1h25m
        exp_samples:
          - labels: '{job="lockd-out-of-memory", severity="page", alertname="LockdWritesRefused"}'
            value: 1
          - labels: '{job="lockd-disk-full", severity="ticket", alertname="LockdDiskNearlyFull"}'
            value: 1
          - labels: '{job="lockd-memory-full", severity="ticket", alertname="LockdMemoryLow"}'
            value: 1
          - labels: '{job="lockd-disk-slow", severity="ticket", alertname="LockdDiskSlow"}'
            value: 1
          - labels: '{job="lockd-to-renew", severity="ticket", alertname="LockdCertificateExpires"}'
            value: 1
          - labels: '{job="lockd-to-renew-soon", severity="ticket", alertname="LockdCertificateExpires"}'
            value: 1
          - labels: '{job="lockd-forgotten", severity="ticket", alertname="LockdCertificateExpires"}'
            value: 1
          - labels: '{job="lockd-forgotten", severity="page", alertname="LockdCertificateExpiresToday"}'
            value: 1
          - labels: '{job="lockd-daily-late", severity="ticket", alertname="LockdCertificateExpires"}'
            value: 1
          - labels: '{job="lockd-daily-forgotten", severity="ticket", alertname="LockdCertificateExpires"}'
            value: 1
          - labels: '{job="lockd-daily-forgotten", severity="page", alertname="LockdCertificateExpiresToday"}'
            value: 1
          - labels: '{job="lockd-bad-files", severity="ticket", alertname="LockdCertificateUnusable"}'
            value: 1
          - labels: '{job="lockd-warns", severity="ticket", alertname="LockdNewWarning"}'
            value: 1
          - labels: '{job="lockd-logs-error", severity="ticket", alertname="LockdErrorLogged"}'
            value: 1
          - labels: '{job="lockd-starts-with-error", severity="ticket", alertname="LockdErrorLogged"}'
            value: 1
      # The older one has ended after an hour.
      - expr: ALERTS{alertname="LockdErrorLogged"}
        eval_time: 1h25m
        exp_samples:
          - labels: 'ALERTS{job="lockd-logs-error", severity="ticket", alertname="LockdErrorLogged", alertstate="firing", level="error"}'
            value: 1

  - name: clients suffer
    interval: 1m
    input_series:
      - series: up{job="lockd-any"}
        values: 1+0x150
      - series: lockd_master{job="lockd-any"}
        values: 1+0x150

      # 2 % of the requests are refused, for two hours, or for 5 minutes and then 0.5 %.
      - series: lockd_requests_total{job="lockd-overloaded", method="node.put", outcome="ok"}
        values: 0+980x120
      - series: lockd_requests_total{job="lockd-overloaded", method="node.put", outcome="overloaded"}
        values: 0+20x120
      - series: lockd_requests_total{job="lockd-busy", method="node.put", outcome="ok"}
        values: 0+980x120
      - series: lockd_requests_total{job="lockd-busy", method="node.put", outcome="overloaded"}
        values: 0+20x5 105+5x114

      # 950 of 1000 connections for an hour, or for 5 minutes and then 850.
      - series: lockd_connections{job="lockd-connections-full"}
        values: 950+0x60
      - series: lockd_connections_max{job="lockd-connections-full"}
        values: 1000+0x60
      - series: lockd_connections{job="lockd-connections-free"}
        values: 950+0x4 850+0x60
      - series: lockd_connections_max{job="lockd-connections-free"}
        values: 1000+0x60

      # 40 of 200 sessions expire, and 25 of 200.  Each replica counts them all.
      - series: lockd_sessions_expired_total{job="lockd-clients-cut-off", instance="1"}
        values: 0+0x20 40+0x90
      - series: lockd_sessions_expired_total{job="lockd-clients-cut-off", instance="2"}
        values: 0+0x20 40+0x90
      - series: lockd_sessions{job="lockd-clients-cut-off", instance="1"}
        values: 200+0x20 160+0x90
      - series: lockd_sessions_expired_total{job="lockd-clients-crash", instance="1"}
        values: 0+0x20 25+0x90
      - series: lockd_sessions_expired_total{job="lockd-clients-crash", instance="2"}
        values: 0+0x20 25+0x90
      - series: lockd_sessions{job="lockd-clients-crash", instance="1"}
        values: 200+0x20 175+0x90

      # 20 locks are granted a minute, and one in five after more than a minute.
      - series: lockd_lock_wait_seconds_bucket{job="lockd-contended", le="1.0"}
        values: 0+16x120
      - series: lockd_lock_wait_seconds_bucket{job="lockd-contended", le="60.0"}
        values: 0+16x120
      - series: lockd_lock_wait_seconds_bucket{job="lockd-contended", le="300.0"}
        values: 0+20x120
      - series: lockd_lock_wait_seconds_bucket{job="lockd-contended", le="+Inf"}
        values: 0+20x120
      - series: lockd_lock_wait_seconds_count{job="lockd-contended"}
        values: 0+20x120
      # The same, but only for 5 minutes.
      - series: lockd_lock_wait_seconds_bucket{job="lockd-awaited", le="1.0"}
        values: 0+16x120
      - series: lockd_lock_wait_seconds_bucket{job="lockd-awaited", le="60.0"}
        values: 0+16x5 100+20x114
      - series: lockd_lock_wait_seconds_bucket{job="lockd-awaited", le="300.0"}
        values: 0+20x120
      - series: lockd_lock_wait_seconds_bucket{job="lockd-awaited", le="+Inf"}
        values: 0+20x120
      - series: lockd_lock_wait_seconds_count{job="lockd-awaited"}
        values: 0+20x120
      # Services elect new leaders after weeks, one every 5 minutes.
      - series: lockd_lock_wait_seconds_bucket{job="lockd-elects", le="300.0"}
        values: 0+0x120
      - series: lockd_lock_wait_seconds_bucket{job="lockd-elects", le="+Inf"}
        values: 0+0.2x120
      - series: lockd_lock_wait_seconds_count{job="lockd-elects"}
        values: 0+0.2x120

      # A queue grows by 2 waiters a minute.  Of 200 others, the last has its lock after 20 minutes.
      # Then there are cells with 500 standby leaders, and with 40 new ones.
      - series: lockd_lock_waiters{job="lockd-holder-hangs"}
        values: 0+0x60 2+2x80
      - series: lockd_lock_waiters{job="lockd-busy-hour"}
        values: 0+0x70 200-10x20 0+0x40
      - series: lockd_lock_waiters{job="lockd-standby"}
        values: 500+0x140
      - series: lockd_lock_waiters{job="lockd-new-standby"}
        values: 0+0x70 40+0x70

      # One watcher has a gap every minute, and another one every two minutes.  All 100 of a third
      # cell have one after a restore.
      - series: lockd_watch_gaps_total{job="lockd-slow-watcher"}
        values: 0+1x120
      - series: lockd_watch_gaps_total{job="lockd-sleepy-watcher"}
        values: 0+0.5x120
      - series: lockd_watch_gaps_total{job="lockd-restored"}
        values: 0+0x20 100+0x100
    promql_expr_test:
      - expr: *fired
        eval_time: 2h20m
        exp_samples:
          - labels: '{job="lockd-overloaded", severity="ticket", alertname="LockdRequestsRefused"}'
            value: 1
          - labels: '{job="lockd-connections-full", severity="ticket", alertname="LockdConnectionsNearlyFull"}'
            value: 1
          - labels: '{job="lockd-clients-cut-off", severity="ticket", alertname="LockdSessionsExpire"}'
            value: 1
          - labels: '{job="lockd-contended", severity="ticket", alertname="LockdLocksAwaited"}'
            value: 1
          - labels: '{job="lockd-holder-hangs", severity="ticket", alertname="LockdLockQueuesGrow"}'
            value: 1
          - labels: '{job="lockd-slow-watcher", severity="ticket", alertname="LockdWatchGaps"}'
            value: 1

  - name: cells of groups
    interval: 1m
    input_series:
      - series: lockd_group_sealed{job="lockd-interrupted"}
        values: 0+0x3 1+0x6
      - series: lockd_group_sealed{job="lockd-changing"}
        values: 0+0x8 1 1
      - series: lockd_group_restored{job="lockd-forgotten"}
        values: 1+0x10
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples:
          - labels: '{job="lockd-interrupted", severity="page", alertname="LockdGroupChangeUnfinished"}'
            value: 1
          - labels: '{job="lockd-forgotten", severity="page", alertname="LockdGroupCellRestored"}'
            value: 1

  - name: the maps of two groups
    interval: 1m
    input_series:
      - series: up{job="lockd-any"}
        values: 1+0x30
      - series: lockd_master{job="lockd-any"}
        values: 1+0x30
      # The map changes after 5 minutes.  One follower misses that, and one cell takes 2 minutes.
      - series: lockd_master{job="lockd-current", instance="1"}
        values: 1+0x30
      - series: lockd_group_info{job="lockd-current", instance="1", group="prod"}
        values: 1+0x30
      - series: lockd_group_epoch{job="lockd-current", instance="1"}
        values: 7+0x4 8+0x25
      - series: lockd_master{job="lockd-current", instance="2"}
        values: 0+0x30
      - series: lockd_group_info{job="lockd-current", instance="2", group="prod"}
        values: 1+0x30
      - series: lockd_group_epoch{job="lockd-current", instance="2"}
        values: 7+0x30
      - series: lockd_master{job="lockd-slow", instance="1"}
        values: 1+0x30
      - series: lockd_group_info{job="lockd-slow", instance="1", group="prod"}
        values: 1+0x30
      - series: lockd_group_epoch{job="lockd-slow", instance="1"}
        values: 7+0x6 8+0x23
      - series: lockd_master{job="lockd-unaware", instance="1"}
        values: 1+0x30
      - series: lockd_group_info{job="lockd-unaware", instance="1", group="prod"}
        values: 1+0x30
      - series: lockd_group_epoch{job="lockd-unaware", instance="1"}
        values: 7+0x30
      - series: lockd_master{job="lockd-elsewhere", instance="1"}
        values: 1+0x30
      - series: lockd_group_info{job="lockd-elsewhere", instance="1", group="test"}
        values: 1+0x30
      - series: lockd_group_epoch{job="lockd-elsewhere", instance="1"}
        values: 2+0x30
      - series: lockd_group_given_up{job="lockd-came-back"}
        values: 0+0x4 1+0x25
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - labels: '{job="lockd-unaware", severity="page", alertname="LockdGroupMapsDiffer"}'
            value: 1
          - labels: '{job="lockd-came-back", severity="ticket", alertname="LockdGroupCellGivenUp"}'
            value: 1

  - name: links and moves
    interval: 1m
    input_series:
      - series: up{job="lockd-any"}
        values: 1+0x30
      - series: lockd_master{job="lockd-any"}
        values: 1+0x30
      # A link stays down across a failover after 8 minutes.  Another is down for 3 minutes.
      - series: lockd_group_link_up{job="lockd-cut-off", instance="1", other_cell="west"}
        values: 0+0x7 stale
      - series: lockd_group_link_up{job="lockd-cut-off", instance="2", other_cell="west"}
        values: _x9 0+0x4 1+0x16
      - series: lockd_group_link_up{job="lockd-restarting", instance="1", other_cell="west"}
        values: 1+0x4 0+0x2 1+0x22
      # One move stalls.  Another cell moves names all the time, and has a replica that is cut off.
      - series: lockd_master{job="lockd-stalled", instance="1"}
        values: 1+0x30
      - series: lockd_group_move_oldest_seconds{job="lockd-stalled", instance="1"}
        values: 0+60x30
      - series: lockd_master{job="lockd-rebalancing", instance="1"}
        values: 1+0x30
      - series: lockd_group_move_oldest_seconds{job="lockd-rebalancing", instance="1"}
        values: 4+0x30
      - series: lockd_master{job="lockd-rebalancing", instance="2"}
        values: 0+0x30
      - series: lockd_group_move_oldest_seconds{job="lockd-rebalancing", instance="2"}
        values: 0+60x30
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - labels: '{job="lockd-cut-off", severity="ticket", alertname="LockdGroupLinkDown"}'
            value: 1
          - labels: '{job="lockd-stalled", severity="ticket", alertname="LockdGroupMoveUnfinished"}'
            value: 1

  - name: a reservation whose coordinator is down, and one in a replica that is cut off
    interval: 1m
    input_series:
      - series: lockd_master{job="lockd-waiting", instance="1"}
        values: 1+0x10
      - series: lockd_reservation_oldest_seconds{job="lockd-waiting", instance="1"}
        values: 0+0x7 60+60x2
      - series: lockd_master{job="lockd-well", instance="1"}
        values: 1+0x10
      - series: lockd_reservation_oldest_seconds{job="lockd-well", instance="1"}
        values: 0+0x9 3
      - series: lockd_master{job="lockd-well", instance="2"}
        values: 0+0x10
      - series: lockd_reservation_oldest_seconds{job="lockd-well", instance="2"}
        values: 0+60x10
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples:
          - labels: '{job="lockd-waiting", severity="page", alertname="LockdReservationStuck"}'
            value: 1

  - name: a cell that these rules wouldn't find
    interval: 1m
    input_series:
      - series: up{job="lockd-any"}
        values: 1+0x30
      - series: lockd_master{job="lockd-any"}
        values: 1+0x30
      - series: lockd_build_info{job="lockd-any"}
        values: 1+0x30
      - series: lockd_build_info{job="locks"}
        values: 1+0x30
      - series: lockd_build_info{job="tried-for-a-moment"}
        values: 1+0x3 stale
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - labels: '{job="locks", severity="ticket", alertname="LockdNotWatched"}'
            value: 1

  - name: no cell at all
    interval: 1m
    input_series:
      - series: up{job="prometheus"}
        values: 1+0x30
    promql_expr_test:
      - expr: *fired
        eval_time: 30m
        exp_samples:
          - labels: '{severity="ticket", alertname="LockdNotWatched"}'
            value: 1
