package share

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/replica"
	"kvorum/broker/share/core"
	"kvorum/internal/bounded/fair"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// failingBackend has no partitions and no stored state, and fails every call.
type failingBackend struct{}

func (*failingBackend) Lookup(kafka.TopicPartition) (*replica.Partition, error) {
	return nil, errcode.NotLeaderOrFollower.Err()
}

func (*failingBackend) Fetch(context.Context, replica.FetchOptions, []replica.FetchPartition, []replica.FetchResult) []replica.FetchResult {
	return nil
}

func (*failingBackend) Read(context.Context, Key, kafka.LeaderEpoch) (State, error) {
	return State{}, errcode.GroupIDNotFound.Err()
}

func (*failingBackend) Write(context.Context, Key, kafka.LeaderEpoch, State) error {
	return errcode.New(errcode.UnknownServerError, "state not found")
}

func (*failingBackend) Reset(context.Context, Key, int32, kafka.Offset) error {
	return errcode.New(errcode.UnknownServerError, "state not found")
}

const lockTime = 30 * time.Second

func failingShares() *Shares { return sharesWith(100) }

func sharesWith(maxLocks int64) *Shares {
	r := &failingBackend{}
	settings := Settings{Rules: core.Rules{MaxLocks: maxLocks, MaxDeliveries: 5, LockMs: lockTime.Milliseconds()}}
	return New(Config{
		Replicas: r, Persister: r, Settings: func(string) Settings { return settings }, Clock: clock.System, Logger: slog.New(slog.DiscardHandler),
	})
}

// TestErrorsDoNotWaitForBytes checks that a fetch with a large MinBytes returns an error immediately.
func TestErrorsDoNotWaitForBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := failingShares()
		defer s.Close()
		start := time.Now()
		q := Fetch{Group: "g", MinBytes: 1000, MaxBytes: 2000, MaxRecords: 1, MaxWait: time.Minute, Waited: func(time.Duration) {}}
		out := s.Fetch(context.Background(), q, []Part{{ID: kafka.TopicID{1}}})
		if took := time.Since(start); took > time.Second || errcode.CodeOf(out[0].Err) != errcode.NotLeaderOrFollower {
			t.Errorf("fetch took %v and returned %v, want an immediate NOT_LEADER_OR_FOLLOWER", took, out[0].Err)
		}
	})
}

// TestFailedLoadBacksOff checks the backoff after a failed load. Without it, a waiting fetch would query the share coordinator in a tight loop.
func TestFailedLoadBacksOff(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := failingShares()
			defer s.Close()
			start, want := time.Now(), failureBackoff
			p := newPartition(s, Key{Group: "g"}, kafka.TopicPartition{}, nil, 1)
			s.tasks.Go(p.run)
			if stopped {
				p.cancel(errNotLeader)
				want = 0
			}
			<-p.ended
			if took := time.Since(start); took != want {
				t.Errorf("stopped=%t: failed load ended after %v, want %v", stopped, took, want)
			}
		})
	}
}

// retiringPartition returns a share-partition that is marked for retirement and in which member has acquired offset 0.
func retiringPartition(s *Shares, member core.MemberID) *partition {
	p := newPartition(s, Key{Group: "g"}, kafka.TopicPartition{}, nil, 1)
	p.core, _ = core.Load(core.Stored{}, core.Rules{})
	p.core.Acquire(s.nowMs(), s.Settings("").Rules, core.Fetch{Member: member, Max: 1, Size: 1, Log: make([]core.LogBatch, 1)})
	close(p.loaded)
	s.partitions[p.Key] = p
	p.retire.Store(true)
	return p
}

// TestRetiredLoopExits checks that a loop does not retry forever when the state of a deleted group cannot be written. However, a member that joins
// just as the last member leaves must keep the records that it acquired.
func TestRetiredLoopExits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := failingShares()
		defer s.Close()
		p := retiringPartition(s, "old")
		ended := make(chan error, 1)
		s.tasks.Go(func() { ended <- p.loop(); close(p.ended) })
		time.Sleep(lockTime / 2)
		select {
		case err := <-ended:
			t.Fatalf("loop exited while a member held a record: %v", err)
		default:
		}
		s.Leave(ClosedSession{Group: "g", Member: "old", Read: PartitionKeys{{}}, Last: true})
		select {
		case <-ended:
		case <-time.After(lockTime / 4):
			t.Error("loop is still running after the last member left")
		}
	})
}

// TestPrefetchDoesNotBlockOwnAcknowledgements covers a prefetching member, whose acknowledgements are queued behind its fetch. While it holds all the
// records that may be in flight, its fetch waits only for as long as it has held them. Other members wait for the full time.
func TestPrefetchDoesNotBlockOwnAcknowledgements(t *testing.T) {
	const held, maxWait = time.Second, 10 * time.Second
	for member, want := range map[core.MemberID]time.Duration{"slow": held, "other": maxWait} {
		synctest.Test(t, func(t *testing.T) {
			s := sharesWith(1)
			defer s.Close()
			p := retiringPartition(s, "slow")
			p.retire.Store(false)
			s.tasks.Go(func() { _ = p.loop(); close(p.ended) })
			time.Sleep(held)
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), maxWait)
			defer cancel()
			retry := s.await(ctx, &Fetch{Group: "g", Member: member}, make([]Part, 1), make([]Result, 1))
			if took := time.Since(start); took != want || retry != (want == maxWait) {
				t.Errorf("%s waited %v, want %v; await returned %t", member, took, want, retry)
			}
		})
	}
}

// TestOldConnectionCloseKeepsNewSession checks that a member that has reconnected keeps its session when its first connection closes (KAFKA-19950).
func TestOldConnectionCloseKeepsNewSession(t *testing.T) {
	s := NewSessions(10)
	for conn := range uint64(2) {
		if _, err := s.Begin("g", core.MemberID("m"), InitialEpoch, conn, fair.Owner{}, PartitionKeys{NewPartitionKey(kafka.TopicID{1}, 0)}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if lost := s.Disconnected(0); len(lost) != 0 {
		t.Errorf("closing the first connection ended sessions %+v, want none", lost)
	}
	if lost := s.Disconnected(1); len(lost) != 1 || !lost[0].Last || len(lost[0].Read) != 1 {
		t.Errorf("closing the second connection ended sessions %+v, want the group's last session", lost)
	}
}

func TestPrincipalsShareTheSessions(t *testing.T) {
	s := NewSessions(2)
	begin := func(user string, member core.MemberID, epoch int32, partitions int, want errcode.Code) {
		t.Helper()
		_, err := s.Begin("g", member, epoch, 0, fair.OwnerOf(user, netip.Addr{}), make(PartitionKeys, partitions), nil)
		if errcode.CodeOf(err) != want {
			t.Fatalf("member %s got %v, want %v", member, err, want)
		}
	}
	begin("mallory", "m1", InitialEpoch, maxPartitions, errcode.None)
	begin("mallory", "m2", InitialEpoch, 0, errcode.None)
	begin("mallory", "m2", 1, 1, errcode.InvalidRequest)
	begin("mallory", "m3", InitialEpoch, 0, errcode.ShareSessionLimitReached)
	begin("alice", "a1", InitialEpoch, 1, errcode.None)
	begin("alice", "a2", InitialEpoch, 1, errcode.ShareSessionLimitReached)
	begin("mallory", "m1", 1, 1, errcode.None) // An existing session can still acknowledge its records.
	if s.Disconnected(0); s.slots.Used()+s.memory.Used() != 0 {
		t.Errorf("%d sessions and %d partitions remain charged", s.slots.Used(), s.memory.Used())
	}
}

// invalidBackend stores a batch that ends before it starts.
type invalidBackend struct{ failingBackend }

func (*invalidBackend) Read(context.Context, Key, kafka.LeaderEpoch) (State, error) {
	return State{Stored: core.Stored{Batches: []core.Batch{{Range: core.Range{First: 5, Last: 4}}}}}, nil
}

func TestInvalidStateIsReportedWhileTheGroupConsumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := failingShares()
		defer s.Close()
		s.Persister = &invalidBackend{}
		err := newPartition(s, Key{Group: "jobs"}, kafka.TopicPartition{Topic: "orders", Partition: 2}, nil, 1).load()
		if all := s.Problems(); err == nil || len(all) != 1 || !strings.Contains(all[0].Remedy, "--reset-offsets --group GROUP --topic orders:2") {
			t.Fatalf("got %v and the problems %+v", err, all)
		}
		if time.Sleep(time.Minute); len(s.Problems()) > 0 {
			t.Errorf("a group that no longer fetches has the problems %+v", s.Problems())
		}
	})
}
