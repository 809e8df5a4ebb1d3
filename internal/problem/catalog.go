package problem

// catalog has the severity and the runbook of every Kind. Package lint checks that no Kind is missing, and that each page and heading exists.
//
// A condition fails if consumers can receive wrong data or miss records, if something that the cluster should do does not work, or if the result of a
// check is unknown. It warns only if none of that is true yet.
var catalog = map[Kind]entry{
	// Partitions and disks
	AwaitingReplicas:      fails("docs/operate/failover.md#offline-partitions"),
	LogLost:               fails("docs/operate/runbooks.md#lost-log", Refetching),
	RecordsSetAside:       fails("docs/operate/set-aside-records.md#list-export-and-delete"),
	TruncationBlocked:     fails("docs/operate/set-aside-records.md#not-enough-disk-space"),
	StrayLogs:             warns("docs/operate/runbooks.md#stray-logs"),
	CoordinatorLoadFailed: fails("docs/operate/coordinator-recovery.md#coordinator-load-failure"),
	UnsupportedPartition:  fails("docs/migrate/mixed-clusters.md#topic-configs", StillServed),
	DiskStalled:           fails("docs/operate/repair.md#stalled-disk"),
	BrokerUnreachable:     fails("docs/operate/runbooks.md#network-fault"),
	BrokerDemoted:         fails("docs/operate/failover.md#demotion"),
	DuplicateBroker:       fails("docs/operate/runbooks.md#duplicate-broker-id"),

	// Controllers
	MetadataDiverged:      fails("docs/operate/repair.md#controllers-were-restored-from-an-old-copy"),
	ControllersDiverged:   fails("docs/operate/repair.md#the-controllers-have-diverged"),
	ForeignHistory:        fails("docs/operate/repair.md#controllers-started-empty"),
	ControllerStorageLost: fails("docs/operate/repair.md#lost-metadata-log-on-one-controller"),
	ControllerRestored:    fails("docs/operate/repair.md#a-controller-was-moved-or-restored-from-a-copy"),
	MetadataLogCorrupt:    fails("docs/operate/repair.md#corrupt-metadata-log"),
	MetadataLogRepaired:   warns("docs/operate/repair.md#corrupt-metadata-log"),
	BalancerStuck:         warns("docs/operate/balancer.md#troubleshooting"),
	DecommissionStuck:     warns("docs/operate/balancer.md#troubleshooting"),
	BalancerStateInvalid:  warns("docs/operate/runbooks.md#invalid-balancer-state"),
	GuardrailNotEnforced:  fails("docs/operate/guardrails.md#upgrades-migration-and-backups"),

	// Corruption
	LogCorrupt:           fails("docs/operate/corruption.md#scrubbing"),
	ScrubFailed:          fails("docs/operate/runbooks.md#failed-scrub", PeerNotCompared),
	ScrubOverdue:         warns("docs/operate/corruption.md#scrubbing"),
	RecordsUnrecoverable: fails("docs/operate/corruption.md#no-intact-copy"),
	ReplicasDiffer:       fails("docs/operate/corruption.md#replica-mismatch"),
	CorruptionRepaired:   warns("docs/operate/runbooks.md#unreliable-disk"),
	DiskUnreliable:       warns("docs/operate/runbooks.md#unreliable-disk"),

	// Retention
	RetentionHeld:           warns("docs/operate/backup-and-restore.md#retention-hold"),
	RetentionUnconfirmed:    warns("docs/operate/retention.md#health-findings"),
	DeletedUnconfirmed:      fails("docs/operate/retention.md#health-findings"),
	RetentionDefaultsDiffer: fails("docs/operate/retention.md#health-findings"),
	ClockAhead:              warns("docs/operate/retention.md#health-findings"),
	FutureTimestamps:        warns("docs/operate/retention.md#future-timestamps"),
	PrefixMissing:           fails("docs/operate/retention.md#replica-rebuilds"),
	ReplicaRebuilding:       warns("docs/operate/retention.md#replica-rebuilds"),

	// Credentials and external dependencies
	CertificateExpiring:       warns("docs/operate/dependencies.md#certificate-and-ca-expiry"),
	CertificateInvalid:        fails("docs/operate/dependencies.md#certificate-and-ca-expiry", PossiblyUnused, OfMirrorSource),
	CertificateReloadFailed:   warns("docs/operate/security.md#rejected-reloads"),
	RaftCertificateUntrusted:  fails("docs/operate/security.md#rejected-reloads"),
	KerberosLoginFailed:       fails("docs/operate/authentication.md#kerberos-errors", PossiblyUnused),
	ConfigUnresolved:          fails("docs/operate/authentication.md#placeholders-in-dynamic-configs"),
	OAuthKeysMissing:          fails("docs/operate/dependencies.md#oauth-identity-provider"),
	OAuthProviderUnavailable:  fails("docs/operate/runbooks.md#unavailable-dependency", Cached, OfMirrorSource),
	KeytabUnusable:            fails("docs/operate/runbooks.md#unavailable-dependency", Unauthenticated, OfMirrorSource),
	KDCUnreachable:            fails("docs/operate/runbooks.md#unavailable-dependency"),
	DNSFailing:                fails("docs/operate/runbooks.md#unavailable-dependency"),
	ConfigProviderUnavailable: warns("docs/operate/runbooks.md#unavailable-dependency"),
	AuditLogUnavailable:       fails("docs/operate/runbooks.md#unavailable-dependency", Buffered),
	LogOutputUnavailable:      warns("docs/operate/runbooks.md#unavailable-dependency"),
	TelemetryForwardingFailed: warns("docs/operate/runbooks.md#unavailable-dependency"),
	SubscriptionUnsupported:   warns("docs/operate/runbooks.md#unsupported-subscription"),
	DefaultLogDir:             fails("docs/operate/runbooks.md#default-log-directory"),
	ClockSkew:                 warns("docs/operate/dependencies.md#clock-skew"),

	// Tiered storage
	RemoteStorageUnavailable: fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteStorageDenied:      fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteCopyFailing:        fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteDeletionFailing:    fails("docs/operate/tiered-storage.md#troubleshooting", Postponed),
	RemoteTopicNotTiered:     fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteReplicaIncomplete:  fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteCatalogIncomplete:  fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteCatalogUnavailable: fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteObjectMissing:      fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteObjectCorrupt:      fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteKeyMissing:         fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteReadDenied:         fails("docs/operate/tiered-storage.md#troubleshooting"),
	RemoteRecordsMissing:     fails("docs/operate/tiered-storage.md#verify-the-bucket"),
	RemoteTopicUnknown:       warns("docs/operate/runbooks.md#unknown-topic-in-the-bucket"),
	RemoteCatalogAtRisk:      warns("docs/operate/runbooks.md#remote-catalog-at-risk"),
	BackupFailed:             warns("docs/operate/runbooks.md#failed-backup"),
	BackupStale:              warns("docs/operate/runbooks.md#failed-backup"),
	BucketPrefixShared:       fails("docs/operate/runbooks.md#shared-bucket-prefix"),

	// Mirrors
	MirrorSuspect:           fails("docs/operate/mirrors.md#missed-tombstones"),
	MirrorDiverged:          fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorGap:               fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorSourceRecreated:   fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorInvalidBatch:      fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorFetchFailing:      fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorSyncFailing:       fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorPermissionMissing: fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorTopicExists:       fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorTopicRejected:     fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorIncomplete:        fails("docs/operate/mirror-monitoring.md#health-findings", Postponed),
	MirrorSourceDeleted:     warns("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorConfigPending:     warns("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorSealingStuck:      fails("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorPaused:            warns("docs/operate/mirror-monitoring.md#health-findings"),
	MirrorStateInvalid:      fails("docs/operate/mirror-monitoring.md#health-findings"),

	// The report itself
	Omitted: fails("docs/operate/runbooks.md#incomplete-health-check", OnlyWarnings),
}
