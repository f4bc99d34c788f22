# SPDX-License-Identifier: Apache-2.0
#
# lockd.rules.yml -- Prometheus alerts for cells of lockd; see docs/operating/monitor.md.
#
# Each cell is a job of its own, whose name begins with "lockd".  Only by that name can a rule
# find a cell of which no replica answers, because then `up` is the only metric left.
#
# A runbook is a page of the manual.  Its path is relative to /usr/share/doc/lockd/.
#
# severity "page": a person must act now.  "ticket": within days.
#
# Only the master has some metrics, such as lockd_failures_survivable.  After a failover they are
# absent until the next scrape of the new master.  last_over_time() bridges that, because an absent
# sample would end an alert and begin its `for` again.
groups:
  - name: lockd-cell
    rules:
      # A master that only Prometheus can't reach is no reason to wake anybody: its followers
      # report that they have one.
      - alert: LockdNoMaster
        expr: |
          group by (job) (up{job=~"lockd.*"})
            unless on (job) (lockd_master == 1)
            unless on (job) (lockd_master_known == 1 and on (job) up == 0)
            unless on (job) (lockd_group_waiting == 1)
        for: 1m
        labels:
          severity: page
        annotations:
          summary: "No master serves the cell {{ $labels.job }}"
          description: >-
            Clients can neither write nor take locks. A failover would have ended by now, so
            probably no majority of the replicas is running and connected.
          next_step: >-
            `lockctl health` lists the replicas that don't answer. Start them, in any order. If it
            finds a master, only Prometheus can't reach the cell.
          runbook: docs/operating/repair.md#a-majority-is-lost

      - alert: LockdNoFailureSurvivable
        expr: |
          min by (job) (last_over_time(lockd_failures_survivable[3m])) == 0
            and on (job) lockd_failures_survivable_max > 0
        for: 10m
        labels:
          severity: page
        annotations:
          summary: "The cell {{ $labels.job }} stops if one more replica fails"
          description: >-
            Clients are served, but as many replicas are down, cut off or without a vote as the
            cell can bear.
          next_step: >-
            `lockctl health` names these replicas, and what to do about each. Start them, or
            replace them if their disks are lost.
          runbook: docs/operating/repair.md#a-replica-is-down

      - alert: LockdFewerFailuresSurvivable
        expr: |
          min by (job) (last_over_time(lockd_failures_survivable[3m])) > 0
            < max by (job) (lockd_failures_survivable_max)
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "The cell {{ $labels.job }} survives only {{ $value }} more failures"
          description: >-
            Its size allows more, but some replicas are down, cut off or without a vote.
          next_step: "`lockctl health` names them, and what to do about each."
          runbook: docs/operating/repair.md#a-replica-is-down

      - alert: LockdReplicaDown
        expr: up{job=~"lockd.*"} == 0
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "Replica {{ $labels.instance }} of the cell {{ $labels.job }} doesn't answer"
          description: >-
            Prometheus can't read its metrics. Either the replica is down, or only its HTTP port
            can't be reached.
          next_step: >-
            If `lockctl health` also reports it, read the last line of its log, and start it.
            Otherwise check "http" in its configuration, and the network.
          runbook: docs/operating/repair.md#a-replica-is-down

      - alert: LockdReplicaOrphaned
        expr: max by (job, instance) (lockd_orphaned) == 1
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "Replica {{ $labels.instance }} of the cell {{ $labels.job }} is orphaned"
          description: >-
            It has no master, and a peer refuses it or has a different cell id. The cell was
            probably recovered or restored without it, or has removed it. Its data is old.
          next_step: >-
            If `lockctl health` shows that the cell serves without it, stop it, delete its
            data_dir, and add its host under a new id. Otherwise keep its store, and read its log.
          runbook: docs/operating/repair.md#a-replica-is-orphaned

      # An upgrade moves the master a few times within minutes, and then no more.
      - alert: LockdMasterKeepsChanging
        expr: max by (job) (increase(lockd_master_changes_total[10m])) > 0
        for: 30m
        labels:
          severity: ticket
        annotations:
          summary: "The cell {{ $labels.job }} changes its master again and again"
          description: >-
            Each change delays its clients, and shows that a master's disk, machine or network
            is too slow for its lease.
          next_step: >-
            `lockctl status` shows the epoch and the slowest disk writes. The log of each former
            master has a line with "no longer master:" and the reason.
          runbook: docs/operating/troubleshoot.md#the-master-keeps-changing

      # A replica that is down lags, too, but another alert reports that.  A new master that has never
      # heard from it has no lockd_peer_silent_seconds for it.
      - alert: LockdReplicaLags
        expr: |
          max by (job, member) (
            last_over_time(lockd_slots_behind[3m]) > 1000
              and last_over_time(lockd_peer_silent_seconds[3m]) < 3
          )
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "Replica {{ $labels.member }} of the cell {{ $labels.job }} lags behind"
          description: >-
            It is connected, but its disk lacks {{ $value }} log entries. Reads from it are old,
            and if the master fails, it must catch up before it can help.
          next_step: "Compare DISK ms and DURABLE of the replicas in `lockctl status`."
          runbook: docs/operating/disks.md#a-disk-is-slow-or-fails

  - name: lockd-machines
    rules:
      # A follower reports its own shortage, which needn't stop the cell.
      - alert: LockdWritesRefused
        expr: |
          max by (job, reason) (lockd_writes_refused and on (job, instance) lockd_master == 1) > 0
        for: 2m
        labels:
          severity: page
        annotations:
          summary: "The cell {{ $labels.job }} refuses writes for lack of {{ $labels.reason }}"
          description: >-
            Clients can't create files or write more into them. Reads, deletions, and locks on
            existing files still work.
          next_step: >-
            `lockctl health` names the replicas that are short of space. Free some there, or
            delete files of the cell.
          runbook: docs/operating/disks.md#a-disk-is-full

      # While a replica fetches a snapshot, its store needs room for the state twice.
      - alert: LockdDiskNearlyFull
        expr: lockd_disk_free_bytes < 4 * lockd_disk_reserve_bytes + lockd_store_bytes
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free"
          description: >-
            That isn't enough for a second copy of the store, which a snapshot needs, besides
            four times the reserve. When the reserve is reached on too many replicas, the cell
            {{ $labels.job }} refuses writes.
          next_step: "Free some space on the disk of \"data_dir\", or move the store."
          runbook: docs/operating/disks.md#a-disk-is-full

      # The cell refuses writes when less than a quarter of a replica's memory is free, or less
      # than 512 MiB if that is smaller.
      - alert: LockdMemoryLow
        expr: |
          lockd_memory_free_bytes < 768 * 1024 * 1024
            and lockd_memory_free_bytes < 0.375 * lockd_memory_limit_bytes
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize1024 }}B of memory left"
          description: >-
            At two thirds of this, the cell {{ $labels.job }} refuses writes. All replicas have
            the same state in memory, so the others may soon be short of it, too.
          next_step: >-
            Compare lockd_state_bytes with process_resident_memory_bytes. If the state is large,
            delete files or add memory to all replicas; otherwise see what else the machine runs.
          runbook: docs/operating/plan.md#memory-and-disk

      - alert: LockdDiskSlow
        expr: |
          rate(lockd_disk_write_seconds_sum[5m]) / rate(lockd_disk_write_seconds_count[5m]) > 0.05
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "A write to the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          description: >-
            That is the mean, with its sync. Each write to the cell {{ $labels.job }} waits for
            the disks of a majority, so one slow disk delays clients
            only when another replica fails.
          next_step: "See what else uses the disk, and `dmesg`. `lockctl status` shows all disks."
          runbook: docs/operating/disks.md#a-disk-is-slow-or-fails

      # Short-lived certificates count only once their renewal is overdue.
      - alert: LockdCertificateExpires
        expr: |
          min by (job, instance, use) (lockd_certificate_expiry_timestamp_seconds) - time()
            < 14 * 86400
          unless on (job, instance, use) lockd_certificate_renewal_timestamp_seconds > time()
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            It protects the connections of {{ $labels.use }} in the cell {{ $labels.job }}, and
            new ones fail when it has expired.
          next_step: >-
            Run `lockctl setup --renew` and install the result, or make a new certificate with
            `lockctl cert replica` and replace both files. The replica needs no restart.
          runbook: docs/operating/tls.md#renew-the-certificates

      - alert: LockdCertificateExpiresToday
        expr: |
          min by (job, instance, use) (lockd_certificate_expiry_timestamp_seconds) - time()
            < 86400
          unless on (job, instance, use) lockd_certificate_expiry_timestamp_seconds - time()
            > lockd_certificate_lifetime_seconds / 8
        for: 5m
        labels:
          severity: page
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within a day, or has expired"
          description: >-
            It protects the connections of {{ $labels.use }} in the cell {{ $labels.job }}, and
            new ones fail when it has expired.
          next_step: >-
            Run `lockctl setup --renew` and install the result, or make a new certificate with
            `lockctl cert replica` and replace both files. The replica needs no restart.
          runbook: docs/operating/tls.md#renew-the-certificates

      - alert: LockdCertificateUnusable
        expr: max by (job, instance, use) (lockd_certificate_problems) > 0
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "The certificate files of {{ $labels.instance }} have a problem"
          description: >-
            They protect the connections of {{ $labels.use }} in the cell {{ $labels.job }}. Open
            connections and earlier files may hide the damage until the replica restarts.
          next_step: >-
            `lockctl health` names the file and the reason. Repair it before any replica restarts.
          runbook: docs/operating/tls.md#when-new-files-are-bad

      # Some warnings are permanent, such as that of a port without TLS on a private network.
      - alert: LockdNewWarning
        expr: lockd_warnings > min_over_time(lockd_warnings[1d])
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.instance }} has a warning that it didn't have all day"
          description: >-
            Replicas of the cell {{ $labels.job }} warn of certificates, unprotected ports,
            clients at their limits, and an audit log that can't be written.
          next_step: "`lockctl health` shows the text."
          runbook: docs/operating/troubleshoot.md#symptoms

      # The second half finds what a replica logged at its start, before it was first scraped.
      - alert: LockdErrorLogged
        expr: |
          increase(lockd_log_events_total{level="error"}[1h]) > 0
            or (lockd_log_events_total{level="error"} > 0
                  unless lockd_log_events_total{level="error"} offset 1h)
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.instance }} has logged an error within the last hour"
          description: >-
            Errors are damaged stores, failed disks, states that differ, and lack of space. The
            replica may have repaired itself, but the cause may still be there.
          next_step: >-
            Search the log of this replica for lines with "error". The table at the top of the
            runbook says what to do about each.
          runbook: docs/operating/troubleshoot.md#symptoms

  - name: lockd-clients
    rules:
      - alert: LockdRequestsRefused
        expr: |
          sum by (job) (rate(lockd_requests_total{outcome="overloaded"}[5m]))
            / sum by (job) (rate(lockd_requests_total[5m])) > 0.01
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "The cell {{ $labels.job }} refuses {{ $value | humanizePercentage }} of all requests"
          description: >-
            Clients send more than the cell can handle or their limits allow, so their calls are
            slow. Writes that exceed a quota or find the cell full count here too.
          next_step: "`lockctl health` names principals at their limit."
          runbook: docs/operating/troubleshoot.md#one-client-slows-down-the-others

      - alert: LockdConnectionsNearlyFull
        expr: lockd_connections > 0.9 * lockd_connections_max
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} connections of clients, nearly its maximum"
          description: "Beyond it, the cell {{ $labels.job }} refuses new clients."
          next_step: >-
            See which clients open so many. If they need them, raise "clients_max" and the limit of
            open files.
          runbook: docs/operating/troubleshoot.md#what-clients-see

      # All replicas count all sessions, so the maximum is the cell's number.
      - alert: LockdSessionsExpire
        expr: |
          max by (job) (increase(lockd_sessions_expired_total[10m]))
            > 10 + 0.1 * max by (job) (max_over_time(lockd_sessions[10m]))
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value | printf \"%.0f\" }} sessions of the cell {{ $labels.job }} expired in 10 minutes"
          description: >-
            Their clients lost their locks. They crashed, paused for longer than their leases,
            or were cut off from the cell.
          next_step: >-
            See what these clients have in common: a machine, a network, a release. If the epoch
            in `lockctl status` has grown meanwhile, their leases are too short for a failover.
          runbook: docs/operating/troubleshoot.md#what-clients-see

      # Standby leaders wait for as long as the leader lives.  So neither of the next two alerts uses
      # the longest wait.  This one is for locks that change hands often, the other for holders that
      # hang.
      - alert: LockdLocksAwaited
        expr: |
          histogram_quantile(0.9, sum by (job, le) (rate(lockd_lock_wait_seconds_bucket[15m]))) > 60
            and sum by (job) (increase(lockd_lock_wait_seconds_count[15m])) > 100
        for: 30m
        labels:
          severity: ticket
        annotations:
          summary: "Clients of the cell {{ $labels.job }} wait long for their locks"
          description: >-
            One in ten waited for {{ $value | humanizeDuration }} or longer before it got its
            lock. Too many clients want the same locks, or hold them for too long.
          next_step: "`lockctl locks` shows the holders, since when they hold, and the queues."
          runbook: docs/operating/troubleshoot.md#what-clients-see

      - alert: LockdLockQueuesGrow
        expr: |
          max by (job) (lockd_lock_waiters) > 50 + 2 * max by (job) (lockd_lock_waiters offset 1h)
        for: 30m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} clients of the cell {{ $labels.job }} queue for locks"
          description: >-
            An hour ago there were less than half as many. Perhaps a holder hangs: its process
            renews the lease, but doesn't finish its work.
          next_step: >-
            `lockctl locks` shows the queues and their holders. End a process that hangs.
          runbook: docs/operating/troubleshoot.md#what-clients-see

      - alert: LockdWatchGaps
        expr: sum by (job) (increase(lockd_watch_gaps_total[15m])) > 10
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "Watchers of the cell {{ $labels.job }} miss changes again and again"
          description: >-
            {{ $value | printf "%.0f" }} times in 15 minutes, a watcher was away or slow for longer
            than history reaches, and had to read everything again.
          next_step: >-
            Let clients watch fewer files or kinds of events. `lockctl status` shows how far
            history reaches, and `lockctl settings` its size.
          runbook: docs/operating/troubleshoot.md#what-clients-see

  - name: lockd-group
    rules:
      - alert: LockdGroupChangeUnfinished
        expr: max by (job) (lockd_group_sealed) == 1
        for: 5m
        labels:
          severity: page
        annotations:
          summary: "The cell {{ $labels.job }} creates no top-level names"
          description: A change of its group's map was begun, and not finished.
          next_step: Run `lockctl group move`.
          runbook: docs/operating/shard.md#when-a-change-is-unfinished

      - alert: LockdGroupCellRestored
        expr: max by (job) (lockd_group_restored) == 1
        for: 5m
        labels:
          severity: page
        annotations:
          summary: "The cell {{ $labels.job }} serves no name of its group"
          description: It was restored, and the group has not added it again.
          next_step: Run `lockctl group add` with its endpoints.
          runbook: docs/operating/shard.md#when-a-cell-is-lost

      - alert: LockdGroupCellWaiting
        expr: max by (job) (lockd_group_waiting) == 1
        for: 1m
        labels:
          severity: page
        annotations:
          summary: "The cell {{ $labels.job }} waits for its group, and serves no client"
          description: It was down, and no other cell has confirmed that it is still a member.
          next_step: >-
            Start the other cells. If you can't, and nobody has begun to remove or replace this
            cell, run `lockctl group confirm` with its endpoints.
          runbook: docs/operating/shard.md#a-cell-waits-for-its-group

      - alert: LockdGroupCellGivenUp
        expr: max by (job) (lockd_group_given_up) == 1
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "The cell {{ $labels.job }} was removed as lost, but is running"
          description: It only redirects clients, and may have the only copy of files and znodes.
          next_step: Take a backup of it, and stop it.
          runbook: docs/operating/shard.md#when-a-lost-cell-comes-back

      # Only a master's map counts as outdated: a replica that is cut off keeps its old one.
      - alert: LockdGroupMapsDiffer
        expr: |
          max by (job, group) (lockd_group_epoch * on (job, instance) group_left (group)
            (lockd_group_info and on (job, instance) lockd_master == 1))
          < on (group) group_left ()
          max by (group) (lockd_group_epoch * on (job, instance) group_left (group) lockd_group_info)
        for: 5m
        labels:
          severity: page
        annotations:
          summary: "The cell {{ $labels.job }} has an outdated map of the group {{ $labels.group }}"
          description: >-
            Either a change of the map is unfinished, or the cell was removed as lost and still
            serves. In the second case, two cells may grant the same lock.
          next_step: Run `lockctl health --group` with the endpoints of this cell and another one.
          runbook: docs/operating/monitor.md#watch-a-group

      # This also finds a dead cell that Prometheus doesn't scrape.
      - alert: LockdGroupLinkDown
        expr: max by (job, other_cell) (last_over_time(lockd_group_link_up[3m])) == 0
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "The cell {{ $labels.job }} can't use the cell {{ $labels.other_cell }}"
          description: >-
            That cell is down or cut off, or refuses this one. Meanwhile, masters can't finish
            interrupted changes, copy access lists, or notice that a cell was given up.
          next_step: "`lockctl health --group` shows the cause."
          runbook: docs/operating/monitor.md#watch-a-group

      - alert: LockdGroupMoveUnfinished
        expr: |
          max by (job) (lockd_group_move_oldest_seconds and on (job, instance) lockd_master == 1)
            > 300
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "A move from or to {{ $labels.job }} is unfinished"
          description: >-
            It has made no progress for {{ $value | humanizeDuration }}, and may block other moves
            and changes of the map.
          next_step: Repair what `lockctl health --group` reports, and run `lockctl group move`.
          runbook: docs/operating/shard.md#when-a-change-is-unfinished

      # Only the master counts: a replica that is cut off keeps its old reservations.
      - alert: LockdReservationStuck
        expr: |
          max by (job) (lockd_reservation_oldest_seconds and on (job, instance) lockd_master == 1)
            > 30
        for: 30s
        labels:
          severity: page
        annotations:
          summary: "Names in {{ $labels.job }} stay reserved"
          description: A transaction between cells waits for the cell that decides it.
          next_step: Run `lockctl health`, and repair the cell that it names.
          runbook: docs/operating/troubleshoot.md#names-stay-reserved

  # Each replica knows the backups that were reported to it, also while it is down.  A time in the
  # future is from a wrong clock.  26 hours allow for one backup a day.
  - name: lockd-backups
    rules:
      - alert: LockdBackupOld
        expr: |
          time() - max by (job) (
            last_over_time(lockd_last_backup_timestamp_seconds[2d]) > 0 < time() + 3600
          ) > 26 * 3600
            and on (job) up
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "The last good backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: If the cell is lost, so are all writes since then.
          next_step: Read `journalctl -u 'lockd-backup@*'` on the replicas' machines.
          runbook: docs/operating/backup.md#when-backups-fail

      - alert: LockdBackupMissing
        expr: |
          group by (job) (last_over_time(lockd_last_backup_timestamp_seconds[2d]))
            and on (job) up
            unless on (job)
              last_over_time(lockd_last_backup_timestamp_seconds[2d]) > 0 < time() + 3600
        for: 26h
        labels:
          severity: ticket
        annotations:
          summary: "No replica of {{ $labels.job }} knows of a good backup"
          description: If the cell's stores are lost, so is all its data.
          next_step: Run `systemctl enable --now lockd-backup@NAME.timer` on the replicas' machines.
          runbook: docs/operating/backup.md#scheduled-backups

  - name: lockd-monitoring
    rules:
      - alert: LockdNotWatched
        expr: |
          absent(up{job=~"lockd.*"}) or group by (job) (lockd_build_info{job!~"lockd.*"})
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "These rules don't watch {{ with $labels.job }}the cell {{ . }}{{ else }}any cell{{ end }}"
          description: >-
            They find a cell by the name of its job, which must begin with "lockd". Otherwise no
            alert fires when all replicas are down.
          next_step: Correct "job_name" in the configuration of Prometheus.
          runbook: docs/operating/monitor.md#scrape-a-cell
