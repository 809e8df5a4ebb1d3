package protocol

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/tagged"
)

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
