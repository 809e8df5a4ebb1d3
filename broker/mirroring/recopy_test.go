package mirroring_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/mirrors"
	"kvorum/admin/mirrors/cutover"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

func (s *site) trim(offset int64) {
	s.t.Helper()
	deleted, err := kadm.NewClient(s.client()).DeleteRecords(s.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: offset}}})
	s.must(err)
	s.must(deleted.Error())
}

// reassign waits until exactly the given replicas are in sync.
func (s *site) reassign(admin *kadm.Client, replicas ...int32) {
	s.t.Helper()
	_, err := admin.AlterPartitionAssignments(s.ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: replicas}})
	s.must(err)
	s.eventually("the reassignment", func() bool {
		topics, err := admin.ListTopics(s.ctx, topic)
		s.must(err)
		return len(topics[topic].Partitions[0].ISR) == len(replicas)
	})
}

// recopy copies a partition with the given status again.
func (s *site) recopy(p mirrors.Partition) {
	s.t.Helper()
	ranges, err := cutover.Recopies([]mirrors.Topic{{Name: topic, Partitions: []mirrors.Partition{p}}}, []int32{0})
	s.must(err)
	_, err = cutover.Truncate(s.ctx, s.admin, "m", ranges, false)
	s.must(err)
}

func TestRecopyLowersTheStartOfEveryReplica(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]int64{"trimmed": 3, "emptied": 4, "without epochs": 4} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, s := startSite(t, 1, 1), startSite(t, 3, 1)
			source.produce(source.client(), "a", "b", "c", "d")
			s.produce(s.client(), "w", "x", "y", "z")
			source.trim(1)
			s.trim(start)
			admin := kadm.NewClient(s.client())
			if name == "without epochs" { // A replica that is added to an empty partition has no leader epoch by which to find a truncation.
				s.reassign(admin, 1, 2)
				s.reassign(admin, 1, 2, 3)
			}
			s.Stop(3) // This replica misses the truncation.
			s.mirrorFrom(source.Bootstrap, 1, true)
			s.alter(mirror.Change{Action: mirror.Resume, Truncate: []mirror.PartitionOffset{{Topic: topic, Recopy: true}}})
			s.eventually("the recopy", func() bool { return s.await(0, mirror.StateMirroring, 4).StartOffset == 1 })
			s.must(s.Start(s.ctx, 3))
			for _, replicas := range [][]int32{{3, 1, 2}, {2, 3, 1}, {1, 2, 3}} {
				s.reassign(admin, replicas...)
				s.eventually("the election", func() bool {
					_, _ = admin.ElectLeaders(s.ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}}) // It fails until the replica is in sync.
					return int32(s.await(0, mirror.StateMirroring, 4).Leader) == replicas[0]
				})
				s.expect("1=b", "2=c", "3=d")
			}
		})
	}
}

func TestGroupOffsetsOutlastARecopyUntilAFailover(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 1), startSite(t, 1, 0)
	source.produce(source.client(), "a", "b", "c")
	source.must(kadm.NewClient(source.client()).CommitAllOffsets(s.ctx, "g", kadm.Offsets{topic: {0: {Topic: topic, At: 2, LeaderEpoch: -1}}}))
	s.alter(mirror.Change{Action: mirror.Create, Settings: &mirror.Settings{Source: []string{source.Bootstrap}, Topics: topic, Groups: "g"}})
	p := s.await(0, mirror.StateMirroring, 3)
	expectOffset := func(want int64) {
		t.Helper()
		if got, err := kadm.NewClient(s.client()).FetchOffsets(s.ctx, "g"); err != nil || got[topic][0].At != want {
			t.Fatalf("got the offsets %+v and error %v, want %d", got, err, want)
		}
	}
	sync := func() {
		_, err := mirrors.Sync(s.ctx, s.admin, mirror.SyncRequest{Mirror: "m"})
		s.must(err)
	}
	sync()
	expectOffset(2)
	source.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, DropRequest: true})
	s.recopy(p)
	s.await(0, mirror.StateRetrying, 0)
	sync()
	expectOffset(2)
	result, err := cutover.Failover(s.ctx, s.admin, "m", nil, time.Minute, nil)
	if err != nil || len(result.Warnings) != 1 {
		t.Fatalf("got %+v and error %v, want one warning", result, err)
	}
	expectOffset(0)
}

func TestEmptyFollowerCatchesUpAfterTheMirrorIsDeleted(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 1), startSite(t, 3, 1)
	source.produce(source.client(), "a", "b")
	s.produce(s.client(), "x", "y")
	s.trim(2)
	admin := kadm.NewClient(s.client())
	s.reassign(admin, 1, 2)
	s.reassign(admin, 1, 2, 3)
	s.Stop(3)
	s.mirrorFrom(source.Bootstrap, 1, true)
	s.alter(mirror.Change{Action: mirror.Resume, Truncate: []mirror.PartitionOffset{{Topic: topic, Recopy: true}}})
	s.eventually("the recopy", func() bool { return s.await(0, mirror.StateMirroring, 2).StartOffset == 0 })
	s.alter(mirror.Change{Action: mirror.Promote})
	s.await(0, mirrors.StatePromoted, kafka.NoOffset)
	s.alter(mirror.Change{Action: mirror.Delete})
	s.must(s.Start(s.ctx, 3))
	s.reassign(admin, 3)
	s.expect("0=a", "1=b")
}

func TestEmptyLogThatMissesItsRecopyIsSuspect(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 1), startSite(t, 2, 1)
	source.produce(source.client(), "a", "b", "c")
	s.reassign(kadm.NewClient(s.client()), 2)
	s.produce(s.client(), "x", "y")
	s.trim(2)
	s.Stop(2) // The epoch of the recopy has no leader.
	s.mirrorFrom(source.Bootstrap, 1, true)
	s.alter(mirror.Change{Action: mirror.Resume, Truncate: []mirror.PartitionOffset{{Topic: topic, Recopy: true}}})
	s.must(s.Start(s.ctx, 2))
	s.await(0, mirror.StateSuspect, 3)
}

func TestAcceptedGapInACompactedTopicIsSuspect(t *testing.T) {
	t.Parallel()
	source, s := startOldSource(t, topic, nil), startSite(t, 1, 0)
	source.override(map[int32]override{0: sparse(0, 0)})
	s.alter(mirror.Change{Action: mirror.Create, Settings: &mirror.Settings{Source: []string{source.listener.Addr().String()}, Topics: topic}})
	s.await(0, mirror.StateMirroring, 1)
	source.override(map[int32]override{0: sparse(5, 5)})
	s.await(0, mirror.StateGap, 1)
	s.alter(mirror.Change{Action: mirror.Resume, AcceptGaps: []mirror.PartitionOffset{{Topic: topic, Offset: 1}}})
	s.await(0, mirror.StateSuspect, 6)
}
