# Prometheus alerting rules for kvorum. The rules distinguish clusters by the `cluster` label, which the scrape
# configuration sets (see prometheus.yml). Without that label, all nodes count as one cluster.
# The `manual` annotation is the alert's runbook: a page and a heading of the manual, which ships with each release.
groups:
  - name: kvorum
    rules:
      - alert: KvorumNoActiveController
        expr: sum by (cluster) (kafka_controller_active_controller_count) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No controller is active
          description: >-
            Brokers keep serving, but metadata changes fail and leadership does not fail over if a broker goes down. Run
            `kvorum quorum status -c server.properties` on a node to see the state of each controller, and start those that are down.
          manual: docs/operate/repair.md#no-controller-is-active

      - alert: KvorumSeveralActiveControllers
        expr: sum by (cluster) (kafka_controller_active_controller_count) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} controllers are active in one cluster"
          description: >-
            Either a controller was formatted as a separate quorum, or two clusters share the same `cluster` label. To see each controller's
            quorum, run `kvorum quorum status -c server.properties --bootstrap-controller HOST:9093` on a node, once per controller.
          manual: docs/operate/runbooks.md#several-active-controllers

      - alert: KvorumBrokerWithoutController
        expr: kvorum_broker_seconds_since_controller > 10 or kvorum_broker_waits_for_controller == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Broker {{ $labels.instance }} cannot reach an active controller
          description: >-
            The broker is serving from its last known metadata. If it has just started, it may not be serving at all. Run
            `kvorum quorum status -c server.properties` on its host to see whether there is no active controller or the broker cannot reach
            it.
          manual: docs/operate/runbooks.md#broker-without-a-controller

      - alert: KvorumOfflinePartitions
        expr: max by (cluster) (kafka_controller_offline_partitions_count) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Offline partitions: {{ $value }}"
          description: >-
            These partitions have no leader, so clients cannot produce to or consume from them. `kvorum cluster health` lists the partitions
            and the brokers to start.
          manual: docs/operate/failover.md#offline-partitions

      - alert: KvorumUnderMinISR
        expr: sum by (cluster) (kafka_replica_manager_under_min_isr_partition_count) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions below min.insync.replicas: {{ $value }}"
          description: >-
            Producers with acks=all cannot write to these partitions. `kvorum cluster health` lists the partitions and the brokers that are
            down or lagging.
          manual: docs/operate/runbooks.md#under-replicated-partitions

      - alert: KvorumDiskStalled
        expr: kvorum_disk_stalled > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.directory }} on {{ $labels.instance }} is stalled
          description: >-
            Writes to this directory do not complete. Check the device and the kernel log, and whether a snapshot has left the file
            system frozen. `kvorum cluster health` lists the affected partitions. The node recovers without a restart when the disk responds.
          manual: docs/operate/repair.md#stalled-disk

      - alert: KvorumDiskFull
        expr: kvorum_disk_state > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.directory }} on {{ $labels.instance }} is full
          description: >-
            A broker rejects writes to this directory, and a controller gives up leadership. `kvorum cluster log-dirs --topics` shows disk
            usage by topic. Delete old records with `kvorum topic trim TOPIC --offset @-24h`, or grow the file system. For a dedicated
            controller, see docs/operate/repair.md#controller-disk-full instead.
          manual: docs/operate/repair.md#broker-disk-full

      - alert: KvorumLogDirectoryOffline
        expr: kafka_log_manager_offline_log_directory_count > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A log directory on broker {{ $labels.instance }} is offline
          description: >-
            I/O to the directory failed, and the broker took its replicas in that directory offline. `kvorum cluster log-dirs` shows which
            directory failed. Repair or replace the disk, then restart the broker.
          manual: docs/operate/repair.md#broker-disk-failure

      - alert: KvorumNodeDown
        expr: up{job="kvorum"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is not responding"
          description: >-
            The node is down, or Prometheus cannot reach its kvorum.metrics.listener. Run `systemctl status kvorum` and
            `journalctl -u kvorum` on its host to see why it stopped.
          manual: docs/operate/runbooks.md#node-down

      - alert: KvorumBrokersFenced
        expr: max by (cluster) (kafka_controller_fenced_broker_count) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Fenced brokers: {{ $value }}"
          description: >-
            These brokers are registered but are down or still starting. `kvorum cluster brokers` lists them. If a broker is permanently
            gone, remove it with `kvorum cluster decommission ID`.
          manual: docs/operate/runbooks.md#fenced-broker

      - alert: KvorumUnderReplicated
        expr: sum by (cluster) (kafka_replica_manager_under_replicated_partitions) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Under-replicated partitions: {{ $value }}"
          description: >-
            Further broker failures could make records unavailable or lose them. `kvorum cluster health` lists the brokers that are down or
            lagging.
          manual: docs/operate/runbooks.md#under-replicated-partitions

      - alert: KvorumDiskLow
        expr: kvorum_disk_free_bytes / kvorum_disk_total_bytes < 0.15
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value | humanizePercentage }} disk space is free for {{ $labels.directory }} on {{ $labels.instance }}"
          description: >-
            Free up disk space before the disk fills. `kvorum cluster log-dirs --topics` shows disk usage by topic. Reduce retention.ms for
            the largest topics, or reassign replicas to other brokers with `kvorum partitions balance --by bytes`.
          manual: docs/operate/repair.md#broker-disk-full

      - alert: KvorumMetadataBehind
        expr: >-
          (kafka_controller_last_applied_record_lag_ms > 10000 or kafka_broker_metadata_last_applied_record_lag_ms > 10000
          or kafka_controller_last_applied_record_offset < 0 or kafka_broker_metadata_last_applied_record_offset < 0)
          and on (cluster) sum by (cluster) (kafka_controller_active_controller_count) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is lagging behind the metadata log"
          description: >-
            A lagging broker does not see new topics or leader changes, and a lagging controller cannot take over. Possible causes are a
            full disk, a network problem or clock skew. Check the node's log, and run `kvorum quorum status` to see the lag of each node.
          manual: docs/operate/runbooks.md#metadata-lag

      - alert: KvorumManyElections
        expr: max by (cluster) (round(increase(kafka_controller_new_active_controllers_count[15m]))) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} controller elections in 15 minutes"
          description: >-
            Controllers are crashing, or their hosts, disks or network are so slow that heartbeats time out. `journalctl -u kvorum` on their
            hosts shows restarts and elections, and `kvorum quorum status` shows the lag of each controller.
          manual: docs/operate/runbooks.md#frequent-elections

      - alert: KvorumRecordsDamaged
        expr: count by (cluster, instance, topic) (kvorum_log_damaged_position) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Topic {{ $labels.topic }} has corrupt records on {{ $labels.instance }}
          description: >-
            The automatic repair has not finished. `kvorum cluster health` shows why, for example a stopped replica or a full disk.
          manual: docs/operate/corruption.md#scrubbing

      - alert: KvorumRecordsUnrecoverable
        expr: kvorum_log_unrecoverable_ranges > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Corrupt records have no intact copy on {{ $labels.instance }}
          description: >-
            Consumers cannot read past the records. `kvorum cluster health` lists the offsets, and `kvorum partitions skip-corrupt` skips them.
          manual: docs/operate/corruption.md#no-intact-copy

      - alert: KvorumReplicasDiffer
        expr: kvorum_scrub_mismatched_replicas > 0
        labels: {severity: critical}
        annotations:
          summary: A replica differs from another in-sync replica on {{ $labels.instance }}
          description: >-
            All checksums are valid, so the brokers cannot tell which replica is right. `kvorum cluster health` lists the brokers and offsets.
          manual: docs/operate/corruption.md#replica-mismatch

      - alert: KvorumRepeatedCorruption
        expr: increase(kvorum_log_corrupt_segments_total[7d]) >= 3
        labels: {severity: warning}
        annotations:
          summary: Corruption was found repeatedly on {{ $labels.instance }}
          description: >-
            A disk may be failing. Check the kernel log and the SMART data, run `kvorum cluster scrub`, and replace the disk.
          manual: docs/operate/runbooks.md#unreliable-disk

      - alert: KvorumMetadataLogCorrupt
        expr: kvorum_metadata_log_corrupt > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The metadata log is corrupt on {{ $labels.instance }}
          description: >-
            The automatic repair needs a healthy majority of the other controllers. Check `kvorum cluster health` and `kvorum quorum status`.
          manual: docs/operate/repair.md#corrupt-metadata-log

      - alert: KvorumScrubOverdue
        expr: kvorum_scrub_oldest_unscrubbed_seconds > 2 * (kvorum_scrub_interval_seconds > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Scrubbing is overdue on {{ $labels.instance }}
          description: >-
            Corruption can remain undetected. Raise kvorum.scrub.bytes.per.second, and check `kvorum cluster scrub --dry-run` for errors.
          manual: docs/operate/corruption.md#scrubbing

      - alert: KvorumRecordsSetAside
        expr: sum by (cluster, instance) (kvorum_set_aside_copies{committed="true"}) > 0
        labels: {severity: warning}
        annotations:
          summary: Committed records were removed from the log and set aside on {{ $labels.instance }}
          description: >-
            Consumers cannot read these acknowledged records. Find them with `kvorum partitions set-aside list`, and save them with
            `kvorum partitions set-aside export ID`. Then `kvorum partitions set-aside delete ID` clears this alert.
          manual: docs/operate/set-aside-records.md#list-export-and-delete

      - alert: KvorumLeadersMoved
        expr: max by (cluster) (kafka_controller_preferred_replica_imbalance_count) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Partitions not led by their preferred replica: {{ $value }}"
          description: >-
            Leadership is unbalanced, so some brokers carry extra load. If `kvorum cluster health` reports no problems,
            auto.leader.rebalance.enable is false. Run `kvorum partitions elect` to elect the preferred leaders.
          manual: docs/operate/runbooks.md#leader-imbalance

      - alert: KvorumCertificateExpires
        expr: kvorum_raft_certificate_expiration_timestamp_seconds - time() < 14 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: The Raft certificate of controller {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: >-
            Once it expires, the controller cannot connect to the other controllers. Run `openssl x509 -noout -enddate -in FILE` on
            kvorum.raft.tls.certificate.file and kvorum.raft.tls.ca.file to see which one is expiring, and replace that file. The controller
            reloads it without a restart.
          manual: docs/operate/dependencies.md#certificate-and-ca-expiry

      - alert: KvorumListenerCertificateExpires
        expr: kvorum_listener_certificate_expiration_timestamp_seconds - time() < 14 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: >-
            Once it expires, clients and other nodes cannot connect to this listener. Replace the file at ssl.keystore.location; the node
            reloads it automatically. If the certificate was created with `kvorum tls issue`, renew it with `kvorum tls renew node-ID`.
          manual: docs/operate/security.md#certificate-renewal

      - alert: KvorumRemoteStorageDown
        expr: kvorum_remote_storage_up == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Broker {{ $labels.instance }} cannot use the bucket of tiered storage
          description: >-
            Consumers of remote records wait, and the disk fills up because segments are not uploaded. Run `kvorum cluster health` to see the
            cause and the time until the disk is full.
          manual: docs/operate/tiered-storage.md#troubleshooting

      - alert: KvorumRemoteStorageProblem
        expr: kvorum_remote_problems > 0 and kvorum_remote_storage_up == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} reports a problem with tiered storage
          description: >-
            The bucket is available, but the catalog is unusable, records are missing, or tasks keep failing. Run `kvorum cluster health` to see the
            cause and the remedy.
          manual: docs/operate/tiered-storage.md#troubleshooting

      - alert: KvorumRemoteUploadsFailing
        expr: increase(kafka_broker_topic_remote_copy_errors_total[15m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} repeatedly fails to upload segments of topic {{ $labels.topic }}
          description: >-
            Local retention cannot delete segments that are not uploaded. Run `kvorum topic describe TOPIC` to see the upload lag and the error.
          manual: docs/operate/tiered-storage.md#troubleshooting

      - alert: KvorumRemoteReadsFailing
        expr: increase(kafka_broker_topic_remote_fetch_errors_total[15m]) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} repeatedly fails to read remote segments of topic {{ $labels.topic }}
          description: >-
            Consumers wait at the affected offsets. Run `kvorum cluster health` to see the cause, and `kvorum storage remote verify URL` to find
            missing or corrupt objects.
          manual: docs/operate/tiered-storage.md#troubleshooting

      - alert: KvorumRemoteBackupFailing
        expr: increase(kvorum_remote_backup_failures_total[15m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} repeatedly fails to back up to the bucket
          description: >-
            A restore from the bucket would lose recent metadata, group offsets and compacted records. Run `kvorum cluster health` to see the cause.
          manual: docs/operate/runbooks.md#failed-backup

      - alert: KvorumMirrorStopped
        expr: sum by (cluster, mirror, state) (kvorum_mirror_partitions{state=~"diverged|gap|source-recreated|invalid-batch"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions of mirror {{ $labels.mirror }} that have stopped in state {{ $labels.state }}: {{ $value }}"
          description: >-
            No further records are mirrored until an operator intervenes. Run `kvorum cluster health` to see the partitions and the command that
            resumes them.
          manual: docs/operate/mirror-monitoring.md#health-findings

      - alert: KvorumMirrorFetchFailing
        expr: max by (cluster, mirror) (kvorum_mirror_fetch_failing_seconds) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Mirror {{ $labels.mirror }} cannot copy records from its source
          description: >-
            The lag grows, and a failover would lose the records that are not mirrored. Run `kvorum mirror status NAME` to see the error, such as an
            unreachable source or expired credentials.
          manual: docs/operate/mirror-monitoring.md#health-findings

      - alert: KvorumMirrorSealingStuck
        expr: max by (cluster, mirror) (kvorum_mirror_topics{phase="sealing"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A promotion or failover of mirror {{ $labels.mirror }} has not completed
          description: >-
            The topics still reject writes. Run `kvorum cluster health` to see the partitions that lack a leader or in-sync replicas.
          manual: docs/operate/mirror-monitoring.md#health-findings

      - alert: KvorumMirrorLagging
        expr: max by (cluster, mirror) (kvorum_mirror_lag_seconds) > 300
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind its source
          description: >-
            A failover would lose the records of that period. This is expected during the initial copy. Otherwise, run `kvorum mirror status NAME` to
            see which topics lag, and whether the bandwidth limit or a quota at the source slows them down.
          manual: docs/operate/mirror-monitoring.md#lag

      - alert: KvorumMirrorPaused
        expr: sum by (cluster, mirror) (kvorum_mirror_partitions{state="paused"}) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "Partitions of mirror {{ $labels.mirror }} that are paused: {{ $value }}"
          description: >-
            A paused partition has no lag series, but a failover would lose all records since the pause. Run `kvorum mirror resume NAME`.
          manual: docs/operate/mirror-monitoring.md#health-findings

      - alert: KvorumMirrorSyncFailing
        expr: max by (cluster, mirror) (kvorum_mirror_sync_failing_seconds) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Mirror {{ $labels.mirror }} cannot synchronize with its source
          description: >-
            New topics, partitions, configs, group offsets and ACLs are not copied. Run `kvorum mirror status NAME` to see the error.
          manual: docs/operate/mirror-monitoring.md#health-findings

      - alert: KvorumMirrorSuspect
        expr: sum by (cluster, mirror) (kvorum_mirror_partitions{state="suspect"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Partitions of mirror {{ $labels.mirror }} that may have other keys than the source: {{ $value }}"
          description: >-
            Deleted keys may be alive or values may be missing, and the topics cannot be promoted. Run `kvorum cluster health` to see the remedy.
          manual: docs/operate/mirrors.md#missed-tombstones

      - alert: KvorumMirrorNeedsAttention
        expr: max by (cluster, mirror, kind) (kvorum_mirror_findings{kind!~"unsupported-config|acl-not-at-source"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Mirror {{ $labels.mirror }} has findings of kind {{ $labels.kind }}
          description: >-
            A topic, a config or a group does not follow the source until an operator intervenes. Run `kvorum cluster health` to see the remedy.
          manual: docs/operate/mirror-monitoring.md#health-findings
