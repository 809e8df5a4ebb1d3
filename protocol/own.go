package protocol

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The keys of kvorum's own requests.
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
)

// TagQuorumChanges is a tagged field of DescribeQuorum's response that only kvorum's controllers
// have: a byte, 1 when the quorum has been changed, and controllers of releases that cannot follow do
// not start in it. Apache's clients pass over it.
const TagQuorumChanges = 20000

// TagRegisteredControllers is another one of theirs, from metadata.version 4.4-IV2 on: the ids of the
// controllers that UnregisterController can make the cluster forget, with 4 bytes each.
const TagRegisteredControllers = 20001

// TagRebalances is a tagged field that only kvorum's brokers know; others pass over it. A
// DescribeGroups request that has it asks why groups have rebalanced: each group of the answer has
// it, too, with a list in JSON (package broker/group/past). A ListGroups request that has it asks
// which groups rebalance in circles, and the answer names them.
const TagRebalances = 20002

// Tagged is the value of a tagged field.
func Tagged(tags *kmsg.Tags, tag uint32) (value []byte, ok bool) {
	tags.Each(func(t uint32, v []byte) {
		if t == tag {
			value, ok = v, true
		}
	})
	return value, ok
}

// own are the rows of kvorum's own requests, by key from FirstOwnKey on. They are
// shaped and checked as Kafka's are.
var own = [...]API{
	{Key: KeyDescribeMigration, Name: "DescribeMigration", Listeners: everywhere, OnBroker: describe, OnController: describe, Forwardable: true},
	{Key: KeyAlterMigration, Name: "AlterMigration", Listeners: everywhere, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeyGetReplicaLogInfo, Name: "GetReplicaLogInfo", Listeners: brokers, OnBroker: clusterAction},
	{Key: KeyRecoverQuorum, Name: "RecoverQuorum", Listeners: brokers, OnBroker: alter},
	{Key: KeyDeletedTopics, Name: "DeletedTopics", Listeners: brokers, OnBroker: alter},
	{Key: KeyRestoreTopic, Name: "RestoreTopic", Listeners: everywhere, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeyRestoreUser, Name: "RestoreUser", Listeners: everywhere, OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: KeyDescribeProblems, Name: "DescribeProblems", Listeners: everywhere, OnBroker: describe, OnController: describe, Forwardable: true},
	{Key: KeyReadMetadataLog, Name: "ReadMetadataLog", Listeners: everywhere, OnBroker: clusterAction, OnController: clusterAction, Forwardable: true},
	{Key: KeySetAsideRecords, Name: "SetAsideRecords", Listeners: brokers,
		OnBroker: in("DESCRIBE on CLUSTER or on each TOPIC to list, READ on the TOPIC to read, DELETE on the TOPIC to delete")},
}

// ownShapes are their shapes, as in shapes.txt.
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
`

// NewRequest makes the request of a key, Kafka's or our own; nil if there is none.
func NewRequest(k Key) kmsg.Request {
	switch k {
	case KeyDescribeMigration:
		return new(DescribeMigrationRequest)
	case KeyAlterMigration:
		return new(AlterMigrationRequest)
	case KeyGetReplicaLogInfo:
		return new(GetReplicaLogInfoRequest)
	case KeyRecoverQuorum, KeyDeletedTopics, KeyRestoreTopic, KeyRestoreUser, KeyDescribeProblems, KeyReadMetadataLog, KeySetAsideRecords:
		return NewDocumentRequest(k, "", nil)
	}
	return kmsg.RequestForKey(int16(k))
}

// ownMessage is what every one of our own requests and responses is: flexible from
// its first version on, of which there is one.
type ownMessage struct{ Version int16 }

// MaxVersion implements kmsg.Request and kmsg.Response.
func (*ownMessage) MaxVersion() int16 { return 0 }

// SetVersion implements kmsg.Request and kmsg.Response.
func (m *ownMessage) SetVersion(v int16) { m.Version = v }

// GetVersion implements kmsg.Request and kmsg.Response.
func (m *ownMessage) GetVersion() int16 { return m.Version }

// IsFlexible implements kmsg.Request and kmsg.Response.
func (*ownMessage) IsFlexible() bool { return true }

// DescribeMigrationRequest asks a controller where its part of the migration from
// ZooKeeper stands. Any controller answers; only the active one has a part.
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
	skipTags(&b)
	return b.Complete()
}

// DescribeMigrationResponse answers it.
type DescribeMigrationResponse struct {
	ownMessage
	ErrorCode    int16
	ErrorMessage *string
	// Progress is a JSON document (package migration, Progress), empty with an error.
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
	skipTags(&b)
	return b.Complete()
}

// MigrationAction is what AlterMigration asks for.
type MigrationAction int8

// The actions.
const (
	ResumeMigration   MigrationAction = iota // look again where a stopped migration stands
	FinalizeMigration                        // end it; there is no way back
	RollBackMigration                        // give ZooKeeper back to its brokers
	StartMigration                           // begin it, where that waits for a person
)

// String returns the name of the action's subcommand.
func (a MigrationAction) String() string {
	names := [...]string{ResumeMigration: "resume", FinalizeMigration: "finalize", RollBackMigration: "rollback", StartMigration: "start"}
	if a < 0 || int(a) >= len(names) {
		return "action " + strconv.Itoa(int(a))
	}
	return names[a]
}

// AlterMigrationRequest asks the active controller to do something with the migration.
type AlterMigrationRequest struct {
	ownMessage
	Action MigrationAction
	// TimeoutMillis is how long the answer may take. What has begun goes on.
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
	skipTags(&b)
	return b.Complete()
}

// AlterMigrationResponse answers it, when it is done.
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
	skipTags(&b)
	return b.Complete()
}

// skipTags passes over the tagged fields of a later version. A request's were checked
// to be there (checker); the count of a response's is not believed.
func skipTags(b *kbin.Reader) {
	for n := b.Uvarint(); n > 0 && b.Ok(); n-- {
		b.Uvarint()
		b.Span(int(b.Uvarint()))
	}
}
