# Alerts for Prometheus. How to load them: docs/operations/monitoring.md. Adjust the numbers to your load.
#
# One Prometheus can watch several clusters. Give each its own `job`, or its own label `cluster` or `namespace`.
#
# The annotation `verdict` names the problems of `fencelock status --json` that an alert reports.
#
# The links lead to the runbook that the package fencelockd installs. To use a copy on your own web server:
#   sed -i 's|file:///usr/share/doc/fencelockd|https://wiki.example.com/fencelock|' fencelock.yaml
groups:
  - name: fencelock
    rules:
      # "unless" instead of "== 0": when all nodes are down, there is no series that could be 0. After you
      # rename a job, or shut down a cluster for good, silence this alert for a day.
      - alert: FencelockNoLeader
        expr: |
          group by (cluster, namespace, job) (last_over_time(fencelock_build_info[1d]))
          unless group by (cluster, namespace, job) (fencelock_gateway_has_leader == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} has no leader
          description: >-
            Nobody can acquire or release locks. Fewer than a majority of the nodes work together, or Prometheus
            reaches no node.
          verdict: NO_LEADER NOT_FORMED
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#no-leader

      - alert: FencelockLocksRefused
        expr: group by (cluster, namespace, job) (fencelock_node_is_leader > fencelock_node_grants_locks)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} grants no new locks
          description: It has a leader, which refuses them or cannot store them. `fencelock status` says why.
          verdict: NOT_PLACED UNCONFIRMED REPLACED DISK_FULL DISK_HANGS MEMORY_FULL STATES_DIFFER
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#the-leader-refuses-locks

      # A rolling restart changes the leader a few times, but not for 15 minutes.
      - alert: FencelockLeaderChanges
        expr: max by (cluster, namespace, job) (changes(fencelock_node_term[10m])) > 3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The leader of cluster {{ $labels.job }} changes often
          description: >-
            The leader changed {{ $value }} times in ten minutes. Each change stops new locks for about a second.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#the-leader-changes-often

      # The other nodes say which node is down. If none of them can, Prometheus says which targets do not answer.
      - alert: FencelockNodeDown
        expr: |
          max by (cluster, namespace, job, peer) (fencelock_node_peer_reachable) == 0
          or on (cluster, namespace, job)
          (up == 0 and on (job, instance) last_over_time(fencelock_build_info[1d]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.peer }}Node {{ . }}{{ else }}{{ $labels.instance }}{{ end }} of cluster {{ $labels.job }} is down
          description: >-
            {{ if $labels.peer }}No other node reaches it.{{ else }}Prometheus cannot scrape it.{{ end }}
            The cluster works as long as a majority of the nodes is up.
          verdict: NODE_DOWN
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-node-is-down

      # The leader's view counts: other nodes may still reach this one.
      - alert: FencelockNodeCutOff
        expr: |
          max by (cluster, namespace, job, peer) (fencelock_node_peer_reachable) == 1
          and on (cluster, namespace, job, peer)
          (fencelock_node_peer_reachable == 0 and on (cluster, namespace, job, instance) fencelock_node_is_leader == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} of cluster {{ $labels.job }} runs without the leader
          description: The leader cannot reach it, so it does not count for the majority.
          verdict: NODE_CUT_OFF
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-node-is-cut-off

      # The leader reports each member, and a follower reports itself.
      - alert: FencelockNodeLags
        expr: max by (cluster, namespace, job, peer) (fencelock_node_peer_lagging) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} of cluster {{ $labels.job }} does not catch up
          description: The node runs, but counts as down, so stop no other node. `fencelock status` names the cause.
          verdict: NODE_LAGS
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-node-lags

      # Nodes that are down for all have their own alert.
      - alert: FencelockGatewayCutOff
        expr: |
          fencelock_gateway_nodes_unreachable
          > on (cluster, namespace, job) group_left min by (cluster, namespace, job) (fencelock_gateway_nodes_unreachable)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot reach all nodes that others reach'
          description: It serves no clients while one of these nodes leads.
          verdict: NODE_CUT_OFF
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-node-is-cut-off

      # A disk that is full or hangs has its own alert.
      - alert: FencelockNotReady
        expr: |
          fencelock_ready == 0 and fencelock_gateway_has_leader == 1
          unless fencelock_node_disk_full + fencelock_node_disk_hangs > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is not ready'
          description: It reaches the leader, but does not count for the majority. Its /readyz says why.
          verdict: NODE_CUT_OFF
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-node-is-cut-off

      - alert: FencelockTwoClusters
        expr: |
          group by (cluster, namespace, job) (max_over_time(fencelock_node_meets_other_cluster[5m]) == 1
            or max_over_time(fencelock_node_meets_old_copy[5m]) == 1)
        labels: {severity: critical}
        annotations:
          summary: Two clusters with the name of {{ $labels.job }} run
          description: Both may grant the same locks. Stop the older one, or the node that runs from an old copy.
          verdict: TWO_CLUSTERS
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#two-clusters-run

      - alert: FencelockMixedVersions
        expr: |
          count by (cluster, namespace, job) (group by (cluster, namespace, job, version)
          (fencelock_build_info and on (cluster, namespace, job, instance) fencelock_node_term)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The nodes of cluster {{ $labels.job }} run different versions
          description: An upgrade has stopped half-way. Locks are safe.
          verdict: MIXED_VERSIONS
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#an-upgrade-stopped-half-way

      - alert: FencelockNodeLostData
        expr: sum by (cluster, namespace, job) (increase(fencelock_greetings_refused_total{reason="lost_data"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A node of cluster {{ $labels.job }} lost its data
          description: A node started with an empty directory. It does not vote. The logs of the other nodes name it.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-node-lost-its-data

      # The node stops itself, so it is refused only once.
      - alert: FencelockNodeRolledBack
        expr: sum by (cluster, namespace, job) (increase(fencelock_greetings_refused_total{reason="rolled_back"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: A node of cluster {{ $labels.job }} has old data
          description: >-
            The directory of a node was restored from an older copy, so the node stopped itself. The logs of the other
            nodes name it.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-node-refuses-its-directory

      # Not increase(): the series begins with the first such answer.
      - alert: FencelockStatesDiffer
        expr: |
          sum by (cluster, namespace, job) (fencelock_gateway_operations_total{outcome="STATES_DIFFER"})
          > (sum by (cluster, namespace, job) (fencelock_gateway_operations_total{outcome="STATES_DIFFER"} offset 5m)
          or 0 * sum by (cluster, namespace, job) (fencelock_gateway_operations_total{outcome="STATES_DIFFER"}))
        labels: {severity: critical}
        annotations:
          summary: The nodes of cluster {{ $labels.job }} have different lock states
          description: >-
            No new locks are granted: two nodes disagree, and a third node that could decide is down. Clients keep the
            locks that they hold.
          verdict: STATES_DIFFER
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#states-differ

      - alert: FencelockDiskFull
        expr: fencelock_node_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full
          description: >-
            The node counts as down, so stop no other node. No new locks are granted unless a majority runs and has space.
          verdict: DISK_FULL
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-disk-is-full

      - alert: FencelockSnapshotFails
        expr: fencelock_node_snapshot_fails == 1 unless fencelock_node_disk_full == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} cannot write a snapshot
          description: Its log grows until its disk or memory is full. Usually the disk has no room for a snapshot.
          verdict: SNAPSHOT_FAILS
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-node-cannot-write-a-snapshot

      - alert: FencelockDiskSlow
        expr: >-
          histogram_quantile(0.99, sum by (cluster, namespace, job, instance, le)
          (rate(fencelock_node_write_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} is slow
          description: >-
            One in a hundred writes to the log takes longer than {{ $value | humanizeDuration }}. Several slow disks make
            every acquire slow.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-disk-is-slow

      # FencelockDiskSlow sees only writes that have finished. A write also waits while the disk is full.
      - alert: FencelockDiskHangs
        expr: fencelock_node_disk_hangs == 1 unless fencelock_node_disk_full == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} hangs
          description: >-
            The node counts as down, so stop no other node. No locks are granted unless a majority runs and can write.
          verdict: DISK_HANGS
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-disk-is-slow

      # Acquires that waited for another holder do not count. With fewer than one a second, a p99 says little.
      # The leader is not a label, because each election would then restart the ten minutes.
      - alert: FencelockAcquiresSlow
        expr: >-
          (histogram_quantile(0.99, sum by (cluster, namespace, job, tier, le)
          (rate(fencelock_gateway_unqueued_acquire_seconds_bucket{tier="strict"}[5m]))) > 0.015
          or histogram_quantile(0.99, sum by (cluster, namespace, job, tier, le)
          (rate(fencelock_gateway_unqueued_acquire_seconds_bucket{tier="fast"}[5m]))) > 0.003)
          and sum by (cluster, namespace, job, tier) (rate(fencelock_gateway_unqueued_acquire_seconds_count[5m])) >= 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Acquires on the {{ $labels.tier }} tier are slow
          description: >-
            One in a hundred acquires takes longer than {{ $value | humanizeDuration }}, without waiting for another holder.
            {{- if eq $labels.tier "strict" }}
            {{- range printf "fencelock_node_is_leader{cluster=%q, namespace=%q, job=%q} == 1"
            $labels.cluster $labels.namespace $labels.job | query }}
            Check the leader, {{ .Labels.instance }}, first: every strict acquire passes through it.
            {{- end }}{{ end }}
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#acquires-are-slow

      # The outcome is not a label, because a flood that meets one limit after another would restart the ten minutes.
      - alert: FencelockClientsRefused
        expr: >-
          sum by (cluster, namespace, job)
          (rate(fencelock_gateway_operations_total{outcome=~"BUSY|RATE_LIMITED|OVER_QUOTA"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} keeps refusing requests
          description: >-
            {{ printf "%.2f" $value }} requests a second exceed a limit or meet an overload. `fencelock top` and the
            gateways' logs name the clients and the limits.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#clients-are-refused-too-many-requests-or-locks

      - alert: FencelockMemoryFull
        expr: fencelock_node_memory_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has too little memory'
          description: New locks are granted only while a majority of the voters is up and has enough memory.
          verdict: MEMORY_FULL
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#memory-is-full

      - alert: FencelockSessionsExpire
        expr: sum by (cluster, namespace, job) (increase(fencelock_holds_ended_total{cause="expired"}[10m])) > 10
        labels: {severity: warning}
        annotations:
          summary: Clients of cluster {{ $labels.job }} lose their locks
          description: >-
            {{ printf "%.0f" $value }} locks were lost in ten minutes, because the sessions of their holders expired.
            `fencelock history --lost` says whether the holders or the cluster failed.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#locks-were-lost

      - alert: FencelockJobsStopped
        expr: sum by (cluster, namespace, job) (increase(fencelock_locks_lost_total{cause="gave_up"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Clients of cluster {{ $labels.job }} stopped their work
          description: >-
            {{ printf "%.0f" $value }} locks were given up in ten minutes, because their holders could not renew them in time.
            `fencelock history --lost` lists them.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#locks-were-lost

      # Wait: while a node is replaced, its zone has one more.
      - alert: FencelockZones
        expr: max by (cluster, namespace, job) (fencelock_zone_warning) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} may not survive the loss of a zone
          description: Too many nodes are in one zone, or a node has no zone. `fencelock status` says which.
          verdict: ZONES
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#too-many-nodes-in-one-zone

      # Only for prefixes that you set with `metrics_prefix`. Others may have locks that are held for months, as for
      # leader election.
      - alert: FencelockLockHeldLong
        expr: max by (cluster, namespace, job, prefix) (fencelock_oldest_hold_seconds{prefix!=""}) > 7200
        labels: {severity: warning}
        annotations:
          summary: A lock under {{ $labels.prefix }} is held too long
          description: The oldest lock under {{ $labels.prefix }} has been held for {{ $value | humanizeDuration }}.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-lock-is-held-too-long

      - alert: FencelockForcedRelease
        expr: sum by (cluster, namespace, job) (increase(fencelock_holds_ended_total{cause="forced"}[1h])) > 0
        labels: {severity: info}
        annotations:
          summary: An operator took a lock in cluster {{ $labels.job }}
          description: >-
            {{ printf "%.0f" $value }} locks were released by force in the last hour. `fencelock history` says by whom and
            why.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#an-operator-took-a-lock

      - alert: FencelockUnknownCredentials
        expr: sum by (cluster, namespace, job) (increase(fencelock_gateway_unknown_credentials_total[10m])) > 10
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} refuses unknown credentials
          description: >-
            {{ printf "%.0f" $value }} calls in ten minutes had an unknown or revoked credential. The audit log names the
            addresses.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#clients-are-refused-credential-or-rule

      - alert: FencelockConnectionsEvicted
        expr: sum by (cluster, namespace, job, instance) (increase(fencelock_connections_evicted_total[10m])) > 10
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has too many connections'
          description: >-
            It closed {{ printf "%.0f" $value }} connections of unauthenticated clients in ten minutes, to free memory or
            file descriptors.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#connections-are-closed

      - alert: FencelockRedisDown
        expr: max by (cluster, namespace, job, server) (fencelock_fast_server_ready) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Redis server {{ $labels.server }} does not serve fast locks
          description: No gateway gets fast locks from this server. Strict locks are not affected.
          verdict: REDIS_DOWN
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#redis-does-not-serve-fast-locks

      - alert: FencelockGatewayWithoutRedis
        expr: |
          fencelock_fast_server_ready == 0
          and on (cluster, namespace, job, server) fencelock_fast_server_ready == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot use Redis server {{ $labels.server }}'
          description: >-
            Other gateways can, so do not restart Redis. Clients that take fast locks through this gateway lose them, and
            get no new ones.
          verdict: REDIS_DOWN
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-gateway-cannot-reach-redis

      # Wait: a change of the servers reaches one gateway after the other.
      - alert: FencelockRedisDiffers
        expr: max by (cluster, namespace, job) (fencelock_gateways_with_other_redis) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Gateways of cluster {{ $labels.job }} have different Redis settings
          description: '{{ $value }} gateways refuse fast locks. `fencelock status` names them.'
          verdict: REDIS_DIFFERS
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#redis-does-not-serve-fast-locks

      # Wait: after a failover behind local proxies, gateways find the new server one after the other.
      - alert: FencelockRedisNotShared
        expr: max by (cluster, namespace, job) (fencelock_redis_not_shared) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Gateways of cluster {{ $labels.job }} each reach a Redis of their own
          description: No gateway grants or renews fast locks, unless Redis forbids INFO. `fencelock status` names the gateways.
          verdict: REDIS_NOT_SHARED
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#redis-does-not-serve-fast-locks

      - alert: FencelockFilesNotApplied
        expr: fencelock_files_not_applied == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Changed files were not applied on {{ $labels.instance }}
          description: >-
            The problem is with "{{ $labels.of }}". A revoked certificate may still work, or other nodes may
            refuse this process. Its log says why.
          verdict: FILES_NOT_APPLIED
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#files-are-not-in-force

      # During a rollout, the processes differ for a while.
      - alert: FencelockSettingsDiffer
        expr: max by (job) (fencelock_settings_differing) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The processes of {{ $labels.job }} have different limits
          description: What a client may do depends on its endpoint. "fencelock status" names the setting.
          verdict: SETTINGS_DIFFER
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#settings-differ-or-are-ignored

      - alert: FencelockTeamNearLimit
        expr: max by (job, identity, limit) (fencelock_team_used / fencelock_team_limit) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.identity }} uses {{ $value | humanizePercentage }} of its limit on {{ $labels.limit }}'
          description: At the limit, the team's new requests are refused.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-team-is-near-a-limit

      - alert: FencelockTeamRefused
        expr: max by (job, identity, resource) (max_over_time(fencelock_team_shortage[2m])) == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.identity }} has used up its share of the {{ $labels.resource }}'
          description: The team may be leaking. Its new sessions or locks are refused, and other teams are served.
          verdict: TEAM_REFUSED
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-team-has-used-up-its-share

      - alert: FencelockTeamSecretExpires
        expr: max by (job, identity) (fencelock_team_secret_expiry_seconds) - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The last secret of {{ $labels.identity }} expires within 14 days, or has expired
          description: The team then gets no new locks. Give it a new secret with "fencelock team rotate".
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-teams-secret-expires-soon

      # A node forgets its last backup when it restarts. A cluster that is younger than 26 hours is spared.
      - alert: FencelockBackupOld
        expr: |
          max by (cluster, namespace, job) (max_over_time(fencelock_last_backup_timestamp_seconds[26h])) < time() - 26 * 3600
          and on (cluster, namespace, job) last_over_time(fencelock_last_backup_timestamp_seconds[1d] offset 26h)
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} has no recent backup
          description: No backup has succeeded for 26 hours. The log of the timer or the CronJob says why.
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#no-recent-backup

      - alert: FencelockMoveOpen
        expr: max by (cluster, namespace, job) (fencelock_placement_moving) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A move of names between clusters stays open
          description: Clients cannot acquire the idle names of this move. Run `fencelock placement sync`.
          verdict: MOVE_OPEN
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-move-stays-open

      # "unless" spares short-lived certificates, as the verdict does.
      - alert: FencelockCertificateExpires
        expr: |
          fencelock_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          unless fencelock_certificate_expires_soon == 0
        labels: {severity: warning}
        annotations:
          summary: A certificate of {{ $labels.instance }} expires soon
          description: >-
            The certificate "{{ $labels.of }}" expires in {{ $value | humanizeDuration }}. After that, clients and other
            nodes refuse this node.
          verdict: CERTIFICATE_EXPIRES
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-certificate-expires-soon

      # On its last day, the next alert takes over.
      - alert: FencelockRevocationListOld
        expr: |
          fencelock_revocation_list_expiry_timestamp_seconds - time() >= 86400
          and fencelock_revocation_list_expires_soon == 1
        labels: {severity: warning}
        annotations:
          summary: A revocation list of {{ $labels.instance }} needs renewal
          description: A list in "{{ $labels.of }}" expires in {{ $value | humanizeDuration }}.
          verdict: REVOCATION_LIST_EXPIRES
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-certificate-expires-soon

      - alert: FencelockRevocationListExpires
        expr: |
          fencelock_revocation_list_expiry_timestamp_seconds - time() < 86400
          unless fencelock_revocation_list_expires_soon == 0
        labels: {severity: critical}
        annotations:
          summary: A revocation list of {{ $labels.instance }} expires soon
          description: >-
            A list in "{{ $labels.of }}" expires in {{ $value | humanizeDuration }}. After that, this node refuses all
            certificates of that CA.
          verdict: REVOCATION_LIST_EXPIRES
          runbook_url: file:///usr/share/doc/fencelockd/runbook.md#a-certificate-expires-soon
