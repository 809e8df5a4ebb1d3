// Package problem has the catalog that gives each kind of finding its severity and runbook, and defines what a node reports about itself to
// `kvorum cluster health`. The component that detects a condition returns a Problem, the node collects them for the DescribeProblems request, and
// package admin turns each one into a finding. The package is a leaf, so that every layer can report.
//
//kvorum:pure
package problem

import "strings"

// Kind identifies a condition. The values are sent between releases and must not change.
type Kind string

// The conditions that nodes report.
const (
	// AwaitingReplicas is a partition without a leader whose election waits for replicas that may hold more records.
	AwaitingReplicas Kind = "awaiting-replicas"
	// LogLost is a replica whose log is missing or shorter than the broker's own checkpoints.
	LogLost Kind = "log-lost"
	// LossUnaccepted is a partition without a leader whose best log lacks records, and for which no operator has accepted that loss.
	LossUnaccepted Kind = "loss-unaccepted"
	// LossRecorded is a known loss of committed records or audit events that no operator has cleared.
	LossRecorded Kind = "loss-recorded"
	// RecordsSetAside is a replica that truncated records which may have been committed, and retained a copy of them.
	RecordsSetAside Kind = "records-set-aside"
	// StrayLogs is a partition directory that the broker keeps but does not serve.
	StrayLogs Kind = "stray-logs"
	// TruncationBlocked is a replica that stopped following because it has no disk space for such a copy.
	TruncationBlocked Kind = "truncation-blocked"
	// CoordinatorLoadFailed is a partition of an internal topic that its coordinator cannot load.
	CoordinatorLoadFailed Kind = "coordinator-load-failed"
	// UnsupportedPartition is a partition that the broker does not open because it uses a feature that kvorum lacks.
	UnsupportedPartition Kind = "unsupported-partition"
	// MetadataDiverged is a broker that does not follow the controllers because they have lost committed metadata.
	MetadataDiverged Kind = "metadata-diverged"
	// ControllersDiverged is a controller that has exited because the quorum has committed metadata that conflicts with its own.
	ControllersDiverged Kind = "controllers-diverged"
	// ControllerStorageLost is a running controller whose log directory was deleted or replaced.
	ControllerStorageLost Kind = "controller-storage-lost"
	// ControllerRestored is a controller that runs on a copy of its metadata log, and waits for other voters before it votes.
	ControllerRestored Kind = "controller-restored"
	// RaftCertificateUntrusted is a controller that has rejected changed Raft files, because the CA file does not accept the certificate.
	RaftCertificateUntrusted Kind = "raft-certificate-untrusted"
	// DiskStalled is a log directory or metadata log directory whose disk does not complete writes.
	DiskStalled Kind = "disk-stalled"
	// DiskFilling is a disk of a broker that has little space left, or will be full soon at its current growth.
	DiskFilling Kind = "disk-filling"
	// BrokerUnreachable is a broker that cannot reach some of the brokers with which it shares partitions.
	BrokerUnreachable Kind = "broker-unreachable"
	// BrokerDemoted is a broker from which the controller has moved leadership because of a disk or network fault.
	BrokerDemoted Kind = "broker-demoted"
	// DuplicateBroker is a broker ID that two running processes claim.
	DuplicateBroker Kind = "duplicate-broker"
	// BalancerStuck is a balancer in auto mode that has work and makes no progress.
	BalancerStuck Kind = "balancer-stuck"
	// DecommissionStuck is a broker decommission that makes no progress.
	DecommissionStuck Kind = "decommission-stuck"
	// BalancerStateInvalid is an entry of the balancer in the metadata that cannot be decoded.
	BalancerStateInvalid Kind = "balancer-state-invalid"
	// GuardrailNotEnforced is a stored guardrail that cannot be decoded, or a voter whose release does not support guardrails.
	GuardrailNotEnforced Kind = "guardrail-not-enforced"
	// RetentionHeld is a topic whose retention and compaction are suspended after a recovery or a restore.
	RetentionHeld Kind = "retention-held"
	// ConfigUnresolved is a stored dynamic config whose placeholders the broker cannot resolve.
	ConfigUnresolved Kind = "config-unresolved"
	// SubscriptionUnsupported is a client metrics subscription with a match pattern that the broker cannot evaluate.
	SubscriptionUnsupported Kind = "subscription-unsupported"
	// TelemetryForwardingFailed is a broker whose latest request to the OTLP receiver of client metrics failed.
	TelemetryForwardingFailed Kind = "telemetry-forwarding-failed"
	// RemoteStorageUnavailable is a broker that cannot reach the bucket of tiered storage, or has not finished its first check of it.
	RemoteStorageUnavailable Kind = "remote-storage-unavailable"
	// RemoteStorageDenied is a broker whose credentials the bucket rejects.
	RemoteStorageDenied Kind = "remote-storage-denied"
	// RemoteCopyFailing is a partition whose leader repeatedly fails to upload a segment although the bucket is available.
	RemoteCopyFailing Kind = "remote-copy-failing"
	// RemoteDeletionFailing is a partition whose remote segments repeatedly cannot be deleted although the bucket is available.
	RemoteDeletionFailing Kind = "remote-deletion-failing"
	// RemoteRecordsMissing is a tiered partition with offsets that are neither local nor in a known remote segment.
	RemoteRecordsMissing Kind = "remote-records-missing"
	// RemoteTopicUnknown is a topic that has remote segments but is not in the metadata, although the broker did not see its deletion.
	RemoteTopicUnknown Kind = "remote-topic-unknown"
	// RemoteTopicNotTiered is a partition with remote records whose topic neither uses tiered storage nor disables it explicitly.
	RemoteTopicNotTiered Kind = "remote-topic-not-tiered"
	// RemoteReplicaIncomplete is a follower that has some records in neither tier, usually because tiered storage was disabled.
	RemoteReplicaIncomplete Kind = "remote-replica-incomplete"
	// RemoteCatalogIncomplete is a partition of __remote_log_metadata from which the broker has lost or skipped records.
	RemoteCatalogIncomplete Kind = "remote-catalog-incomplete"
	// RemoteCatalogUnavailable is a __remote_log_metadata topic that the broker cannot create or read.
	RemoteCatalogUnavailable Kind = "remote-catalog-unavailable"
	// RemoteCatalogAtRisk is a config that allows the loss of records from __remote_log_metadata.
	RemoteCatalogAtRisk Kind = "remote-catalog-at-risk"
	// RemoteObjectMissing is a remote segment that is in the catalog, but one of whose objects is not in the bucket.
	RemoteObjectMissing Kind = "remote-object-missing"
	// RemoteObjectCorrupt is a remote segment with an object that is truncated, is malformed or fails a checksum.
	RemoteObjectCorrupt Kind = "remote-object-corrupt"
	// RemoteObjectArchived is a remote segment with an object in an archive tier, from which it cannot be read.
	RemoteObjectArchived Kind = "remote-object-archived"
	// RemoteKeyMissing is an encrypted remote segment whose key pair the broker lacks.
	RemoteKeyMissing Kind = "remote-key-missing"
	// RemoteReadDenied is a remote segment that the broker is not permitted to read.
	RemoteReadDenied Kind = "remote-read-denied"
	// BackupFailed is a broker whose last backup to the bucket failed.
	BackupFailed Kind = "backup-failed"
	// BackupStale is a broker that has not completed a backup to the bucket for several intervals.
	BackupStale Kind = "backup-stale"
	// BackupUnencrypted is a cluster that continues to back up compacted topics without a key, although no operator has chosen that.
	BackupUnencrypted Kind = "backup-unencrypted"
	// BackupIncomplete is a backup that omits records or secrets, because there is no key to encrypt them with.
	BackupIncomplete Kind = "backup-incomplete"
	// BucketPrefixShared is a cluster whose prefix in the bucket another running cluster also writes to.
	BucketPrefixShared Kind = "bucket-prefix-shared"
	// MirrorDiverged is a mirrored partition with records that the source no longer has.
	MirrorDiverged Kind = "mirror-diverged"
	// MirrorSuspect is a mirrored partition that may have other keys than its source.
	MirrorSuspect Kind = "mirror-suspect"
	// MirrorGap is a mirrored partition whose next records the source has deleted.
	MirrorGap Kind = "mirror-gap"
	// MirrorSourceRecreated is a mirror topic whose source topic was deleted and created again.
	MirrorSourceRecreated Kind = "mirror-source-recreated"
	// MirrorInvalidBatch is a mirrored partition whose next batch cannot be appended.
	MirrorInvalidBatch Kind = "mirror-invalid-batch"
	// MirrorFetchFailing is a mirrored partition whose leader repeatedly fails to fetch or append.
	MirrorFetchFailing Kind = "mirror-fetch-failing"
	// MirrorSyncFailing is a mirror whose coordinator repeatedly fails to copy topics, configs, group offsets or ACLs.
	MirrorSyncFailing Kind = "mirror-sync-failing"
	// MirrorPermissionMissing is a mirror whose principal lacks a permission at the source.
	MirrorPermissionMissing Kind = "mirror-permission-missing"
	// MirrorTopicExists is a source topic that is not mirrored because the destination has another topic with its name.
	MirrorTopicExists Kind = "mirror-topic-exists"
	// MirrorTopicRejected is a mirror topic, or a change to one, that the controller has rejected.
	MirrorTopicRejected Kind = "mirror-topic-rejected"
	// MirrorIncomplete is a mirror that omits ACLs, or omits what exceeds one of its limits.
	MirrorIncomplete Kind = "mirror-incomplete"
	// MirrorSourceDeleted is a mirror topic whose source topic was deleted.
	MirrorSourceDeleted Kind = "mirror-source-deleted"
	// MirrorConfigPending is a changed config of a source topic that waits for confirmation.
	MirrorConfigPending Kind = "mirror-config-pending"
	// MirrorSealingStuck is a mirror topic whose promotion or failover does not complete.
	MirrorSealingStuck Kind = "mirror-sealing-stuck"
	// MirrorPaused is a mirror, or a mirror topic, that an operator has paused.
	MirrorPaused Kind = "mirror-paused"
	// MirrorStateInvalid is an entry of a mirror in the metadata that cannot be decoded.
	MirrorStateInvalid Kind = "mirror-state-invalid"
)

// ConcernsMirror reports whether the condition affects only a mirror, and not the cluster's own availability or durability. It uses the prefix, so that
// it also classifies the kinds of later releases.
func (k Kind) ConcernsMirror() bool { return strings.HasPrefix(string(k), "mirror-") }

// Problem is one condition on one node. It carries its own text, so that a client of an older release can display a
// Kind that it does not know.
type Problem struct {
	Kind Kind `json:"kind"`
	Case Case `json:"case,omitempty"`
	// Warning carries the severity to another release. Report sets it, and Severity reads it. A source sets neither this field nor any other severity.
	Warning bool `json:"warning,omitempty"`
	// Summary states what is wrong, Impact what does not work as a result, and Remedy what the operator should do.
	Summary string `json:"summary"`
	Impact  string `json:"impact"`
	Remedy  string `json:"remedy"`
	// Partitions are the affected partitions, as "topic-partition".
	Partitions []string `json:"partitions,omitempty"`
	// OmittedPartitions counts the affected partitions that did not fit in the report.
	OmittedPartitions int `json:"omitted_partitions,omitempty"`
	// Brokers are the other brokers involved, such as the replicas that an election waits for.
	Brokers []int32 `json:"brokers,omitempty"`
}
