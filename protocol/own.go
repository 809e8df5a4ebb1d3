package protocol

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/tagged"
)

// The API keys of kvorum-specific requests.
const (
	KeyDescribeMigration = FirstOwnKey + iota
	KeyAlterMigration
	KeyGetReplicaLogInfo
	KeyRecoverQuorum
	KeyDeletedTopics
	KeyRestoreTopic
	KeyRestoreUser
	KeyDescribeProblems
	KeyReadMetadataLog
	KeySetAsideRecords
	KeyReportFaults
	KeyDescribeRemoteStorage
	KeyDescribeBalancer
	KeyAlterBalancer
	KeyDescribeLoad
	KeyDescribeGuardrails
	KeyAlterGuardrails
	KeyDescribeClients
	KeyDescribeMirrors
	KeyAlterMirror
	KeySyncMirror
	KeyReportMirror
	KeyDescribeRetentionHolds
	KeyAlterRetentionHolds
	KeyConfirmMetadata
	KeyDescribeScrub
	KeyStartScrub
	KeyCompareReplica
	KeySkipCorruptRecords
)

// TagQuorumChanges is a tagged field of the DescribeQuorum response that only kvorum controllers set. It is one byte, which is 1 if the voter set has
// been changed. Controllers of releases that do not support voter changes cannot start in such a quorum. Apache Kafka clients ignore the field.
const TagQuorumChanges = 20000

// TagRegisteredControllers is a tagged field of the DescribeQuorum response that kvorum controllers set from metadata.version 4.4-IV2. It holds the
// IDs of the controllers that UnregisterController can remove, as 4 bytes each.
const TagRegisteredControllers = 20001

// TagRaftAddress is a tagged field of each node in the DescribeQuorum response. kvorum controllers set it to the voter's Raft address, as host:port,
// if the voter set has that address.
const TagRaftAddress = 20011

// TagRebalances is a tagged field that only kvorum brokers recognize; other brokers ignore it. In a DescribeGroups request, it requests the rebalance
// history, which each group in the response carries as a JSON list under the same tag (package protocol/rebalancelog). In a ListGroups request, it
// requests the names of the groups that are in a rebalance loop.
const TagRebalances = 20002

// TagDecommissioned is a tagged field of the BrokerRegistration response, without a value. It tells a broker that its INVALID_REGISTRATION error is due
// to a decommission, because the response has no error message. Apache Kafka and earlier releases ignore it.
const TagDecommissioned = 20005

// Tagged returns the value of a tagged field and whether it is present.
func Tagged(tags *kmsg.Tags, tag uint32) (value []byte, ok bool) {
	tags.Each(func(t uint32, v []byte) {
		if t == tag {
			value, ok = v, true
		}
	})
	return value, ok
}

// own holds the table entries of kvorum-specific requests, indexed by key minus FirstOwnKey. These requests have shapes and are validated like
// Kafka's.
var own = [...]API{
	{Key: KeyDescribeMigration, Name: "DescribeMigration", Listeners: everywhere, Audit: AuditDenials,
		OnBroker: describe, OnController: describe, Forwardable: true},
	{Key: KeyAlterMigration, Name: "AlterMigration", Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeyGetReplicaLogInfo, Name: "GetReplicaLogInfo", Listeners: brokers, Audit: AuditDenials, OnBroker: replica},
	{Key: KeyRecoverQuorum, Name: "RecoverQuorum", Listeners: brokers, Audit: AuditChange, OnBroker: alter},
	{Key: KeyDeletedTopics, Name: "DeletedTopics", Listeners: brokers, Audit: AuditChange, OnBroker: alter},
	{Key: KeyRestoreTopic, Name: "RestoreTopic", Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeyRestoreUser, Name: "RestoreUser", Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeyDescribeProblems, Name: "DescribeProblems", Listeners: everywhere, Audit: AuditDenials,
		OnBroker: describe, OnController: describe, Forwardable: true},
	// The metadata log contains password hashes and sensitive configs, which Apache Kafka serves only on the controller listener.
	{Key: KeyReadMetadataLog, Name: "ReadMetadataLog", Listeners: everywhere, Audit: AuditExport,
		OnBroker: replica, OnController: clusterAction, Forwardable: true},
	{Key: KeySetAsideRecords, Name: "SetAsideRecords", Listeners: brokers, Audit: AuditChange,
		OnBroker: byDocument(16<<10, "DESCRIBE on CLUSTER or on each TOPIC to list, READ on the TOPIC to read, DELETE on the TOPIC to delete")},
	{Key: KeyReportFaults, Name: "ReportFaults", Listeners: Controller, Audit: AuditDenials, OnController: clusterAction},
	{Key: KeyDescribeRemoteStorage, Name: "DescribeRemoteStorage", Listeners: brokers, Audit: AuditDenials,
		OnBroker: byDocument(256<<10, "DESCRIBE on each TOPIC")},
	{Key: KeyDescribeBalancer, Name: "DescribeBalancer", Listeners: everywhere, Audit: AuditDenials,
		OnBroker: describe, OnController: describe, Forwardable: true},
	{Key: KeyAlterBalancer, Name: "AlterBalancer", Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeyDescribeLoad, Name: "DescribeLoad", Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction},
	{Key: KeyDescribeGuardrails, Name: "DescribeGuardrails", Listeners: everywhere, Audit: AuditDenials,
		OnBroker: byDocument(256<<10, "DESCRIBE on CLUSTER, or on each TOPIC to check a deletion"), OnController: describe, Forwardable: true},
	{Key: KeyAlterGuardrails, Name: "AlterGuardrails", Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeyDescribeClients, Name: "DescribeClients", Listeners: brokers, Audit: AuditDenials, OnBroker: rule(kmsg.ACLOperationDescribeConfigs)},
	{Key: KeyDescribeMirrors, Name: "DescribeMirrors", Listeners: brokers, Audit: AuditDenials, OnBroker: describe},
	{Key: KeyAlterMirror, Name: "AlterMirror", Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeySyncMirror, Name: "SyncMirror", Listeners: brokers, Audit: AuditChange, OnBroker: alter},
	{Key: KeyReportMirror, Name: "ReportMirror", Listeners: Controller, Audit: AuditDenials, OnController: clusterAction},
	{Key: KeyDescribeRetentionHolds, Name: "DescribeRetentionHolds", Listeners: brokers, Audit: AuditDenials, OnBroker: describe},
	{Key: KeyAlterRetentionHolds, Name: "AlterRetentionHolds", Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeyConfirmMetadata, Name: "ConfirmMetadata", Listeners: Controller, Audit: AuditDenials, OnController: clusterAction},
	{Key: KeyDescribeScrub, Name: "DescribeScrub", Listeners: brokers, Audit: AuditDenials, OnBroker: describe},
	{Key: KeyStartScrub, Name: "StartScrub", Listeners: brokers, Audit: AuditChange, OnBroker: alter},
	{Key: KeyCompareReplica, Name: "CompareReplica", Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction},
	{Key: KeySkipCorruptRecords, Name: "SkipCorruptRecords", Listeners: brokers, Audit: AuditChange, OnBroker: alter},
}

// ownShapes holds the shapes of kvorum-specific requests, in the format of shapes.txt.
const ownShapes = `20000 0-0 T
20001 0-0 14T
20002 0-0 <u<4>T>T
20003 0-0 cdT
20004 0-0 cdT
20005 0-0 cdT
20006 0-0 cdT
20007 0-0 cdT
20008 0-0 cdT
20009 0-0 cdT
20010 0-0 cdT
20011 0-0 cdT
20012 0-0 cdT
20013 0-0 cdT
20014 0-0 cdT
20015 0-0 cdT
20016 0-0 cdT
20017 0-0 cdT
20018 0-0 cdT
20019 0-0 cdT
20020 0-0 cdT
20021 0-0 cdT
20022 0-0 cdT
20023 0-0 cdT
20024 0-0 cdT
20025 0-0 cdT
20026 0-0 cdT
20027 0-0 cdT
20028 0-0 cdT
`

// NewRequest returns an empty request for a Kafka or kvorum-specific API key, or nil if the key is unknown.
func NewRequest(k Key) kmsg.Request {
	switch k {
	case KeyDescribeMigration:
		return new(DescribeMigrationRequest)
	case KeyAlterMigration:
		return new(AlterMigrationRequest)
	case KeyGetReplicaLogInfo:
		return new(GetReplicaLogInfoRequest)
	case KeyRecoverQuorum, KeyDeletedTopics, KeyRestoreTopic, KeyRestoreUser, KeyDescribeProblems, KeyReadMetadataLog, KeySetAsideRecords, KeyReportFaults,
		KeyDescribeRemoteStorage, KeyDescribeBalancer, KeyAlterBalancer, KeyDescribeLoad, KeyDescribeGuardrails, KeyAlterGuardrails, KeyDescribeClients,
		KeyDescribeMirrors, KeyAlterMirror, KeySyncMirror, KeyReportMirror, KeyDescribeRetentionHolds, KeyAlterRetentionHolds, KeyConfirmMetadata,
		KeyDescribeScrub, KeyStartScrub, KeyCompareReplica, KeySkipCorruptRecords:
		return NewDocumentRequest(k, "", nil)
	}
	return kmsg.RequestForKey(int16(k))
}

// ownMessage is embedded in all kvorum-specific requests and responses. They have a single version, which is flexible.
type ownMessage struct{ Version int16 }

// MaxVersion implements kmsg.Request and kmsg.Response.
func (*ownMessage) MaxVersion() int16 { return 0 }

// SetVersion implements kmsg.Request and kmsg.Response.
func (m *ownMessage) SetVersion(v int16) { m.Version = v }

// GetVersion implements kmsg.Request and kmsg.Response.
func (m *ownMessage) GetVersion() int16 { return m.Version }

// IsFlexible implements kmsg.Request and kmsg.Response.
func (*ownMessage) IsFlexible() bool { return true }

// DescribeMigrationRequest requests the progress of the ZooKeeper migration from a controller. Any controller responds, but only the active
// controller runs the migration.
type DescribeMigrationRequest struct{ ownMessage }

// Key implements kmsg.Request.
func (*DescribeMigrationRequest) Key() int16 { return int16(KeyDescribeMigration) }

// ResponseKind implements kmsg.Request.
func (r *DescribeMigrationRequest) ResponseKind() kmsg.Response {
	return &DescribeMigrationResponse{ownMessage: r.ownMessage}
}

// AppendTo implements kmsg.Request.
func (*DescribeMigrationRequest) AppendTo(dst []byte) []byte { return append(dst, 0) }

// ReadFrom implements kmsg.Request.
func (*DescribeMigrationRequest) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	tagged.Skip(&b)
	return b.Complete()
}

// DescribeMigrationResponse is the response to a DescribeMigrationRequest.
type DescribeMigrationResponse struct {
	ownMessage
	ErrorCode    int16
	ErrorMessage *string
	// Progress is a JSON document (Progress in package migration). It is empty on error.
	Progress []byte
}

// Key implements kmsg.Response.
func (*DescribeMigrationResponse) Key() int16 { return int16(KeyDescribeMigration) }

// RequestKind implements kmsg.Response.
func (r *DescribeMigrationResponse) RequestKind() kmsg.Request {
	return &DescribeMigrationRequest{ownMessage: r.ownMessage}
}

// AppendTo implements kmsg.Response.
func (r *DescribeMigrationResponse) AppendTo(dst []byte) []byte {
	dst = kbin.AppendCompactNullableString(kbin.AppendInt16(dst, r.ErrorCode), r.ErrorMessage)
	return append(kbin.AppendCompactBytes(dst, r.Progress), 0)
}

// ReadFrom implements kmsg.Response. Progress shares memory with src.
func (r *DescribeMigrationResponse) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	r.ErrorCode, r.ErrorMessage, r.Progress = b.Int16(), b.CompactNullableString(), b.CompactBytes()
	tagged.Skip(&b)
	return b.Complete()
}

// MigrationAction is the operation of an AlterMigration request.
type MigrationAction int8

// The migration actions.
const (
	ResumeMigration   MigrationAction = iota // re-evaluate a stopped migration and continue it
	FinalizeMigration                        // complete the migration; this is irreversible
	RollBackMigration                        // return control of ZooKeeper to the ZooKeeper-mode brokers
	StartMigration                           // start a migration that is waiting for the operator
)

// String returns the name of the action's subcommand.
func (a MigrationAction) String() string {
	names := [...]string{ResumeMigration: "resume", FinalizeMigration: "finalize", RollBackMigration: "rollback", StartMigration: "start"}
	if a < 0 || int(a) >= len(names) {
		return "action " + strconv.Itoa(int(a))
	}
	return names[a]
}

// AlterMigrationRequest requests that the active controller perform a MigrationAction.
type AlterMigrationRequest struct {
	ownMessage
	Action MigrationAction
	// TimeoutMillis limits the wait for the response. An action that has started continues after the timeout.
	TimeoutMillis int32
}

// Key implements kmsg.Request.
func (*AlterMigrationRequest) Key() int16 { return int16(KeyAlterMigration) }

// Timeout implements kmsg.TimeoutRequest.
func (r *AlterMigrationRequest) Timeout() int32 { return r.TimeoutMillis }

// ResponseKind implements kmsg.Request.
func (r *AlterMigrationRequest) ResponseKind() kmsg.Response {
	return &AlterMigrationResponse{ownMessage: r.ownMessage}
}

// AppendTo implements kmsg.Request.
func (r *AlterMigrationRequest) AppendTo(dst []byte) []byte {
	return append(kbin.AppendInt32(kbin.AppendInt8(dst, int8(r.Action)), r.TimeoutMillis), 0)
}

// ReadFrom implements kmsg.Request.
func (r *AlterMigrationRequest) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	r.Action, r.TimeoutMillis = MigrationAction(b.Int8()), b.Int32()
	tagged.Skip(&b)
	return b.Complete()
}

// AlterMigrationResponse is the response to an AlterMigrationRequest. It is sent when the action has completed.
type AlterMigrationResponse struct {
	ownMessage
	ErrorCode    int16
	ErrorMessage *string
}

// Key implements kmsg.Response.
func (*AlterMigrationResponse) Key() int16 { return int16(KeyAlterMigration) }

// RequestKind implements kmsg.Response.
func (r *AlterMigrationResponse) RequestKind() kmsg.Request {
	return &AlterMigrationRequest{ownMessage: r.ownMessage}
}

// AppendTo implements kmsg.Response.
func (r *AlterMigrationResponse) AppendTo(dst []byte) []byte {
	return append(kbin.AppendCompactNullableString(kbin.AppendInt16(dst, r.ErrorCode), r.ErrorMessage), 0)
}

// ReadFrom implements kmsg.Response.
func (r *AlterMigrationResponse) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	r.ErrorCode, r.ErrorMessage = b.Int16(), b.CompactNullableString()
	tagged.Skip(&b)
	return b.Complete()
}
