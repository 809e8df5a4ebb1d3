package protocol

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
)

// The kvorum-specific APIs. Running nodes use the keys, so a key never changes and is not reused after its API is removed.
var (
	KeyDescribeMigration = declare(20000, "DescribeMigration", structured[DescribeMigrationRequest]("T"), API{
		Listeners: everywhere, Audit: AuditDenials, OnBroker: describe, OnController: describe, Forwardable: true})
	KeyAlterMigration = declare(20001, "AlterMigration", structured[AlterMigrationRequest]("14T"), API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true})
	KeyGetReplicaLogInfo = declare(20002, "GetReplicaLogInfo", structured[GetReplicaLogInfoRequest]("<u<4>T>T"), API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: replica})
	KeyRecoverQuorum = declare(20003, "RecoverQuorum", hugeDocument, API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter})
	KeyDeletedTopics = declare(20004, "DeletedTopics", documentOf(4<<20), API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter})
	KeyRestoreTopic = declare(20005, "RestoreTopic", hugeDocument, API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true})
	KeyRestoreUser = declare(20006, "RestoreUser", hugeDocument, API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true})
	KeyDescribeProblems = declare(20007, "DescribeProblems", usualDocument, API{
		Listeners: everywhere, Audit: AuditDenials, OnBroker: describe, OnController: describe, Forwardable: true})
	// The metadata log contains password hashes and sensitive configs, which Apache Kafka serves only on the controller listener.
	KeyReadMetadataLog = declare(20008, "ReadMetadataLog", usualDocument, API{
		Listeners: everywhere, Audit: AuditExport, OnBroker: replica, OnController: clusterAction, Forwardable: true})
	KeySetAsideRecords = declare(20009, "SetAsideRecords", documentOf(4<<20), API{
		Listeners: brokers, Audit: AuditChange,
		OnBroker: byDocument(16<<10, "DESCRIBE on CLUSTER or on each TOPIC to list, READ on the TOPIC to read, DELETE on the TOPIC to delete")})
	KeyReportFaults = declare(20010, "ReportFaults", usualDocument, API{
		Listeners: Controller, Audit: AuditDenials, OnController: clusterAction})
	KeyDescribeRemoteStorage = declare(20011, "DescribeRemoteStorage", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: byDocument(256<<10, "DESCRIBE on each TOPIC")})
	KeyDescribeBalancer = declare(20012, "DescribeBalancer", usualDocument, API{
		Listeners: everywhere, Audit: AuditDenials, OnBroker: describe, OnController: describe, Forwardable: true})
	// The document is small because the change is stored in the metadata log.
	KeyAlterBalancer = declare(20013, "AlterBalancer", documentOf(8<<10), API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true})
	KeyDescribeLoad = declare(20014, "DescribeLoad", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction})
	KeyDescribeGuardrails = declare(20015, "DescribeGuardrails", usualDocument, API{
		Listeners: everywhere, Audit: AuditDenials,
		OnBroker: byDocument(256<<10, "DESCRIBE on CLUSTER, or on each TOPIC to check a deletion"), OnController: describe, Forwardable: true})
	KeyAlterGuardrails = declare(20016, "AlterGuardrails", usualDocument, API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true})
	// The document is small because its filters are compared with every connection.
	KeyDescribeClients = declare(20017, "DescribeClients", documentOf(16<<10), API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: rule(kmsg.ACLOperationDescribeConfigs)})
	KeyDescribeMirrors = declare(20018, "DescribeMirrors", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: describe})
	KeyAlterMirror = declare(20019, "AlterMirror", documentOf(4<<20), API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true})
	KeySyncMirror = declare(20020, "SyncMirror", documentOf(4<<20), API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter})
	KeyReportMirror = declare(20021, "ReportMirror", documentOf(4<<20), API{
		Listeners: Controller, Audit: AuditDenials, OnController: clusterAction})
	KeyDescribeRetentionHolds = declare(20022, "DescribeRetentionHolds", holdsDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: describe})
	KeyAlterRetentionHolds = declare(20023, "AlterRetentionHolds", holdsDocument, API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true})
	KeyConfirmMetadata = declare(20024, "ConfirmMetadata", usualDocument, API{
		Listeners: Controller, Audit: AuditDenials, OnController: clusterAction})
	KeyDescribeScrub = declare(20025, "DescribeScrub", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: describe})
	KeyStartScrub = declare(20026, "StartScrub", usualDocument, API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter})
	KeyCompareReplica = declare(20027, "CompareReplica", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction})
	KeySkipCorruptRecords = declare(20028, "SkipCorruptRecords", usualDocument, API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter})
)

// ownBody describes the request of a kvorum-specific API, which is validated against its shape like Kafka's.
type ownBody struct {
	shape      string // in the format of shapes.txt
	newRequest func(Key) kmsg.Request
	limits     jsondoc.Limits
}

// usualDocumentBytes fits 1,000 of the longest topic names, or 4,000 faults.
const usualDocumentBytes = 256 << 10

var (
	usualDocument = documentOf(usualDocumentBytes)
	// holdsDocument fits MaxRetentionHoldTopics of the longest names.
	holdsDocument = documentOf(512 << 10)
	// hugeDocument can list all partitions of a topic, or all users.
	hugeDocument = func() ownBody {
		body := documentOf(DefaultMaxFrame)
		body.limits.Elements *= 4
		return body
	}()
)

// documentOf returns the body of a DocumentRequest whose document has at most maxBytes.
func documentOf(maxBytes int) ownBody {
	return ownBody{"cdT", func(k Key) kmsg.Request { return NewDocumentRequest(k, "", nil) }, jsondoc.Request(maxBytes)}
}

// structured returns the body of a request that has its own type R.
func structured[R any, P interface {
	*R
	kmsg.Request
}](shape string) ownBody {
	return ownBody{shape, func(Key) kmsg.Request { return P(new(R)) }, jsondoc.Request(usualDocumentBytes)}
}

// ownAPI is the table entry of a kvorum-specific API.
type ownAPI struct {
	API
	body ownBody
}

// own holds the declared APIs. It does not change after the package is initialized.
var own = map[Key]*ownAPI{}

// declare adds an API to own and returns its key. A duplicate key panics when any program or test starts.
func declare(k Key, name string, body ownBody, api API) Key {
	if other, taken := own[k]; taken {
		panic(fmt.Sprintf("protocol: %s and %s have the same API key %d", other.Name, name, int16(k)))
	}
	api.Key, api.Name = k, name
	own[k] = &ownAPI{api, body}
	return k
}

// NewRequest returns an empty request for a Kafka or kvorum-specific API key, or nil if the key is unknown.
func NewRequest(k Key) kmsg.Request {
	if k >= FirstOwnKey && own[k] != nil {
		return own[k].body.newRequest(k)
	}
	return kmsg.RequestForKey(int16(k))
}

// Tagged returns the value of a tagged field and whether it is present.
func Tagged(tags *kmsg.Tags, tag uint32) (value []byte, ok bool) {
	tags.Each(func(t uint32, v []byte) {
		if t == tag {
			value, ok = v, true
		}
	})
	return value, ok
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
