package problem

// Runbook returns the section of the manual that describes how to resolve the condition, as a path and a heading. It is not sent between nodes, so
// that it always matches the manual of the release that displays it. A Kind from a later release has a general runbook.
func (k Kind) Runbook() string {
	if runbook, ok := runbooks[k]; ok {
		return runbook
	}
	return "docs/operate/runbooks.md#unknown-finding"
}

// Describe returns the problem with its remedy and runbook as one line.
func (p *Problem) Describe() string {
	return p.Summary + "; " + p.Remedy + " (runbook: " + p.Kind.Runbook() + ")"
}

// runbooks has an entry for every Kind. Package lint checks that, and that each page and heading exists.
var runbooks = map[Kind]string{
	// Partitions and disks
	AwaitingReplicas:      "docs/operate/failover.md#offline-partitions",
	LogLost:               "docs/operate/runbooks.md#lost-log",
	RecordsSetAside:       "docs/operate/set-aside-records.md#list-export-and-delete",
	TruncationBlocked:     "docs/operate/set-aside-records.md#not-enough-disk-space",
	StrayLogs:             "docs/operate/runbooks.md#stray-logs",
	CoordinatorLoadFailed: "docs/operate/coordinator-recovery.md#coordinator-load-failure",
	UnsupportedPartition:  "docs/migrate/mixed-clusters.md#topic-configs",
	DiskStalled:           "docs/operate/repair.md#stalled-disk",
	BrokerUnreachable:     "docs/operate/runbooks.md#network-fault",
	BrokerDemoted:         "docs/operate/failover.md#demotion",
	DuplicateBroker:       "docs/operate/runbooks.md#duplicate-broker-id",

	// Controllers
	MetadataDiverged:      "docs/operate/repair.md#controllers-were-restored-from-an-old-copy",
	ControllersDiverged:   "docs/operate/repair.md#the-controllers-have-diverged",
	ControllerStorageLost: "docs/operate/repair.md#lost-metadata-log-on-one-controller",
	ControllerRestored:    "docs/operate/repair.md#a-controller-was-moved-or-restored-from-a-copy",
	MetadataLogCorrupt:    "docs/operate/repair.md#corrupt-metadata-log",
	MetadataLogRepaired:   "docs/operate/repair.md#corrupt-metadata-log",
	BalancerStuck:         "docs/operate/balancer.md#troubleshooting",
	DecommissionStuck:     "docs/operate/balancer.md#troubleshooting",
	BalancerStateInvalid:  "docs/operate/runbooks.md#invalid-balancer-state",
	GuardrailNotEnforced:  "docs/operate/guardrails.md#upgrades-migration-and-backups",

	// Corruption
	LogCorrupt:           "docs/operate/corruption.md#scrubbing",
	ScrubFailed:          "docs/operate/runbooks.md#failed-scrub",
	ScrubOverdue:         "docs/operate/corruption.md#scrubbing",
	RecordsUnrecoverable: "docs/operate/corruption.md#no-intact-copy",
	ReplicasDiffer:       "docs/operate/corruption.md#replica-mismatch",
	CorruptionRepaired:   "docs/operate/runbooks.md#unreliable-disk",
	DiskUnreliable:       "docs/operate/runbooks.md#unreliable-disk",

	// Retention
	RetentionHeld:           "docs/operate/backup-and-restore.md#retention-hold",
	RetentionUnconfirmed:    "docs/operate/retention.md#health-findings",
	DeletedUnconfirmed:      "docs/operate/retention.md#health-findings",
	RetentionDefaultsDiffer: "docs/operate/retention.md#health-findings",
	ClockAhead:              "docs/operate/retention.md#health-findings",
	FutureTimestamps:        "docs/operate/retention.md#future-timestamps",
	PrefixMissing:           "docs/operate/retention.md#replica-rebuilds",
	ReplicaRebuilding:       "docs/operate/retention.md#replica-rebuilds",

	// Credentials and external dependencies
	CertificateExpiring:       "docs/operate/dependencies.md#certificate-and-ca-expiry",
	CertificateInvalid:        "docs/operate/dependencies.md#certificate-and-ca-expiry",
	CertificateReloadFailed:   "docs/operate/security.md#rejected-reloads",
	RaftCertificateUntrusted:  "docs/operate/security.md#rejected-reloads",
	KerberosLoginFailed:       "docs/operate/authentication.md#kerberos-errors",
	ConfigUnresolved:          "docs/operate/authentication.md#placeholders-in-dynamic-configs",
	OAuthKeysMissing:          "docs/operate/dependencies.md#oauth-identity-provider",
	OAuthProviderUnavailable:  "docs/operate/runbooks.md#unavailable-dependency",
	KeytabUnusable:            "docs/operate/runbooks.md#unavailable-dependency",
	KDCUnreachable:            "docs/operate/runbooks.md#unavailable-dependency",
	DNSFailing:                "docs/operate/runbooks.md#unavailable-dependency",
	ConfigProviderUnavailable: "docs/operate/runbooks.md#unavailable-dependency",
	AuditLogUnavailable:       "docs/operate/runbooks.md#unavailable-dependency",
	LogOutputUnavailable:      "docs/operate/runbooks.md#unavailable-dependency",
	TelemetryForwardingFailed: "docs/operate/runbooks.md#unavailable-dependency",
	SubscriptionUnsupported:   "docs/operate/runbooks.md#unsupported-subscription",
	DefaultLogDir:             "docs/operate/runbooks.md#default-log-directory",
	ClockSkew:                 "docs/operate/dependencies.md#clock-skew",

	// Tiered storage
	RemoteStorageUnavailable: "docs/operate/tiered-storage.md#troubleshooting",
	RemoteStorageDenied:      "docs/operate/tiered-storage.md#troubleshooting",
	RemoteCopyFailing:        "docs/operate/tiered-storage.md#troubleshooting",
	RemoteDeletionFailing:    "docs/operate/tiered-storage.md#troubleshooting",
	RemoteTopicNotTiered:     "docs/operate/tiered-storage.md#troubleshooting",
	RemoteReplicaIncomplete:  "docs/operate/tiered-storage.md#troubleshooting",
	RemoteCatalogIncomplete:  "docs/operate/tiered-storage.md#troubleshooting",
	RemoteCatalogUnavailable: "docs/operate/tiered-storage.md#troubleshooting",
	RemoteObjectMissing:      "docs/operate/tiered-storage.md#troubleshooting",
	RemoteObjectCorrupt:      "docs/operate/tiered-storage.md#troubleshooting",
	RemoteKeyMissing:         "docs/operate/tiered-storage.md#troubleshooting",
	RemoteReadDenied:         "docs/operate/tiered-storage.md#troubleshooting",
	RemoteRecordsMissing:     "docs/operate/tiered-storage.md#verify-the-bucket",
	RemoteTopicUnknown:       "docs/operate/runbooks.md#unknown-topic-in-the-bucket",
	RemoteCatalogAtRisk:      "docs/operate/runbooks.md#remote-catalog-at-risk",
	BackupFailed:             "docs/operate/runbooks.md#failed-backup",
	BackupStale:              "docs/operate/runbooks.md#failed-backup",
	BucketPrefixShared:       "docs/operate/runbooks.md#shared-bucket-prefix",

	// Mirrors
	MirrorSuspect:           "docs/operate/mirrors.md#missed-tombstones",
	MirrorDiverged:          "docs/operate/mirror-monitoring.md#health-findings",
	MirrorGap:               "docs/operate/mirror-monitoring.md#health-findings",
	MirrorSourceRecreated:   "docs/operate/mirror-monitoring.md#health-findings",
	MirrorInvalidBatch:      "docs/operate/mirror-monitoring.md#health-findings",
	MirrorFetchFailing:      "docs/operate/mirror-monitoring.md#health-findings",
	MirrorSyncFailing:       "docs/operate/mirror-monitoring.md#health-findings",
	MirrorPermissionMissing: "docs/operate/mirror-monitoring.md#health-findings",
	MirrorTopicExists:       "docs/operate/mirror-monitoring.md#health-findings",
	MirrorTopicRejected:     "docs/operate/mirror-monitoring.md#health-findings",
	MirrorIncomplete:        "docs/operate/mirror-monitoring.md#health-findings",
	MirrorSourceDeleted:     "docs/operate/mirror-monitoring.md#health-findings",
	MirrorConfigPending:     "docs/operate/mirror-monitoring.md#health-findings",
	MirrorSealingStuck:      "docs/operate/mirror-monitoring.md#health-findings",
	MirrorPaused:            "docs/operate/mirror-monitoring.md#health-findings",
	MirrorStateInvalid:      "docs/operate/mirror-monitoring.md#health-findings",

	// The report itself
	Omitted: "docs/operate/runbooks.md#incomplete-health-check",
}
