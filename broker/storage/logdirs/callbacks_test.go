package logdirs

import (
	"context"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// testEvents passes each event to a function, if the test has set one.
type testEvents struct {
	failed   func(kafka.DirectoryID, error)
	reopened func(*storage.Log)
	vanished func(kafka.TopicPartition)
}

func eventsOf(o *Options) *testEvents { return o.Events.(*testEvents) }

func (e *testEvents) Failed(id kafka.DirectoryID, err error) {
	if e.failed != nil {
		e.failed(id, err)
	}
}

func (e *testEvents) Reopened(l *storage.Log) {
	if e.reopened != nil {
		e.reopened(l)
	}
}

func (e *testEvents) Vanished(p kafka.TopicPartition) {
	if e.vanished != nil {
		e.vanished(p)
	}
}

// testMetadata is the metadata of a cluster without mirrors.
type testMetadata struct {
	current func() bool
	confirm func(context.Context) (deletion.Confirmation, error)
}

// metadataOf gives o metadata that is current and confirmed, until the test replaces a function.
func metadataOf(o *Options) *testMetadata {
	m := &testMetadata{
		current: func() bool { return true },
		confirm: func(context.Context) (deletion.Confirmation, error) {
			return deletion.Confirmation{NowMs: time.Now().UnixMilli()}, nil
		},
	}
	o.Metadata = m
	return m
}

func (*testMetadata) ProducerReset(kafka.TopicID, kafka.PartitionID) kafka.ProducerReset {
	return kafka.ProducerReset{}
}
func (*testMetadata) EverMirrored(kafka.TopicID, kafka.PartitionID) bool { return false }
func (*testMetadata) AwaitPublished(context.Context)                     {}
func (m *testMetadata) ConfigCurrent() bool                              { return m.current() }
func (m *testMetadata) Confirm(ctx context.Context) (deletion.Confirmation, error) {
	return m.confirm(ctx)
}
