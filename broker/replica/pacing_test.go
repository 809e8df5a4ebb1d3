package replica

import (
	"testing"
	"time"

	"kvorum/broker/background"
	backgroundcore "kvorum/broker/background/core"
	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// startPause gives the world a scheduler, and sleeps until the start of a pause of full length in which the flows wait. It must run in a synctest bubble.
func (w *world) startPause(flows ...backgroundcore.Flow) {
	s := background.New(background.Config{Clock: clock.System})
	for _, flow := range flows {
		s.Charge(flow, 3<<20)
	}
	s.Produced(time.Now(), 1<<20, time.Millisecond)
	time.Sleep(time.Until(time.Now().Truncate(backgroundcore.Period).Add(backgroundcore.Period)))
	w.ps.scheduler = s
}

var (
	moveToOther     = backgroundcore.Flow{Kind: backgroundcore.Reassignment, Follower: other}
	recoveryOfOther = backgroundcore.Flow{Kind: backgroundcore.Recovery, Follower: other}
	remoteReads     = backgroundcore.Flow{Kind: backgroundcore.RemoteRead}
)

// oneBatch fetches one of the batches of ten records that these tests produce.
func oneBatch(name string, offset kafka.Offset) FetchPartition {
	in := from(name, 0, offset)
	in.MaxBytes = len(someRecords(10))
	return in
}

// newMove returns a world with three committed batches in topic a, to which a reassignment adds the other broker.
func newMove(t *testing.T) *world {
	w, p := newWorld(t), partition("a", 0, self, other)
	p.ISR, p.AddingReplicas = p.ISR[:1], p.Replicas[1:]
	w.publish(topic("a"), p)
	time.Sleep(time.Minute)
	for range 3 {
		w.mustProduce("a", 10)
	}
	return w
}

func TestCopyPausesUnlessWritesNeedTheReplica(t *testing.T) {
	type ids = []kafka.BrokerID
	for name, c := range map[string]struct {
		replicas, isr, adding ids
		minISR                string
		want                  int
	}{
		"a move":                        {ids{self, other}, ids{self}, ids{other}, "1", 0},
		"an ISR below the minimum":      {ids{self, other}, ids{self}, ids{other}, "2", 10},
		"a failed broker's replacement": {ids{self, third, other}, ids{self}, ids{other}, "1", 0},
		"a restart during a move":       {ids{self, other, third}, ids{self, third}, ids{third}, "1", 0},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				w, p := newMove(t), partition("a", 0, c.replicas...)
				count(t, w.follow(other, oneBatch("a", 0)).Records)
				p.ISR, p.AddingReplicas, p.PartitionEpoch = c.isr, c.adding, 1
				if c.minISR == "2" { // A replica that is being added counts toward the minimum only if it is eligible.
					p.EligibleLeaderReplicas = c.adding
				}
				w.publish(p, &record.ConfigRecord{ResourceType: 2, ResourceName: "a", Name: "min.insync.replicas", Value: &c.minISR})
				w.startPause(moveToOther, recoveryOfOther)
				if got := count(t, w.follow(other, oneBatch("a", 10)).Records); got != c.want {
					t.Errorf("got %d records, want %d", got, c.want)
				}
			})
		})
	}
}

// The second fetch reaches the log end offset of the first one. From then on, the high watermark waits for the follower, which is still outside the ISR.
func TestNoPauseWhileTheHighWatermarkWaitsForTheFollower(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newMove(t)
		count(t, w.follow(other, from("a", 0, 0)).Records)
		w.mustProduce("a", 10)
		w.mustProduce("a", 10)
		w.startPause(moveToOther)
		for _, offset := range []kafka.Offset{30, 40, 50} {
			r := w.follow(other, oneBatch("a", offset))
			if got := count(t, r.Records); got != 10 || r.HighWatermark != 50 {
				t.Fatalf("offset %d: got %d records and high watermark %d, want 10 and 50", offset, got, r.HighWatermark)
			}
			w.mustProduce("a", 10)
		}
	})
}

func TestCopyStartsToPauseOnceItExceedsItsShare(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newMove(t)
		w.startPause()
		for range 100 {
			count(t, w.follow(other, oneBatch("a", 0)).Records)
		}
		w.ps.scheduler.Produced(time.Now(), 1, time.Millisecond)
		time.Sleep(backgroundcore.Period)
		got := count(t, w.follow(other, oneBatch("a", 10)).Records)
		if stats := w.ps.scheduler.Stats().Work[backgroundcore.Reassignment]; got != 0 || stats.Delayed == 0 {
			t.Errorf("got %d records and %+v", got, stats)
		}
	})
}

func TestPauseDelaysNeitherInSyncReplicasNorConsumers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newMove(t)
		w.publish(topic("live"), partition("live", 0, self, other))
		w.mustProduce("live", 10)
		w.startPause(moveToOther, recoveryOfOther, remoteReads)
		o, started := consume(time.Minute), time.Now()
		o.ForClient = true
		if got := count(t, w.fetch(o, oneBatch("a", 0))[0].Records); got != 10 || time.Since(started) != 0 {
			t.Fatalf("the consumer got %d records after %v", got, time.Since(started))
		}
		o.Replica, o.BrokerEpoch = other, epochOf(other)
		both := w.fetch(o, oneBatch("a", 0), oneBatch("live", 0))
		if got := [2]int{count(t, both[0].Records), count(t, both[1].Records)}; got != [2]int{0, 10} || time.Since(started) != 0 {
			t.Fatalf("the follower got %v records after %v, want only those of the live partition", got, time.Since(started))
		}
		if got := count(t, w.fetch(o, oneBatch("a", 0))[0].Records); got != 10 || time.Since(started) != backgroundcore.MaxPause {
			t.Errorf("got %d records after %v, want 10 at the end of the pause", got, time.Since(started))
		}
	})
}

func TestCopyOfARepairWaitsInEveryPause(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w, in := newMove(t), oneBatch("a", 0)
		in.Note = new(deletion.Note)
		for range 2 {
			w.startPause(backgroundcore.Flow{Kind: backgroundcore.Recovery, Follower: Consumer})
			started := time.Now()
			if got := count(t, w.fetch(consume(time.Minute), in)[0].Records); got != 10 || time.Since(started) != backgroundcore.MaxPause {
				t.Fatalf("got %d records after %v", got, time.Since(started))
			}
		}
	})
}

func TestPauseOfRemoteReadsAffectsOnlyTheRemoteReadsOfClients(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newTieredPair(t)
		w.leader.ps.TuneRemote(config.RemoteTuning{FetchMaxWait: time.Minute})
		w.leader.startPause(remoteReads)
		started := time.Now()
		for _, read := range []struct {
			forClient bool
			offset    kafka.Offset
			after     time.Duration
		}{{false, 0, 0}, {true, w.localStart, 0}, {true, 20, backgroundcore.MaxPause}} {
			o := consume(0)
			o.AwaitRemote, o.ForClient = true, read.forClient
			if got := count(t, w.leader.fetch(o, from("orders", 0, read.offset))[0].Records); got == 0 || time.Since(started) != read.after {
				t.Fatalf("%+v: got %d records after %v", read, got, time.Since(started))
			}
		}
	})
}

func TestPausedRemoteReadDoesNotForceOtherDownloads(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newTieredPair(t)
		w.leader.ps.TuneRemote(config.RemoteTuning{FetchMaxWait: time.Minute})
		o := consume(0)
		o.AwaitRemote, o.ForClient = true, true
		count(t, w.leader.fetch(o, from("orders", 0, 0))[0].Records)
		w.leader.startPause(remoteReads)
		o.AwaitRemote, o.CallerStartsDownloads = false, true
		// forces reports whether a fetch of the next segment would evict unread chunks for another partition that has waited longer.
		forces := func() (forced bool) {
			r := w.leader.fetch(o, from("orders", 0, 20))[0]
			if got := count(t, r.Records); got != 0 || r.Download == nil {
				t.Fatalf("got %d records and download %+v", got, r.Download)
			}
			core.StartDownloads([]*core.Download{{Start: func(force bool) bool { forced = force; return force }}, r.Download})
			return forced
		}
		if forces() {
			t.Error("a download was forced during the pause")
		}
		time.Sleep(backgroundcore.MaxPause)
		if !forces() {
			t.Error("no download was forced after the pause")
		}
	})
}
