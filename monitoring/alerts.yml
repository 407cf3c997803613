# Alerts. `severity: page` wakes somebody up, `severity: ticket` can wait until the morning.
groups:
  # The objective is that 99.999 % of the programs' operations succeed, so the budget is 0.001 %.
  # An alert fires when the budget is used up many times too fast, over a long window so that it
  # matters, and over a short one so that the alert ends soon after its cause.
  - name: dfs-objectives
    rules:
      - alert: DfsErrorsFast
        # A few errors in a quiet cluster wake nobody up.
        expr: >-
          (
            (dfs:mount_errors:ratio_1h > 14.4 * 0.00001 and dfs:mount_errors:ratio_5m > 14.4 * 0.00001)
            or (dfs:mount_errors:ratio_6h > 6 * 0.00001 and dfs:mount_errors:ratio_30m > 6 * 0.00001)
          ) and dfs:mount_errors:count_1h > 10
        labels:
          severity: page
        annotations:
          summary: "{{ $value | humanizePercentage }} of the operations on dfs fail"
          description: "The error budget of a month is gone within days. Next: dfs health detail, and the mounts' logs."
      - alert: DfsErrorsSlowly
        expr: >-
          (dfs:mount_errors:ratio_1d > 3 * 0.00001 and dfs:mount_errors:ratio_2h > 3 * 0.00001)
          or (dfs:mount_errors:ratio_3d > 0.00001 and dfs:mount_errors:ratio_6h > 0.00001)
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value | humanizePercentage }} of the operations on dfs fail"
          description: "More than the objective allows. Next: dfs health detail, and the mounts' logs."
      # The objective is that 99 % of the operations take less than 50 ms.
      - alert: DfsSlow
        expr: dfs:mount_slow:ratio_1h > 0.05 and dfs:mount_slow:ratio_5m > 0.05
        for: 2m
        labels:
          severity: page
        annotations:
          summary: "{{ $value | humanizePercentage }} of the operations on dfs take over 50 ms"
          description: "The dashboard shows whether metadata, chains or disks are slow. Next: dfs health detail."
      - alert: DfsRatherSlow
        expr: dfs:mount_slow:ratio_6h > 0.01 and dfs:mount_slow:ratio_30m > 0.01
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value | humanizePercentage }} of the operations on dfs take over 50 ms"
          description: "The dashboard shows whether metadata, chains or disks are slow."

  - name: dfs-nodes
    rules:
      - alert: DfsNodeDown
        expr: up{job="dfs", role=~"meta|storage|keys"} == 0
        for: 10s
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.node }} is down"
          description: "The others go on, but the next failure may stop them. Next: start it, and see its log."
      - alert: DfsNoLeader
        # The second part is 0 for a cluster whose metadata servers are all down.
        expr: >-
          (sum by (cluster) (dfs_metadata_leads)
          or 0 * count by (cluster) (up{job="dfs", role="meta"})) == 0
        for: 10s
        labels:
          severity: page
        annotations:
          summary: "The metadata servers have no leader"
          description: "Nothing can be created or opened. Next: start the metadata servers that are down; two of three suffice."
      - alert: DfsManyElections
        expr: max by (cluster) (changes(dfs_metadata_term[15m])) > 3
        labels:
          severity: ticket
        annotations:
          summary: "The metadata servers elected a leader {{ $value }} times within 15 minutes"
          description: "Their network, disks or processors are too slow or overloaded."
      - alert: DfsClockWrong
        expr: dfs_metadata_clock_error_seconds > 0
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "The clock of a metadata server is wrong by {{ $value | humanizeDuration }}"
          description: "Next: dfs health detail names it; set its clock by a time service."
      - alert: DfsFewDescriptors
        expr: process_open_fds{job="dfs"} / process_max_fds > 0.8
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.node }} uses {{ $value | humanizePercentage }} of its file descriptors"
          description: "Raise the limit: ulimit -n, or LimitNOFILE= in its unit."
      - alert: DfsBug
        expr: dfs_recent_panics > 0
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.node }} met a bug in dfs"
          description: "It goes on. Please report the bug; dfs health detail shows it."

  - name: dfs-data
    rules:
      - alert: DfsChainsFailed
        expr: dfs_chains_failed > 0
        for: 10s
        labels:
          severity: page
        annotations:
          summary: "{{ $value }} chains cannot be written"
          description: "Files with data on them cannot be used. Next: dfs health detail says which nodes to start."
      - alert: DfsChainsDegraded
        expr: dfs_chains_degraded > 0
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} chains lack a replica"
          description: "Next: start the node that is down. dfs resync status shows the repair."
      - alert: DfsDataLost
        expr: dfs_storage_damage_lost > 0
        labels:
          severity: page
        annotations:
          summary: "{{ $labels.node }}: {{ $value }} chunks are damaged on every replica"
          description: "Next: dfs scrub errors lists them."
      - alert: DfsDataDamaged
        expr: increase(dfs_storage_damage_found_total[1h]) > 0
        labels:
          severity: ticket
        annotations:
          summary: "The disk of {{ $labels.node }} returned damaged data"
          description: "It is mended from the replicas. If this goes on, replace the disk. Next: dfs scrub errors."

  - name: dfs-disks
    rules:
      - alert: DfsDiskFault
        expr: dfs_storage_has_fault == 1
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.node }} has given up its disk"
          description: "Next: dfs health detail says why. Replace the disk, or: dfs node trust."
      - alert: DfsFeedBehind
        expr: dfs_feeds_behind > 0
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} feeds of changes are behind"
          description: "Events are lost once the audit trail drops them. Next: dfs feed list."
      - alert: DfsSnapshotLate
        expr: dfs_snapshots_late > 0
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} volumes lack their last scheduled snapshot"
          description: "Next: dfs health detail names them."
      - alert: DfsBackupOld
        expr: dfs_backups_old > 0
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} backups are too old"
          description: "In a standby, this is the restored backup. Next: dfs health detail."
      - alert: DfsDiskSlow
        # The share of syncs that take over 200 ms.
        expr: >-
          1 - rate(dfs_disk_operation_duration_seconds_bucket{operation="sync", le="0.2"}[2m])
          / ignoring (le) rate(dfs_disk_operation_duration_seconds_count{operation="sync"}[2m]) > 0.05
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value | humanizePercentage }} of the syncs of {{ $labels.node }} take over 200 ms"
          description: "Its disk is failing or overloaded by other programs."
      - alert: DfsDiskFillsUp
        expr: >-
          dfs_storage_disk_used_bytes / dfs_storage_disk_size_bytes > 0.85
          or dfs_metadata_disk_free_bytes < 1.5 * dfs_metadata_disk_reserved_bytes
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "The disk of {{ $labels.node }} is nearly full"
          description: "Next: add a machine (dfs machine add), remove files, or free space of other programs."
      - alert: DfsDiskFull
        expr: >-
          dfs_storage_disk_used_bytes / dfs_storage_disk_size_bytes > 0.95
          or dfs_metadata_disk_free_bytes < dfs_metadata_disk_reserved_bytes
        for: 1m
        labels:
          severity: page
        annotations:
          summary: "The disk of {{ $labels.node }} is full"
          description: "Programs get ENOSPC. Next: remove files, or free space of other programs."

  - name: dfs-security
    rules:
      - alert: DfsRefusedConnections
        expr: sum by (cluster, node) (increase(dfs_connections_refused_total[5m])) > 5
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.node }} refused {{ $value | humanize }} connections within 5 minutes"
          description: "Somebody tries to connect without a certificate of this cluster, or with that of a replaced machine. Its log says who."
      - alert: DfsDenials
        expr: >-
          sum by (cluster) (increase(dfs_metadata_request_errors_total{error="denied"}[5m]))
          + sum by (cluster) (increase(dfs_chain_request_errors_total{error="denied"}[5m])) > 100
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value | humanize }} requests were denied within 5 minutes"
          description: "A user or a program tries what it may not do. The servers' logs say who."
      - alert: DfsCertificateExpires
        expr: dfs_expiring_certificates > 0
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} certificates in use are not being renewed"
          description: "dfs health detail names them, and dfs keys status shows whether key servers can renew."

  - name: dfs-machines
    rules:
      - alert: DfsFailed
        expr: dfs_health == 2
        # Longer than the alerts that name a cause, so that they can inhibit it.
        for: 90s
        labels:
          severity: page
        annotations:
          summary: "Something cannot be read or written"
          description: "Next: dfs health detail."
      - alert: DfsDegraded
        # For findings without an alert of their own, such as CLASS_SHORT and TIERING_STALLED.
        expr: dfs_health == 1
        for: 2h
        labels:
          severity: ticket
        annotations:
          summary: "The cluster has been degraded for two hours"
          description: "Next: dfs health detail."
      - alert: DfsMachineDown
        expr: dfs_machines_down > 0
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} machines are down"
          description: "Their servers are down, and their chains lack a replica. Next: dfs health detail names them."
      - alert: DfsMachineEssential
        expr: dfs_machines_essential > 0
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "The loss of one machine would stop the cluster"
          description: "Next: dfs health detail names it; dfs machine add."
      - alert: DfsChainsNotSpread
        expr: dfs_chains_not_spread > 0
        for: 1h
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} chains have two members in one failure domain"
          description: "The loss of one machine, rack or site may lose data. Next: dfs health detail."
      - alert: DfsServersFarApart
        expr: dfs_round_trip_allowed_seconds > 0.35
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "Servers are farther apart than dfs supports"
          description: "Elections and failovers may not end. Next: dfs health detail names the link."

  - name: dfs-liars
    rules:
      - alert: DfsServerBanned
        expr: max by (cluster) (dfs_metadata_banned_servers) > 0
        labels:
          severity: page
        annotations:
          summary: "A metadata server has contradicted itself, and the group tolerates no further fault"
          description: "Replace the server. Next: dfs meta evidence"
      - alert: DfsNodeOutvoted
        expr: max by (cluster) (dfs_outvoted_nodes) > 0
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} storage nodes have returned wrong blocks"
          description: "Drain them. Next: dfs health detail"
      - alert: DfsChangesLost
        expr: max by (cluster) (dfs_clients_with_lost_changes) > 0
        labels:
          severity: ticket
        annotations:
          summary: "The mounts of {{ $value }} hosts or users have lost changes that were not synced yet"
          description: "Their logs name the files. Next: dfs health detail"

  - name: dfs-gateways
    rules:
      - alert: DfsGatewayDown
        # The leader forgets a gateway after ten minutes, so failed scrapes count too.
        expr: >-
          max by (cluster) (dfs_gateways_down) > 0
          or count by (cluster) (up{job="dfs", role="gateway"} == 0)
        for: 30s
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} S3 gateways are down"
          description: "Their clients get errors, unless a balancer sends them to another. Next: dfs status, and the gateway's log."
      - alert: DfsGatewayErrors
        # Refusals by a rate limit are no failures. A few errors at a quiet gateway wake nobody up.
        expr: >-
          sum by (cluster) (rate(dfs_gateway_request_errors_total{error="failed"}[5m]))
          / sum by (cluster) (rate(dfs_gateway_request_duration_seconds_count[5m])) > 0.01
          and sum by (cluster) (increase(dfs_gateway_request_errors_total{error="failed"}[5m])) > 10
        for: 2m
        labels:
          severity: page
        annotations:
          summary: "{{ $value | humanizePercentage }} of the S3 requests get a server error"
          description: "Next: dfs health detail, and the gateways' logs."
      - alert: DfsLifecycleFailing
        # The next scan makes up for a single failure.
        expr: sum by (cluster) (increase(dfs_gateway_lifecycle_failures_total[1h])) > 0
        for: 2h
        labels:
          severity: ticket
        annotations:
          summary: "Lifecycle rules keep failing, so expired objects or old uploads stay"
          description: "The gateways' logs name the bucket and the cause. Next: restore the access of the user who set the rules, or set them again as the bucket's owner."
      - alert: DfsApiErrors
        expr: sum by (cluster) (increase(dfs_api_operation_errors_total{error="failed"}[10m])) > 5
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "Operations of the API end as busy, unavailable or internal"
          description: "Next: dfs health detail, and the log of dfs api."

  - name: dfs-keys
    rules:
      - alert: DfsKeysUnavailable
        expr: dfs_keys_available == 0
        for: 10s
        labels:
          severity: page
        annotations:
          summary: "No key server hands out keys"
          description: "Nobody can mount, and running mounts get no new keys. Next: dfs health detail names the cause."
      - alert: DfsKeyServerOutside
        expr: dfs_key_servers_down > 0
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} key servers are down or outside their group"
          description: "The next failure may stop all new mounts. Next: dfs status."
      - alert: DfsKeyWrapperFailed
        expr: dfs_key_wrappers_failed > 0
        for: 1m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} key servers cannot use their HSM or other wrapper"
          description: "They cannot open the master key after a restart. Next: dfs keys status."
      - alert: DfsNoKeyBackup
        expr: dfs_keys_backed_up == 0
        for: 1h
        labels:
          severity: ticket
        annotations:
          summary: "The keys have no backup"
          description: "If the key servers are lost, all files are lost. Next: dfs keys backup --automatic DIR."
      - alert: DfsKeyBackupStale
        expr: dfs_volumes_without_key_backup > 0
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "No backup has the present keys of {{ $value }} volumes"
          description: "New files depend on the key servers alone, and rotations wait. Next: dfs keys backup."
      - alert: DfsKeysLost
        expr: dfs_files_without_key > 0
        for: 10s
        labels:
          severity: page
        annotations:
          summary: "No key server has the keys of {{ $value }} files"
          description: "They cannot be read. Next: dfs health explain KEYS_LOST."

  - name: dfs-upgrades
    rules:
      - alert: DfsUpgradeNotFinalized
        expr: max by (cluster) (dfs_protocol) > max by (cluster) (dfs_cluster_protocol)
        for: 7d
        labels:
          severity: ticket
        annotations:
          summary: "An upgrade began a week ago, and is not finalized"
          description: "The next release cannot be installed without a stop. Next: dfs upgrade status."
