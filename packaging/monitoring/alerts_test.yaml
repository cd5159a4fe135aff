# promtool test rules alerts_test.yaml
#
# Each sample is one minute after the last: "0+1x5" rises from 0 to 5, "_" is a failed scrape, and "stale" ends a series.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: a healthy cluster, and a restart of each node
    interval: 1m
    input_series:
      - {series: 'up{job="fencelock", instance="1"}', values: '1x9 0 1x30'}
      - {series: 'up{job="fencelock", instance="2"}', values: '1x11 0 1x28'}
      - {series: 'up{job="fencelock", instance="3"}', values: '1x13 0 1x26'}
      - {series: 'fencelock_build_info{job="fencelock", instance="1"}', values: '1x9 stale 1x30'}
      - {series: 'fencelock_build_info{job="fencelock", instance="2"}', values: '1x11 stale 1x28'}
      - {series: 'fencelock_build_info{job="fencelock", instance="3"}', values: '1x13 stale 1x26'}
      - {series: 'fencelock_gateway_has_leader{job="fencelock", instance="1"}', values: '1x9 stale 1 0 1x28'}
      - {series: 'fencelock_gateway_has_leader{job="fencelock", instance="2"}', values: '1x9 0 1 stale 1x28'}
      - {series: 'fencelock_gateway_has_leader{job="fencelock", instance="3"}', values: '1x9 0 1 0 1 stale 1x26'}
      - {series: 'fencelock_node_peer_reachable{job="fencelock", instance="1", peer="2"}', values: '1x9 stale 1 0 1x28'}
      - {series: 'fencelock_node_peer_reachable{job="fencelock", instance="3", peer="2"}', values: '1x11 0 1 stale 1x26'}
      - {series: 'fencelock_node_term{job="fencelock", instance="1"}', values: '2x9 stale 3 4 5 6 7x26'}
      - {series: 'fencelock_node_write_seconds_bucket{job="fencelock", instance="1", le="0.01"}', values: '0+60x40'}
      - {series: 'fencelock_node_write_seconds_bucket{job="fencelock", instance="1", le="+Inf"}', values: '0+60x40'}
      - {series: 'fencelock_node_disk_full{job="fencelock", instance="1"}', values: '0x40'}
      - {series: 'fencelock_node_memory_full{job="fencelock", instance="1"}', values: '0x40'}
      - {series: 'fencelock_zone_warning{job="fencelock", instance="1"}', values: '0x5 1x10 0x25'}
      - {series: 'fencelock_greetings_refused_total{job="fencelock", instance="1", reason="lost_data"}', values: '0x40'}
      - {series: 'fencelock_greetings_refused_total{job="fencelock", instance="1", reason="rolled_back"}', values: '0x40'}
      - {series: 'fencelock_greetings_refused_total{job="fencelock", instance="1", reason="duplicate"}', values: '0+1x40'}
      - {series: 'fencelock_gateway_operations_total{job="fencelock", instance="1", outcome="GRANTED"}', values: '0+90x40'}
      - {series: 'fencelock_gateway_unknown_credentials_total{job="fencelock", instance="1"}', values: '0x9 5x30'}
      - {series: 'fencelock_holds_ended_total{job="fencelock", instance="1", cause="released"}', values: '0+90x40'}
      - {series: 'fencelock_holds_ended_total{job="fencelock", instance="1", cause="expired"}', values: '0x9 5x30'}
      - {series: 'fencelock_holds_ended_total{job="fencelock", instance="1", cause="forced"}', values: '7x40'}
      - {series: 'fencelock_oldest_hold_seconds{job="fencelock", instance="1", prefix=""}', values: '9000+60x40'}
      - {series: 'fencelock_oldest_hold_seconds{job="fencelock", instance="1", prefix="backup/"}', values: '600x40'}
      - {series: 'fencelock_connections_evicted_total{job="fencelock", instance="1", port="clients"}', values: '0x40'}
      - {series: 'fencelock_fast_server_ready{job="fencelock", instance="1", server="a"}', values: '1x40'}
      - {series: 'fencelock_certificate_expiry_timestamp_seconds{job="fencelock", instance="1", of="node"}', values: '7776000x40'}
      - {series: 'fencelock_node_is_leader{job="fencelock", instance="1"}', values: '0x9 stale 1x30'}
      - {series: 'fencelock_ready{job="fencelock", instance="1"}', values: '1x9 stale 0 0 1x28'}
      - {series: 'fencelock_gateway_nodes_unreachable{job="fencelock", instance="1"}', values: '0x9 stale 0 1 0 1 0x26'}
      - {series: 'fencelock_gateway_nodes_unreachable{job="fencelock", instance="2"}', values: '0x9 1 0 stale 0 1 0x26'}
      - {series: 'fencelock_node_meets_other_cluster{job="fencelock", instance="1"}', values: '0x40'}
      - {series: 'fencelock_node_meets_old_copy{job="fencelock", instance="1"}', values: '0x40'}
      - {series: 'fencelock_gateways_with_other_redis{job="fencelock", instance="1"}', values: '0x9 1x5 0x25'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[40m])', eval_time: 40m, exp_samples: []}

  - name: all nodes are down, and their series vanish
    interval: 1m
    input_series:
      - {series: 'up{job="fencelock", instance="1"}', values: '1x9 0x600'}
      - {series: 'up{job="fencelock", instance="2"}', values: '1x9 0x600'}
      - {series: 'up{job="other", instance="1"}', values: '0x600'}
      - {series: 'fencelock_build_info{job="fencelock", instance="1"}', values: '1x9 stale'}
      - {series: 'fencelock_build_info{job="fencelock", instance="2"}', values: '1x9 stale'}
      - {series: 'fencelock_gateway_has_leader{job="fencelock", instance="1"}', values: '1x9 stale'}
      - {series: 'fencelock_gateway_has_leader{job="fencelock", instance="2"}', values: '1x9 stale'}
      - {series: 'fencelock_node_peer_reachable{job="fencelock", instance="1", peer="2"}', values: '1x9 stale'}
    promql_expr_test:
      - expr: &firing 'count by (alertname, job, instance, peer) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="FencelockNoLeader", job="fencelock"}', value: 1}]
      - expr: *firing
        eval_time: 600m
        exp_samples:
          - {labels: '{alertname="FencelockNoLeader", job="fencelock"}', value: 1}
          - {labels: '{alertname="FencelockNodeDown", job="fencelock", instance="1"}', value: 1}
          - {labels: '{alertname="FencelockNodeDown", job="fencelock", instance="2"}', value: 1}

  - name: two of three nodes are down, while another cluster is healthy
    interval: 1m
    input_series:
      - {series: 'up{job="fencelock", cluster="a", instance="1"}', values: '1x30'}
      - {series: 'up{job="fencelock", cluster="a", instance="2"}', values: '0x30'}
      - {series: 'fencelock_build_info{job="fencelock", cluster="a", instance="1"}', values: '1x30'}
      - {series: 'fencelock_build_info{job="fencelock", cluster="a", instance="2"}', values: '1 stale'}
      - {series: 'fencelock_build_info{job="fencelock", cluster="b", instance="4"}', values: '1x30'}
      - {series: 'fencelock_gateway_has_leader{job="fencelock", cluster="a", instance="1"}', values: '0x30'}
      - {series: 'fencelock_gateway_has_leader{job="fencelock", cluster="b", instance="4"}', values: '1x30'}
      - {series: 'fencelock_node_peer_reachable{job="fencelock", cluster="a", instance="1", peer="2"}', values: '0x30'}
      - {series: 'fencelock_node_peer_reachable{job="fencelock", cluster="a", instance="1", peer="3"}', values: '0x30'}
      - {series: 'fencelock_node_peer_reachable{job="fencelock", cluster="b", instance="4", peer="3"}', values: '1x30'}
    promql_expr_test:
      - expr: 'count by (alertname, cluster, instance, peer) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FencelockNoLeader", cluster="a"}', value: 1}
          - {labels: '{alertname="FencelockNodeDown", cluster="a", peer="2"}', value: 1}
          - {labels: '{alertname="FencelockNodeDown", cluster="a", peer="3"}', value: 1}

  - name: every other failure, each in a cluster of its own
    interval: 1m
    input_series:
      - {series: 'fencelock_node_term{job="flaps"}', values: '0+1x30'}
      - {series: 'fencelock_greetings_refused_total{job="empty", reason="lost_data"}', values: '0x24 1x5'}
      - {series: 'fencelock_greetings_refused_total{job="old", reason="rolled_back"}', values: '0x4 1x25'}
      - {series: 'fencelock_gateway_operations_total{job="differ", outcome="STATES_DIFFER"}', values: '_x27 1x3'}
      - {series: 'fencelock_node_disk_full{job="disk full"}', values: '0x25 1x5'}
      - {series: 'fencelock_node_disk_hangs{job="disk full"}', values: '0x25 1x5'}
      - {series: 'fencelock_node_write_seconds_bucket{job="disk slow", le="0.1"}', values: '0+90x30'}
      - {series: 'fencelock_node_write_seconds_bucket{job="disk slow", le="1"}', values: '0+100x30'}
      - {series: 'fencelock_node_write_seconds_bucket{job="disk slow", le="+Inf"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="slow strict", tier="strict", le="0.015"}', values: '0+98x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="slow strict", tier="strict", le="1"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="slow strict", tier="strict", le="+Inf"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_count{job="slow strict", tier="strict"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="slow fast", tier="fast", le="0.003"}', values: '0+98x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="slow fast", tier="fast", le="0.015"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="slow fast", tier="fast", le="+Inf"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_count{job="slow fast", tier="fast"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="hot lock", tier="strict", le="0.003"}', values: '0+0x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="hot lock", tier="strict", le="0.015"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="hot lock", tier="strict", le="+Inf"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_count{job="hot lock", tier="strict"}', values: '0+100x30'}
      - {series: 'fencelock_gateway_queued_acquire_seconds_bucket{job="hot lock", tier="strict", le="0.015"}', values: '0+0x30'}
      - {series: 'fencelock_gateway_queued_acquire_seconds_bucket{job="hot lock", tier="strict", le="2"}', values: '0+900x30'}
      - {series: 'fencelock_gateway_queued_acquire_seconds_bucket{job="hot lock", tier="strict", le="+Inf"}', values: '0+900x30'}
      - {series: 'fencelock_gateway_queued_acquire_seconds_count{job="hot lock", tier="strict"}', values: '0+900x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="slow but idle", tier="strict", le="0.015"}', values: '0+5x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="slow but idle", tier="strict", le="1"}', values: '0+10x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="slow but idle", tier="strict", le="+Inf"}', values: '0+10x30'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_count{job="slow but idle", tier="strict"}', values: '0+10x30'}
      - {series: 'fencelock_node_disk_hangs{job="disk hangs"}', values: '0x25 1x5'}
      - {series: 'fencelock_node_is_leader{job="refuses"}', values: '1x30'}
      - {series: 'fencelock_node_grants_locks{job="refuses"}', values: '1x25 0x5'}
      - {series: 'fencelock_node_is_leader{job="grants"}', values: '1x30'}
      - {series: 'fencelock_node_grants_locks{job="grants"}', values: '1x30'}
      - {series: 'fencelock_node_is_leader{job="follows"}', values: '0x30'}
      - {series: 'fencelock_node_grants_locks{job="follows"}', values: '0x30'}
      - {series: 'fencelock_certificate_expiry_timestamp_seconds{job="short-lived"}', values: '80000x30'}
      - {series: 'fencelock_certificate_expires_soon{job="short-lived"}', values: '0x30'}
      - {series: 'fencelock_revocation_list_expiry_timestamp_seconds{job="short-lived"}', values: '80000x30'}
      - {series: 'fencelock_revocation_list_expires_soon{job="short-lived"}', values: '0x30'}
      - {series: 'fencelock_node_memory_full{job="memory full"}', values: '0x25 1x5'}
      - {series: 'fencelock_zone_warning{job="zones", instance="1"}', values: '0x30'}
      - {series: 'fencelock_zone_warning{job="zones", instance="2"}', values: '0x10 1x20'}
      - {series: 'fencelock_holds_ended_total{job="lost", cause="expired"}', values: '0x24 20x5'}
      - {series: 'fencelock_locks_lost_total{job="stopped", cause="gave_up"}', values: '0x24 1x5'}
      - {series: 'fencelock_locks_lost_total{job="stuck", cause="no_progress"}', values: '0x24 1x5'}
      - {series: 'fencelock_oldest_hold_seconds{job="long", prefix="backup/"}', values: '7200+60x30'}
      - {series: 'fencelock_holds_ended_total{job="forced", cause="forced"}', values: '0x4 1x25'}
      - {series: 'fencelock_gateway_unknown_credentials_total{job="unknown"}', values: '0+6x30'}
      - {series: 'fencelock_connections_evicted_total{job="evicted", port="clients"}', values: '0+6x30'}
      - {series: 'fencelock_placement_moving{job="open move"}', values: '0x20 1x10'}
      - {series: 'fencelock_placement_moving{job="short move"}', values: '0x28 1x2'}
      - {series: 'fencelock_fast_server_ready{job="redis", server="a"}', values: '1x25 0x5'}
      - {series: 'fencelock_certificate_expiry_timestamp_seconds{job="certificate", of="node"}', values: '864000x30'}
      - {series: 'fencelock_node_is_leader{job="cut off", instance="1"}', values: '1x30'}
      - {series: 'fencelock_node_peer_reachable{job="cut off", instance="1", peer="3"}', values: '1x20 0x10'}
      - {series: 'fencelock_node_peer_reachable{job="cut off", instance="2", peer="3"}', values: '1x30'}
      - {series: 'fencelock_gateway_nodes_unreachable{job="gateway", instance="1"}', values: '0x30'}
      - {series: 'fencelock_gateway_nodes_unreachable{job="gateway", instance="2"}', values: '0x20 1x10'}
      - {series: 'fencelock_node_is_leader{job="down", instance="1"}', values: '1x30'}
      - {series: 'fencelock_node_peer_reachable{job="down", instance="1", peer="3"}', values: '0x30'}
      - {series: 'fencelock_gateway_nodes_unreachable{job="down", instance="1"}', values: '1x30'}
      - {series: 'fencelock_gateway_nodes_unreachable{job="down", instance="2"}', values: '1x30'}
      - {series: 'fencelock_ready{job="hangs for long"}', values: '0x30'}
      - {series: 'fencelock_gateway_has_leader{job="hangs for long"}', values: '1x30'}
      - {series: 'fencelock_node_disk_full{job="hangs for long"}', values: '0x30'}
      - {series: 'fencelock_node_disk_hangs{job="hangs for long"}', values: '1x30'}
      - {series: 'fencelock_node_peer_lagging{job="lags", instance="1", peer="3"}', values: '0x20 1x10'}
      - {series: 'fencelock_node_peer_lagging{job="lags", instance="3", peer="3"}', values: '0x30'}
      - {series: 'fencelock_node_peer_lagging{job="catches up", instance="1", peer="3"}', values: '0x27 1x2'}
      - {series: 'fencelock_node_snapshot_fails{job="no snapshot"}', values: '0x25 1x5'}
      - {series: 'fencelock_ready{job="unready"}', values: '0x30'}
      - {series: 'fencelock_gateway_has_leader{job="unready"}', values: '1x30'}
      - {series: 'fencelock_node_meets_other_cluster{job="two"}', values: '0x27 1 0x2'}
      - {series: 'fencelock_node_meets_old_copy{job="two"}', values: '0x30'}
      - {series: 'fencelock_node_meets_other_cluster{job="old copy"}', values: '0x30'}
      - {series: 'fencelock_node_meets_old_copy{job="old copy"}', values: '0x27 1 0x2'}
      - {series: 'fencelock_gateways_with_other_redis{job="other redis"}', values: '1x30'}
      - {series: 'fencelock_redis_not_shared{job="own redis"}', values: '1x30'}
      - {series: 'fencelock_files_not_applied{job="files"}', values: '1x30'}
      - {series: 'fencelock_files_not_applied{job="files, just now"}', values: '0x27 1x2'}
      - {series: 'fencelock_revocation_list_expiry_timestamp_seconds{job="old list"}', values: '400000x30'}
      - {series: 'fencelock_revocation_list_expires_soon{job="old list"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FencelockLeaderChanges", job="flaps"}', value: 1}
          - {labels: '{alertname="FencelockNodeLostData", job="empty"}', value: 1}
          - {labels: '{alertname="FencelockNodeRolledBack", job="old"}', value: 1}
          - {labels: '{alertname="FencelockStatesDiffer", job="differ"}', value: 1}
          - {labels: '{alertname="FencelockDiskFull", job="disk full"}', value: 1}
          - {labels: '{alertname="FencelockDiskSlow", job="disk slow"}', value: 1}
          - {labels: '{alertname="FencelockAcquiresSlow", job="slow strict"}', value: 1}
          - {labels: '{alertname="FencelockAcquiresSlow", job="slow fast"}', value: 1}
          - {labels: '{alertname="FencelockDiskHangs", job="disk hangs"}', value: 1}
          - {labels: '{alertname="FencelockLocksRefused", job="refuses"}', value: 1}
          - {labels: '{alertname="FencelockMemoryFull", job="memory full"}', value: 1}
          - {labels: '{alertname="FencelockZones", job="zones"}', value: 1}
          - {labels: '{alertname="FencelockSessionsExpire", job="lost"}', value: 1}
          - {labels: '{alertname="FencelockJobsStopped", job="stopped"}', value: 1}
          - {labels: '{alertname="FencelockLockHeldLong", job="long"}', value: 1}
          - {labels: '{alertname="FencelockForcedRelease", job="forced"}', value: 1}
          - {labels: '{alertname="FencelockUnknownCredentials", job="unknown"}', value: 1}
          - {labels: '{alertname="FencelockConnectionsEvicted", job="evicted"}', value: 1}
          - {labels: '{alertname="FencelockMoveOpen", job="open move"}', value: 1}
          - {labels: '{alertname="FencelockRedisDown", job="redis"}', value: 1}
          - {labels: '{alertname="FencelockCertificateExpires", job="certificate"}', value: 1}
          - {labels: '{alertname="FencelockNodeCutOff", job="cut off"}', value: 1}
          - {labels: '{alertname="FencelockGatewayCutOff", job="gateway"}', value: 1}
          - {labels: '{alertname="FencelockNodeDown", job="down"}', value: 1}
          - {labels: '{alertname="FencelockSnapshotFails", job="no snapshot"}', value: 1}
          - {labels: '{alertname="FencelockNodeLags", job="lags"}', value: 1}
          - {labels: '{alertname="FencelockNotReady", job="unready"}', value: 1}
          - {labels: '{alertname="FencelockDiskHangs", job="hangs for long"}', value: 1}
          - {labels: '{alertname="FencelockTwoClusters", job="two"}', value: 1}
          - {labels: '{alertname="FencelockTwoClusters", job="old copy"}', value: 1}
          - {labels: '{alertname="FencelockRedisDiffers", job="other redis"}', value: 1}
          - {labels: '{alertname="FencelockRedisNotShared", job="own redis"}', value: 1}
          - {labels: '{alertname="FencelockFilesNotApplied", job="files"}', value: 1}
          - {labels: '{alertname="FencelockRevocationListOld", job="old list"}', value: 1}

  - name: one gateway loses Redis, and later all do; another server and another cluster stay healthy
    interval: 1m
    input_series:
      - {series: 'fencelock_fast_server_ready{job="a", instance="1", server="r"}', values: '1x9 0x10'}
      - {series: 'fencelock_fast_server_ready{job="a", instance="2", server="r"}', values: '1 0x19'}
      - {series: 'fencelock_fast_server_ready{job="a", instance="1", server="s"}', values: '1x20'}
      - {series: 'fencelock_fast_server_ready{job="b", instance="3", server="r"}', values: '1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{labels: '{alertname="FencelockGatewayWithoutRedis", job="a", instance="2"}', value: 1}]
      - {expr: *firing, eval_time: 15m, exp_samples: [{labels: '{alertname="FencelockRedisDown", job="a"}', value: 1}]}

  - name: slow acquires name the current leader of their own cluster
    interval: 1m
    input_series:
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="a", instance="1", tier="strict", le="1"}', values: '0+100x20'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_bucket{job="a", instance="1", tier="strict", le="+Inf"}', values: '0+100x20'}
      - {series: 'fencelock_gateway_unqueued_acquire_seconds_count{job="a", instance="1", tier="strict"}', values: '0+100x20'}
      - {series: 'fencelock_node_is_leader{job="a", instance="n1"}', values: '1x15 0x4'}
      - {series: 'fencelock_node_is_leader{job="a", instance="n2"}', values: '0x15 1x4'}
      - {series: 'fencelock_node_is_leader{job="a", cluster="other", instance="n3"}', values: '1x20'}
      - {series: 'fencelock_node_is_leader{job="b", instance="n4"}', values: '1x20'}
    alert_rule_test:
      - alertname: FencelockAcquiresSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: a, tier: strict}
            exp_annotations:
              summary: Acquires on the strict tier are slow
              description: >-
                One in a hundred acquires takes longer than 990ms, without waiting for another holder.
                Check the leader, n2, first: every strict acquire passes through it.
              runbook_url: file:///usr/share/doc/fencelockd/runbook.md#acquires-are-slow

  - name: an upgrade stops half-way; a gateway without a node may have another version
    interval: 1m
    input_series:
      - {series: 'fencelock_build_info{job="nodes", instance="1", version="0.2.0"}', values: '1x70'}
      - {series: 'fencelock_build_info{job="nodes", instance="2", version="0.3.0"}', values: '1x70'}
      - {series: 'fencelock_node_term{job="nodes", instance="1"}', values: '2x70'}
      - {series: 'fencelock_node_term{job="nodes", instance="2"}', values: '2x70'}
      - {series: 'fencelock_gateway_has_leader{job="nodes", instance="1"}', values: '1x70'}
      - {series: 'fencelock_build_info{job="gateway", instance="1", version="0.2.0"}', values: '1x70'}
      - {series: 'fencelock_build_info{job="gateway", instance="2", version="0.3.0"}', values: '1x70'}
      - {series: 'fencelock_node_term{job="gateway", instance="2"}', values: '2x70'}
      - {series: 'fencelock_gateway_has_leader{job="gateway", instance="1"}', values: '1x70'}
    promql_expr_test:
      - {expr: *firing, eval_time: 50m, exp_samples: []}
      - {expr: *firing, eval_time: 70m, exp_samples: [{labels: '{alertname="FencelockMixedVersions", job="nodes"}', value: 1}]}

  - name: a revocation list has a day left
    interval: 1m
    input_series:
      - {series: 'fencelock_revocation_list_expiry_timestamp_seconds{job="fencelock", instance="1", of="ca"}', values: '87000x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples: [{labels: '{alertname="FencelockRevocationListExpires", job="fencelock", instance="1"}', value: 1}]

  - name: backups fail, or were never set up; a restart or a new cluster is no failure
    interval: 1h
    input_series:
      - {series: 'fencelock_last_backup_timestamp_seconds{job="fails"}', values: '0 3600x27'}
      - {series: 'fencelock_last_backup_timestamp_seconds{job="never"}', values: '0x28'}
      - {series: 'fencelock_last_backup_timestamp_seconds{job="restarted", instance="1"}', values: '0x9 36000x5 0x12'}
      - {series: 'fencelock_last_backup_timestamp_seconds{job="restarted", instance="2"}', values: '0x28'}
      - {series: 'fencelock_last_backup_timestamp_seconds{job="new"}', values: '_x10 0x18'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 28h
        exp_samples:
          - {labels: '{alertname="FencelockBackupOld", job="fails"}', value: 1}
          - {labels: '{alertname="FencelockBackupOld", job="never"}', value: 1}

  - name: refusals that last, but not a short burst or another error
    interval: 1m
    input_series:
      - {series: 'fencelock_gateway_operations_total{job="BUSY", outcome="BUSY"}', values: '0+5x20'}
      - {series: 'fencelock_gateway_operations_total{job="RATE_LIMITED", outcome="RATE_LIMITED"}', values: '0+5x20'}
      - {series: 'fencelock_gateway_operations_total{job="OVER_QUOTA", outcome="OVER_QUOTA"}', values: '0+5x20'}
      - {series: 'fencelock_gateway_operations_total{job="burst", outcome="BUSY"}', values: '1x8 9000x12'}
      - {series: 'fencelock_gateway_operations_total{job="other", outcome="STALE_TOKEN"}', values: '0+5x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="FencelockClientsRefused", job="BUSY"}', value: 1}
          - {labels: '{alertname="FencelockClientsRefused", job="RATE_LIMITED"}', value: 1}
          - {labels: '{alertname="FencelockClientsRefused", job="OVER_QUOTA"}', value: 1}

  - name: a team nears its limit, another has only a secret that expires, and a rollout ends in time
    interval: 1m
    input_series:
      - {series: 'fencelock_team_used{job="a", identity="full", limit="holds"}', values: '80x70'}
      - {series: 'fencelock_team_limit{job="a", identity="full", limit="holds"}', values: '100x70'}
      - {series: 'fencelock_team_used{job="a", identity="fine", limit="holds"}', values: '79x70'}
      - {series: 'fencelock_team_limit{job="a", identity="fine", limit="holds"}', values: '100x70'}
      - {series: 'fencelock_team_used{job="a", identity="unlimited", limit="holds"}', values: '9999x70'}
      - {series: 'fencelock_team_secret_expiry_seconds{job="a", identity="late", secret="1"}', values: '86400x70'}
      - {series: 'fencelock_team_secret_expiry_seconds{job="a", identity="rotated", secret="2"}', values: '86400x70'}
      - {series: 'fencelock_team_secret_expiry_seconds{job="a", identity="rotated", secret="3"}', values: '9000000x70'}
      - {series: 'fencelock_team_shortage{job="a", identity="leaky", resource="memory"}', values: '1x20 stale'}
      - {series: 'fencelock_settings_differing{job="rollout", instance="1"}', values: '1x20 0x50'}
      - {series: 'fencelock_settings_differing{job="forgotten", instance="1"}', values: '1x70'}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="FencelockTeamNearLimit", job="a"}', value: 1}
          - {labels: '{alertname="FencelockTeamRefused", job="a"}', value: 1}
          - {labels: '{alertname="FencelockTeamSecretExpires", job="a"}', value: 1}
      - expr: *firing
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="FencelockTeamNearLimit", job="a"}', value: 1}
          - {labels: '{alertname="FencelockTeamSecretExpires", job="a"}', value: 1}
          - {labels: '{alertname="FencelockSettingsDiffer", job="forgotten"}', value: 1}
