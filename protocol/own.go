package protocol

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
)

// The keys of the kvorum-specific APIs. Running nodes use them, so a key never changes and is not reused after its API is removed. They are constants
// because the Go client exposes the type Key.
const (
	KeyDescribeMigration      Key = 20000
	KeyAlterMigration         Key = 20001
	KeyGetReplicaLogInfo      Key = 20002
	KeyRecoverQuorum          Key = 20003
	KeyDeletedTopics          Key = 20004
	KeyRestoreTopic           Key = 20005
	KeyRestoreUser            Key = 20006
	KeyDescribeProblems       Key = 20007
	KeyReadMetadataLog        Key = 20008
	KeySetAsideRecords        Key = 20009
	KeyReportFaults           Key = 20010
	KeyDescribeRemoteStorage  Key = 20011
	KeyDescribeBalancer       Key = 20012
	KeyAlterBalancer          Key = 20013
	KeyDescribeLoad           Key = 20014
	KeyDescribeGuardrails     Key = 20015
	KeyAlterGuardrails        Key = 20016
	KeyDescribeClients        Key = 20017
	KeyDescribeMirrors        Key = 20018
	KeyAlterMirror            Key = 20019
	KeySyncMirror             Key = 20020
	KeyReportMirror           Key = 20021
	KeyDescribeRetentionHolds Key = 20022
	KeyAlterRetentionHolds    Key = 20023
	KeyConfirmMetadata        Key = 20024
	KeyDescribeScrub          Key = 20025
	KeyStartScrub             Key = 20026
	KeyCompareReplica         Key = 20027
	KeySkipCorruptRecords     Key = 20028
	KeyReportLosses           Key = 20029
	KeyDescribeLosses         Key = 20030
	KeyAlterLosses            Key = 20031
)

// own declares everything else about each kvorum-specific API. The compiler rejects a duplicate key.
var own = keyed(map[Key]*ownAPI{
	KeyDescribeMigration: declare("DescribeMigration", structured[DescribeMigrationRequest]("T"), API{
		Listeners: everywhere, Audit: AuditDenials, OnBroker: describe, OnController: describe, Forwardable: true}),
	KeyAlterMigration: declare("AlterMigration", structured[AlterMigrationRequest]("14T"), API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true}),
	KeyGetReplicaLogInfo: declare("GetReplicaLogInfo", structured[GetReplicaLogInfoRequest]("<u<4>T>T"), API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: replica}),
	KeyRecoverQuorum: declare("RecoverQuorum", hugeDocument, API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter}),
	KeyDeletedTopics: declare("DeletedTopics", documentOf(4<<20), API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter}),
	KeyRestoreTopic: declare("RestoreTopic", hugeDocument, API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true}),
	KeyRestoreUser: declare("RestoreUser", hugeDocument, API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true}),
	KeyDescribeProblems: declare("DescribeProblems", usualDocument, API{
		Listeners: everywhere, Audit: AuditDenials, OnBroker: describe, OnController: describe, Forwardable: true}),
	// The metadata log contains password hashes and sensitive configs, which Apache Kafka serves only on the controller listener.
	KeyReadMetadataLog: declare("ReadMetadataLog", usualDocument, API{
		Listeners: everywhere, Audit: AuditExport, OnBroker: replica, OnController: clusterAction, Forwardable: true}),
	KeySetAsideRecords: declare("SetAsideRecords", documentOf(4<<20), API{
		Listeners: brokers, Audit: AuditChange,
		OnBroker: byDocument(16<<10, "DESCRIBE on CLUSTER or on each TOPIC to list, READ on the TOPIC to read, DELETE on the TOPIC to delete")}),
	KeyReportFaults: declare("ReportFaults", usualDocument, API{
		Listeners: Controller, Audit: AuditDenials, OnController: clusterAction}),
	KeyDescribeRemoteStorage: declare("DescribeRemoteStorage", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: byDocument(256<<10, "DESCRIBE on each TOPIC")}),
	KeyDescribeBalancer: declare("DescribeBalancer", usualDocument, API{
		Listeners: everywhere, Audit: AuditDenials, OnBroker: describe, OnController: describe, Forwardable: true}),
	// The document is small because the change is stored in the metadata log.
	KeyAlterBalancer: declare("AlterBalancer", documentOf(8<<10), API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true}),
	KeyDescribeLoad: declare("DescribeLoad", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction}),
	KeyDescribeGuardrails: declare("DescribeGuardrails", usualDocument, API{
		Listeners: everywhere, Audit: AuditDenials,
		OnBroker: byDocument(256<<10, "DESCRIBE on CLUSTER, or on each TOPIC to check a deletion"), OnController: describe, Forwardable: true}),
	KeyAlterGuardrails: declare("AlterGuardrails", usualDocument, API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true}),
	// The document is small because its filters are compared with every connection.
	KeyDescribeClients: declare("DescribeClients", documentOf(16<<10), API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: rule(kmsg.ACLOperationDescribeConfigs)}),
	KeyDescribeMirrors: declare("DescribeMirrors", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: describe}),
	KeyAlterMirror: declare("AlterMirror", documentOf(4<<20), API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true}),
	KeySyncMirror: declare("SyncMirror", documentOf(4<<20), API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter}),
	KeyReportMirror: declare("ReportMirror", documentOf(4<<20), API{
		Listeners: Controller, Audit: AuditDenials, OnController: clusterAction}),
	KeyDescribeRetentionHolds: declare("DescribeRetentionHolds", holdsDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: describe}),
	KeyAlterRetentionHolds: declare("AlterRetentionHolds", holdsDocument, API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true}),
	KeyConfirmMetadata: declare("ConfirmMetadata", usualDocument, API{
		Listeners: Controller, Audit: AuditDenials, OnController: clusterAction}),
	KeyDescribeScrub: declare("DescribeScrub", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: describe}),
	KeyStartScrub: declare("StartScrub", usualDocument, API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter}),
	KeyCompareReplica: declare("CompareReplica", usualDocument, API{
		Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction}),
	KeySkipCorruptRecords: declare("SkipCorruptRecords", usualDocument, API{
		Listeners: brokers, Audit: AuditChange, OnBroker: alter}),
	KeyReportLosses: declare("ReportLosses", holdsDocument, API{
		Listeners: Controller, Audit: AuditDenials, OnController: clusterAction}),
	KeyDescribeLosses: declare("DescribeLosses", usualDocument, API{
		Listeners: everywhere, Audit: AuditDenials, OnBroker: describe, OnController: describe, Forwardable: true}),
	KeyAlterLosses: declare("AlterLosses", holdsDocument, API{
		Listeners: everywhere, Audit: AuditChange, OnBroker: alter, OnController: alter, Forwardable: true}),
})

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
	// holdsDocument fits MaxRetentionHoldTopics, or loss.MaxPerRequest, of the longest names.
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

func declare(name string, body ownBody, api API) *ownAPI {
	api.Name = name
	return &ownAPI{api, body}
}

// keyed gives each API the key under which it is declared.
func keyed(apis map[Key]*ownAPI) map[Key]*ownAPI {
	for k, a := range apis {
		a.Key = k
	}
	return apis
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
