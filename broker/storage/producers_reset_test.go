package storage_test

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

const (
	mirroredEpoch kafka.LeaderEpoch = 1
	promotedEpoch kafka.LeaderEpoch = 2
)

type resetOwner struct {
	storage.Standalone
	reset *kafka.ProducerReset
}

func (o resetOwner) ProducerReset() kafka.ProducerReset { return *o.reset }

// promotedLog is a follower's log, with the producer reset that its broker knows.
type promotedLog struct {
	*storage.Log
	t     *testing.T
	fs    vfs.FS
	reset kafka.ProducerReset
}

func (l *promotedLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// open opens the log as after a crash, or closes it first.
func (l *promotedLog) open(clean bool) {
	o := storage.Options{
		Partition: kafka.TopicPartition{Topic: "t"}, TopicID: kafka.TopicID{1}, Dir: "/t-0", Files: storage.NewFiles(l.fs, 100), Clean: clean,
		Config: storage.NewLogConfig(config.Layers{}, nil), Owner: resetOwner{reset: &l.reset},
	}
	if clean {
		o.RecoveryPoint = l.LogEnd()
		l.must(l.Close())
	}
	l.must(l.fs.MkdirAll(o.Dir, 0o755))
	var err error
	l.Log, err = storage.Open(o)
	l.must(err)
}

// write appends one batch for each producer in a single call. The producers from 10 on, and the batches without one, come after the promotion.
func (l *promotedLog) write(ids ...kafka.ProducerID) {
	var records []byte
	for i, id := range ids {
		b, epoch := batch.NewBuilder(batch.None.Default()), promotedEpoch
		if id >= 0 {
			b.SetProducer(id, 0, 0, false)
		}
		if 0 <= id && id < 10 {
			epoch = mirroredEpoch
		}
		b.Add(1, nil, []byte("value"))
		records = b.AppendTo(records, l.LogEnd()+kafka.Offset(i), epoch)
	}
	_, err := l.AppendFollower(records, 1)
	l.must(err)
}

func TestProducerReset(t *testing.T) {
	for name, history := range map[string]func(*promotedLog){
		"within one append":         func(l *promotedLog) { l.write(2, 3, 10) },
		"before a plain batch":      func(l *promotedLog) { l.write(2, 3, -1); l.must(l.Roll(1)); l.write(10) },
		"snapshot at the reset":     func(l *promotedLog) { l.write(2, 3); l.open(true); l.write(10) },
		"log that has lost records": func(l *promotedLog) { l.write(10) },
		"log with further records":  func(l *promotedLog) { l.write(2, 3, 4); l.open(true); l.write(10) },
		"truncation to the reset":   func(l *promotedLog) { l.write(2, 3, 11); l.must(l.TruncateTo(3)); l.write(10) },
		"deleted records": func(l *promotedLog) {
			l.write(2, 3, 10)
			_, err := l.Deletions().DeleteRecordsTo(l.SetHighWatermark(l.LogEnd()))
			l.must(err)
		},
		"snapshot of a broker that lacked the reset": func(l *promotedLog) {
			l.write(2, 3, 10)
			reset := l.reset
			l.reset = kafka.ProducerReset{}
			l.open(false)
			l.open(true)
			l.reset = reset
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := &promotedLog{t: t, fs: vfs.NewMem()}
			l.open(false)
			l.write(1)
			l.reset = kafka.ProducerReset{Offset: 3, LeaderEpoch: promotedEpoch}
			history(l)
			for restarts := range 3 {
				l.AssignEpochStart(promotedEpoch+1, l.LogEnd())
				var known []kafka.ProducerID
				for _, e := range l.Producers().All() {
					known = append(known, e.ID)
				}
				if !slices.Equal(known, []kafka.ProducerID{10}) {
					t.Errorf("after %d restarts, the leader knows the producers %v, want only 10", restarts, known)
				}
				l.open(restarts > 0)
			}
		})
	}
}
