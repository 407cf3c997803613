# What the alerts do; run with: promtool test rules tests.yml
# Each scenario lists all alerts that fire at a time, so it also shows that no other one does.
rule_files:
  - rules.yml
  - alerts.yml

evaluation_interval: 10s

tests:
  - name: a healthy cluster
    interval: 10s
    input_series:
      - series: up{job="dfs", cluster="c", node="meta-1", role="meta"}
        values: 1x400
      - series: up{job="dfs", cluster="c", node="storage-1", role="storage"}
        values: 1x400
      - series: dfs_metadata_leads{job="dfs", cluster="c", node="meta-1", role="meta"}
        values: 1x400
      - series: dfs_metadata_term{job="dfs", cluster="c", node="meta-1", role="meta"}
        values: 7x400
      - series: dfs_chains_degraded{job="dfs", cluster="c", node="meta-1", role="meta"}
        values: 0x400
      - series: dfs_mount_operation_duration_seconds_bucket{cluster="c", operation="read", le="0.05"}
        values: 0+9999x400
      - series: dfs_mount_operation_duration_seconds_count{cluster="c", operation="read"}
        values: 0+10000x400
      - series: dfs_mount_operation_errors_total{cluster="c", operation="read", error="failed"}
        # One operation fails, which is no reason to wake anybody up.
        values: 0x200 1x200
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="page"})
        eval_time: 34m

  - name: a storage node is killed and returns
    interval: 10s
    input_series:
      - series: up{job="dfs", cluster="c", node="storage-1", role="storage"}
        values: 1x6 0x60 1x60
      - series: up{job="dfs", cluster="c", node="mount", role="mount"}
        values: 0x120
      - series: dfs_chains_degraded{cluster="c", node="meta-1"}
        values: 0x6 2x66 0x60
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 1m30s
        exp_samples:
          - labels: '{alertname="DfsNodeDown", node="storage-1"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - labels: '{alertname="DfsNodeDown"}'
            value: 1
          - labels: '{alertname="DfsChainsDegraded"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 14m

  - name: the leader is gone, in one cluster of two
    interval: 10s
    input_series:
      - series: up{job="dfs", cluster="c", node="meta-1", role="meta"}
        values: 1x120
      - series: dfs_metadata_leads{cluster="c", node="meta-1"}
        values: 1x6 0x6 1x60
      - series: dfs_metadata_leads{cluster="other", node="meta-1"}
        values: 1x120
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 1m30s
        exp_samples:
          - labels: '{alertname="DfsNoLeader", cluster="c"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m

  - name: all metadata servers are down, so nobody says that there is no leader
    interval: 10s
    input_series:
      - series: up{job="dfs", cluster="c", node="meta-1", role="meta"}
        values: 1x6 0x60
      - series: dfs_metadata_leads{cluster="c", node="meta-1"}
        values: 1x6 stale
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - labels: '{alertname="DfsNoLeader"}'
            value: 1
          - labels: '{alertname="DfsNodeDown"}'
            value: 1

  - name: programs get errors, and most operations are slow
    interval: 1m
    input_series:
      - series: dfs_mount_operation_duration_seconds_bucket{cluster="c", operation="write", le="0.05"}
        values: 0+1000x60 60000+900x60 114000+1000x120
      - series: dfs_mount_operation_duration_seconds_count{cluster="c", operation="write"}
        values: 0+1000x240
      - series: dfs_mount_operation_errors_total{cluster="c", operation="write", error="failed"}
        values: 0x60 0+1x60 60x120
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 55m
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="page"})
        eval_time: 1h50m
        exp_samples:
          - labels: '{alertname="DfsErrorsFast"}'
            value: 1
          - labels: '{alertname="DfsSlow"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="page"})
        eval_time: 2h40m

  - name: disks
    interval: 10s
    input_series:
      - series: dfs_disk_operation_duration_seconds_bucket{cluster="c", node="storage-1", operation="sync", le="0.2"}
        values: 0+10x60
      - series: dfs_disk_operation_duration_seconds_count{cluster="c", node="storage-1", operation="sync"}
        values: 0+20x60
      - series: dfs_storage_disk_used_bytes{cluster="c", node="storage-2"}
        values: 90x60
      - series: dfs_storage_disk_size_bytes{cluster="c", node="storage-2"}
        values: 100x60
      - series: dfs_metadata_disk_free_bytes{cluster="c", node="meta-1"}
        values: 99x60
      - series: dfs_metadata_disk_reserved_bytes{cluster="c", node="meta-1"}
        values: 100x60
      - series: dfs_storage_has_fault{cluster="c", node="storage-3"}
        values: 1x60
      - series: dfs_storage_damage_found_total{cluster="c", node="storage-4"}
        values: 0x30 2x30
      - series: dfs_storage_damage_lost{cluster="c", node="storage-4"}
        values: 0x30 1x30
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - labels: '{alertname="DfsDiskSlow", node="storage-1"}'
            value: 1
          - labels: '{alertname="DfsDiskFillsUp", node="storage-2"}'
            value: 1
          - labels: '{alertname="DfsDiskFillsUp", node="meta-1"}'
            value: 1
          - labels: '{alertname="DfsDiskFull", node="meta-1"}'
            value: 1
          - labels: '{alertname="DfsDiskFault", node="storage-3"}'
            value: 1
          - labels: '{alertname="DfsDataDamaged", node="storage-4"}'
            value: 1
          - labels: '{alertname="DfsDataLost", node="storage-4"}'
            value: 1

  - name: everything else
    interval: 10s
    input_series:
      - series: dfs_chains_failed{cluster="c", node="meta-1"}
        values: 1x60
      - series: dfs_metadata_clock_error_seconds{cluster="c", node="meta-1"}
        values: 90x60
      - series: dfs_metadata_term{cluster="c", node="meta-1"}
        values: 1+1x60
      - series: dfs_expiring_certificates{cluster="c", node="meta-1"}
        values: 1x60
      - series: dfs_recent_panics{cluster="c", node="storage-1"}
        values: 1x60
      - series: process_open_fds{job="dfs", cluster="c", node="storage-1"}
        values: 900x60
      - series: process_max_fds{job="dfs", cluster="c", node="storage-1"}
        values: 1000x60
      - series: dfs_connections_refused_total{cluster="c", node="meta-1"}
        values: 0+1x60
      - series: dfs_metadata_request_errors_total{cluster="c", node="meta-1", operation="admin", error="denied"}
        values: 0+10x60
      - series: dfs_chain_request_errors_total{cluster="c", node="storage-1", operation="read", error="denied"}
        values: 0x60
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - labels: '{alertname="DfsChainsFailed"}'
            value: 1
          - labels: '{alertname="DfsClockWrong"}'
            value: 1
          - labels: '{alertname="DfsManyElections"}'
            value: 1
          - labels: '{alertname="DfsBug"}'
            value: 1
          - labels: '{alertname="DfsFewDescriptors"}'
            value: 1
          - labels: '{alertname="DfsRefusedConnections"}'
            value: 1
          - labels: '{alertname="DfsCertificateExpires"}'
            value: 1
          - labels: '{alertname="DfsDenials"}'
            value: 1

  - name: key servers
    interval: 1m
    input_series:
      - series: dfs_keys_available{cluster="c", node="meta-1"}
        values: 1x5 0x30 1x30
      - series: dfs_key_servers_down{cluster="c", node="meta-1"}
        values: 0x5 1x30 0x30
      - series: dfs_key_wrappers_failed{cluster="c", node="meta-1"}
        values: 0x5 1x30 0x30
      - series: dfs_volumes_without_key_backup{cluster="c", node="meta-1"}
        values: 0x5 1x30 0x30
      - series: dfs_files_without_key{cluster="c", node="meta-1"}
        values: 0x5 1x30 0x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - labels: '{alertname="DfsKeysUnavailable"}'
            value: 1
          - labels: '{alertname="DfsKeyServerOutside"}'
            value: 1
          - labels: '{alertname="DfsKeyWrapperFailed"}'
            value: 1
          - labels: '{alertname="DfsKeyBackupStale"}'
            value: 1
          - labels: '{alertname="DfsKeysLost"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 45m

  - name: no backup of the keys
    interval: 1m
    input_series:
      - series: dfs_keys_backed_up{cluster="c", node="meta-1"}
        values: 0x70 1x10
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 55m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - labels: '{alertname="DfsNoKeyBackup"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 75m

  - name: feeds
    interval: 1m
    input_series:
      - series: dfs_feeds_behind{cluster="c", node="meta-1"}
        values: 0x5 1x5 0x5
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - labels: '{alertname="DfsFeedBehind"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m

  - name: snapshots and backups
    interval: 1m
    input_series:
      - series: dfs_snapshots_late{cluster="c", node="meta-1"}
        values: 0x5 1x5 0x5
      - series: dfs_backups_old{cluster="c", node="meta-1"}
        values: 0x5 2x5 0x5
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - labels: '{alertname="DfsSnapshotLate"}'
            value: 1
          - labels: '{alertname="DfsBackupOld"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m

  - name: a mount loses a change
    interval: 1m
    input_series:
      - series: dfs_clients_with_lost_changes{cluster="c", node="meta-1"}
        values: 0 1 1 0
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - labels: '{alertname="DfsChangesLost"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m

  - name: a metadata server is banned and a storage node is outvoted, and both are replaced
    interval: 1m
    input_series:
      - series: dfs_metadata_banned_servers{cluster="c", node="meta-1"}
        values: 0x2 1x3 0x5
      - series: dfs_outvoted_nodes{cluster="c", node="meta-1"}
        values: 0x2 1x3 0x5
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - labels: '{alertname="DfsServerBanned"}'
            value: 1
          - labels: '{alertname="DfsNodeOutvoted"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m

  - name: a gateway is killed, is forgotten by the leader, and returns
    interval: 1m
    input_series:
      - series: dfs_gateways_down{cluster="c", node="meta-1"}
        values: 0x5 1x9 0x15
      - series: up{job="dfs", cluster="c", node="gateway-1", role="gateway"}
        values: 1x5 0x19 1x5
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - labels: '{alertname="DfsGatewayDown"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 22m
        exp_samples:
          - labels: '{alertname="DfsGatewayDown"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 29m

  - name: the API denies operations, and later fails some
    interval: 1m
    input_series:
      - series: dfs_api_operation_errors_total{cluster="c", operation="read", error="denied"}
        values: 0+5x30
      - series: dfs_api_operation_errors_total{cluster="c", operation="read", error="failed"}
        values: 0x10 5+5x19
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="DfsApiErrors"}'
            value: 1

  - name: lifecycle rules fail once, and later for hours
    interval: 1m
    input_series:
      - series: dfs_gateway_lifecycle_failures_total{cluster="c", node="gateway-1"}
        values: 0x5 1x130 2+1x130 132x70
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 130m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 265m
        exp_samples:
          - labels: '{alertname="DfsLifecycleFailing"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 335m

  - name: gateways deny requests, and later fail some
    interval: 1m
    input_series:
      - series: dfs_gateway_request_duration_seconds_count{cluster="c", operation="get"}
        values: 0+1000x30
      - series: dfs_gateway_request_errors_total{cluster="c", operation="get", error="denied"}
        values: 0+500x30
      - series: dfs_gateway_request_errors_total{cluster="c", operation="get", error="failed"}
        values: 0x10 100+100x9 1000x9
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{alertname="DfsGatewayErrors"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 29m

  - name: machines
    interval: 1m
    input_series:
      - series: dfs_chains_not_spread{cluster="c", node="meta-1"}
        values: 4x70 0x10
      - series: dfs_round_trip_allowed_seconds{cluster="c", node="meta-1"}
        values: 0.2x55 0.5x14 0x10
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 55m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - labels: '{alertname="DfsChainsNotSpread"}'
            value: 1
          - labels: '{alertname="DfsServersFarApart"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 75m

  - name: health
    interval: 1m
    input_series:
      - series: dfs_health{cluster="c", node="meta-1"}
        values: 1x10 2x10 0x5
      - series: dfs_machines_down{cluster="c", node="meta-1"}
        values: 0x10 1x10 0x5
      - series: dfs_machines_essential{cluster="c", node="meta-1"}
        values: 1x21 0x5
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - labels: '{alertname="DfsFailed"}'
            value: 1
          - labels: '{alertname="DfsMachineDown"}'
            value: 1
          - labels: '{alertname="DfsMachineEssential"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m

  - name: degraded
    interval: 1m
    input_series:
      - series: dfs_health{cluster="c", node="meta-1"}
        values: 1x125 0x5
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 115m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 124m
        exp_samples:
          - labels: '{alertname="DfsDegraded"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 130m

  # A week of evaluations would take minutes, so this checks when the alert begins to wait.
  - name: upgrade
    interval: 1m
    input_series:
      - series: dfs_protocol{cluster="c", node="storage-1"}
        values: 35x4 36x15
      - series: dfs_cluster_protocol{cluster="c", node="meta-1"}
        values: 35x14 36x5
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 4m
      - expr: count by (alertname, alertstate) (ALERTS)
        eval_time: 14m
        exp_samples:
          - labels: '{alertname="DfsUpgradeNotFinalized", alertstate="pending"}'
            value: 1
      - expr: count by (alertname) (ALERTS)
        eval_time: 16m
