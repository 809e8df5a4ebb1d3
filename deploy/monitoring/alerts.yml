# Alerts for kvorum's clusters, for Prometheus. They tell clusters apart by the label `cluster`, which the scrape
# configuration sets (prometheus.yml); where there is none, all nodes count as one cluster.
# The annotation `manual` is a page of kvorum's documentation.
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
            Brokers go on serving, but nothing can be created or changed, and nobody takes over from a broker that dies.
            `kvorum quorum status -c server.properties`, run on a node, says what is the matter with each
            controller. Start those that do not run.
          manual: docs/operate/repair.md#no-controller-is-active

      - alert: KvorumSeveralActiveControllers
        expr: sum by (cluster) (kafka_controller_active_controller_count) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} controllers are active in one cluster"
          description: >-
            Either a controller was formatted as a quorum of its own, or nodes of two clusters have the same label `cluster`.
            `kvorum quorum status -c server.properties --bootstrap-controller HOST:9093`, run on a node for each controller, shows its quorum.
          manual: docs/operate/cluster.md#format

      - alert: KvorumBrokerWithoutController
        expr: kvorum_broker_seconds_since_controller > 10 or kvorum_broker_waits_for_controller == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The broker {{ $labels.instance }} has no active controller
          description: >-
            It serves by the metadata that it has; one that was just started may not serve at all. On its machine,
            `kvorum quorum status -c server.properties`, run on a node, says whether there is no active
            controller or the broker does not reach it.
          manual: docs/operate/failover.md#all-controllers-are-gone

      - alert: KvorumOfflinePartitions
        expr: max by (cluster) (kafka_controller_offline_partitions_count) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions without a leader: {{ $value }}"
          description: >-
            Nobody can write or read them. `kvorum cluster health` names them, and the brokers that have to be started.
          manual: docs/operate/failover.md#no-eligible-replica-is-left

      - alert: KvorumUnderMinISR
        expr: sum by (cluster) (kafka_replica_manager_under_min_isr_partition_count) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions with fewer in-sync replicas than min.insync.replicas: {{ $value }}"
          description: >-
            Producers with acks=all cannot write to them. `kvorum cluster health` names them, and the brokers that are down or behind.
          manual: docs/operate/monitoring.md#is-the-cluster-healthy

      - alert: KvorumDiskFull
        expr: kvorum_disk_state > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.directory }} on {{ $labels.instance }} is full
          description: >-
            A broker refuses records for it, and a controller hands the lead to others. `kvorum cluster log-dirs --topics` shows what
            takes the room, and `kvorum topic trim TOPIC --offset @-24h` deletes old records; or enlarge the file system.
          manual: docs/operate/repair.md#a-brokers-disk-is-full

      - alert: KvorumLogDirectoryOffline
        expr: kafka_log_manager_offline_log_directory_count > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A log directory of the broker {{ $labels.instance }} has failed
          description: >-
            The operating system refuses to read or write there, and the broker has given up its replicas in it.
            `kvorum cluster log-dirs` names the directory. Mend or replace the disk, and restart the broker.
          manual: docs/operate/repair.md#a-brokers-disk-is-lost

      - alert: KvorumNodeDown
        expr: up{job="kvorum"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: >-
            The node does not run, or Prometheus does not reach its kvorum.metrics.listener. On its machine, `systemctl status kvorum`
            and `journalctl -u kvorum` say why it has ended.
          manual: docs/operate/repair.md

      - alert: KvorumBrokersFenced
        expr: max by (cluster) (kafka_controller_fenced_broker_count) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Registered brokers that do not serve: {{ $value }}"
          description: >-
            They are down, or wait for something at their start. `kvorum cluster brokers` shows which ones. One that is gone for good is
            taken off the list by `kvorum cluster unregister --broker ID`.
          manual: docs/operate/monitoring.md#is-the-cluster-healthy

      - alert: KvorumUnderReplicated
        expr: sum by (cluster) (kafka_replica_manager_under_replicated_partitions) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Partitions that lack in-sync replicas: {{ $value }}"
          description: >-
            If more brokers fail, records are out of reach or lost. `kvorum cluster health` names the brokers that are down or behind.
          manual: docs/operate/monitoring.md#is-the-cluster-healthy

      - alert: KvorumDiskLow
        expr: kvorum_disk_free_bytes / kvorum_disk_total_bytes < 0.15
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the disk of {{ $labels.directory }} on {{ $labels.instance }} is free"
          description: >-
            Make room before it is full. `kvorum cluster log-dirs --topics` shows what takes it: shorten retention.ms of those topics, or
            move replicas to other brokers with `kvorum partitions balance --by bytes`.
          manual: docs/operate/repair.md#a-brokers-disk-is-full

      - alert: KvorumMetadataBehind
        expr: >-
          (kafka_controller_last_applied_record_lag_ms > 10000 or kafka_broker_metadata_last_applied_record_lag_ms > 10000)
          and on (cluster) sum by (cluster) (kafka_controller_active_controller_count) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not follow the metadata log"
          description: >-
            A broker then does not learn of new topics and leaders, and a controller cannot take over. Its disk may be full, its network
            broken or its clock wrong: its log says why, and `kvorum quorum status` how far each node is.
          manual: docs/operate/repair.md#a-controllers-disk-is-full

      - alert: KvorumManyElections
        expr: max by (cluster) (round(increase(kafka_controller_new_active_controllers_count[15m]))) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} elections of an active controller in 15 minutes"
          description: >-
            Controllers die, or their machines, disks or network are too slow for them to hear each other in time. `journalctl -u kvorum`
            on their machines shows restarts and elections, and `kvorum quorum status` how far each controller is.
          manual: docs/operate/failover.md#the-active-controller-stops

      - alert: KvorumRecordsDamaged
        expr: count by (cluster, instance, topic) (kvorum_log_damaged_position) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Stored records of {{ $labels.topic }} on {{ $labels.instance }} are damaged
          description: >-
            A broker that follows repairs them by itself, one that leads does not. `kvorum cluster maintenance start --broker ID` lets
            others lead. When this alert has gone, end that with `kvorum cluster maintenance stop --broker ID`.
          manual: docs/operate/repair.md#stored-records-are-damaged

      - alert: KvorumRecordsSetAside
        expr: sum by (cluster, instance) (kvorum_set_aside_copies{committed="true"}) > 0
        labels: {severity: warning}
        annotations:
          summary: Committed records were truncated and set aside on {{ $labels.instance }}
          description: >-
            Consumers cannot read these acknowledged records. Find them with `kvorum partitions set-aside list`, and save them with
            `kvorum partitions set-aside export ID`. Then `kvorum partitions set-aside delete ID` clears this alert.
          manual: docs/operate/set-aside-records.md#list-export-and-delete

      - alert: KvorumLeadersMoved
        expr: max by (cluster) (kafka_controller_preferred_replica_imbalance_count) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Partitions that are not led by their preferred replicas: {{ $value }}"
          description: >-
            Some brokers have more work than their share. If `kvorum cluster health` finds nothing wrong, auto.leader.rebalance.enable
            is off: `kvorum partitions elect` gives the leaders back.
          manual: docs/reference/cli.md#what-you-want-to-do

      - alert: KvorumCertificateExpires
        expr: kvorum_raft_certificate_expiration_timestamp_seconds - time() < 14 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: The Raft certificate of the controller {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: >-
            Then it cannot connect to the other controllers. `openssl x509 -noout -enddate -in FILE` shows which of the files of
            kvorum.raft.tls.certificate.file and kvorum.raft.tls.ca.file it is. Renew that, and restart the controller.
          manual: docs/operate/cluster.md#tls-on-the-raft-port

      - alert: KvorumListenerCertificateExpires
        expr: kvorum_listener_certificate_expiration_timestamp_seconds - time() < 14 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: The certificate of the listener {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: >-
            Then nobody can connect there, neither clients nor other nodes. Put a new one into the file of ssl.keystore.location, which the
            node reads again by itself: `kvorum tls renew node-ID` makes it, where `kvorum tls issue` has made this one.
          manual: docs/operate/security.md#certificates-end
