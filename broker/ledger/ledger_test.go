package ledger

import (
	"context"
	"log/slog"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/loss"
)

const self, other kafka.BrokerID = 1, 2

var (
	partition = statetable.Partition{Topic: kafka.UUID{1}}
	elected   = loss.OfRecords(loss.LostTail, partition.Topic, kafka.TopicPartition{Topic: "a"}, 40, kafka.NoOffset, 1)
)

// stored is a ledger with the lines that it has saved.
type stored struct {
	*Ledger
	lines []string
}

func open(t *testing.T, lines []string) *stored {
	s := &stored{lines: lines}
	s.Ledger = New(func() error {
		s.lines = s.Lines()
		return nil
	}, slog.New(slog.DiscardHandler))
	if err := s.Load(lines); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestBrokerKeepsOnlyTheLostTailThatNoControllerHasSeen(t *testing.T) {
	offline, follows := &image.Partition{Leader: kafka.NoLeader}, &image.Partition{Leader: other, ISR: []kafka.BrokerID{other}}
	inSync, leads := &image.Partition{Leader: other, ISR: []kafka.BrokerID{other, self}}, &image.Partition{Leader: self, ISR: []kafka.BrokerID{self}}
	leadsUncleanly := &image.Partition{Leader: self, ISR: leads.ISR, Recovery: image.Recovering}
	for _, test := range []struct {
		name     string
		reported bool
		states   []*image.Partition
		tail     *loss.Tail
		kept     []string
	}{
		{"offline", false, []*image.Partition{offline}, &loss.Tail{Committed: 60}, nil},
		{"catching up", false, []*image.Partition{follows}, &loss.UnknownTail, nil},
		{"in sync again", false, []*image.Partition{follows, inSync, leads}, nil, nil},
		{"in sync and elected within one image", false, []*image.Partition{follows, leads}, nil, nil},
		{"elected by a controller that records the loss", true, []*image.Partition{leadsUncleanly}, nil, nil},
		{"elected without a report", false, []*image.Partition{offline, leads}, nil, []string{"40 to at least 59"}},
		{"elected while catching up", true, []*image.Partition{follows, leadsUncleanly}, nil, []string{"40 and later"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := open(t, nil)
			l.NoteTail(partition, loss.Tail{Committed: 60})
			l.ReportTail(partition, test.reported)
			for _, state := range test.states {
				l.Observe(self, state, elected, loss.ManifestEdit{}, false)
			}
			l.Save()
			l = open(t, l.lines)
			var kept []string
			for _, k := range l.Kept() {
				kept = append(kept, k.Offsets())
			}
			if tail := l.ReportTail(partition, true); !slices.Equal(kept, test.kept) || (tail == nil) != (test.tail == nil) || tail != nil && *tail != *test.tail {
				t.Errorf("after a restart, the evidence is %+v and the kept losses are %q", tail, kept)
			}
		})
	}
}

func TestFullDiskFailsOnlyTheSaveOfAChange(t *testing.T) {
	l := New(func() error { return syscall.ENOSPC }, slog.New(slog.DiscardHandler))
	if l.Observe(self, &image.Partition{Leader: self}, elected, loss.ManifestEdit{}, false); l.Load(nil) != nil || !l.Save() {
		t.Error("a ledger without a change needs the disk")
	}
	if l.NoteTail(partition, loss.UnknownTail); l.Save() {
		t.Error("a change counts as durable")
	}
}

func TestIncompleteLogHasALostTailOnlyBelowItsCheckpoint(t *testing.T) {
	for committed, kept := range map[kafka.Offset]int{40: 0, 41: 1} {
		l := open(t, nil)
		l.NoteTail(partition, loss.Tail{Committed: committed})
		if l.Observe(self, &image.Partition{Leader: self, ISR: []kafka.BrokerID{self}}, elected, loss.ManifestEdit{}, true); len(l.Kept()) != kept {
			t.Errorf("with the checkpoint %d, the broker keeps %+v", committed, l.Kept())
		}
	}
}

func TestLossStaysUnderApacheKafkaControllersUntilCleared(t *testing.T) {
	var l *stored
	synctest.Test(t, func(t *testing.T) {
		l = open(t, nil)
		l.Add(elected)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		l.Run(ctx, func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
			if req.Key() != kmsg.ApiVersions.Int16() {
				t.Errorf("the controller has received the unknown API %d", req.Key())
			}
			return req.ResponseKind(), nil
		}, clock.System)
	})
	l = open(t, l.lines)
	reviewed := l.Kept()
	if !slices.Equal(reviewed, []loss.Loss{elected}) {
		t.Fatalf("after a restart, the broker keeps %+v", reviewed)
	}
	later := elected
	later.LastMs++
	l.Add(later)
	if err := l.Clear(loss.ClearSubject, loss.Change{Kept: true, Losses: reviewed}); err == nil {
		t.Error("a loss that has grown was cleared")
	}
	if err := l.Clear(loss.ClearSubject, loss.Change{Kept: true, Losses: l.Kept()}); err != nil || len(l.lines) > 0 {
		t.Errorf("clearing returns %v and leaves %q", err, l.lines)
	}
}

func TestOlderCopyOfADirectoryNeverEndsTheLoss(t *testing.T) {
	for first, ends := range map[uint64]bool{6: false, 7: true} {
		l := open(t, nil)
		l.NoteTail(partition, loss.Tail{Committed: 60, Flushed: 60, Manifest: loss.ManifestEdit{ID: 1, Sequence: 7}})
		for _, sequence := range []uint64{first, first + 1} { // Each start can add edits.
			l.RefuteTail(partition, loss.ManifestEdit{ID: 1, Sequence: sequence}, 60)
			l.Save()
			l = open(t, l.lines)
		}
		if tail := l.ReportTail(partition, true); (tail == nil) != ends {
			t.Errorf("a copy with edit %d leaves the evidence %+v", first, tail)
		}
	}
}
