package replica

import (
	"testing"
	"time"

	"kvorum/broker/background"
	backgroundcore "kvorum/broker/background/core"
	"kvorum/broker/replica/core"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// exhaust gives the world a scheduler that delays the next unit of a kind of work for as long as it can. It must run in a synctest bubble.
func (w *world) exhaust(kind backgroundcore.Kind) {
	s := background.New(background.Config{Clock: clock.System})
	s.Observe(time.Now(), time.Millisecond)
	for s.Charge(kind, 1<<30) < backgroundcore.MaxDelay {
	}
	w.ps.scheduler = s
}

// oneBatch fetches one of the batches of ten records that these tests produce.
func oneBatch(name string, offset kafka.Offset) FetchPartition {
	in := from(name, 0, offset)
	in.MaxBytes = len(someRecords(10))
	return in
}

// newMove returns a world with three committed batches in topic a, to which a reassignment adds the other broker. That broker's next read starts a pause.
func newMove(t *testing.T) *world {
	w, p := newWorld(t), partition("a", 0, self, other)
	p.ISR, p.AddingReplicas = p.ISR[:1], p.Replicas[1:]
	w.publish(topic("a"), p)
	time.Sleep(time.Minute)
	for range 3 {
		w.mustProduce("a", 10)
	}
	w.exhaust(backgroundcore.Reassignment)
	return w
}

func TestPauseEndsWhenThePartitionNeedsTheReplica(t *testing.T) {
	type ids = []kafka.BrokerID
	for name, c := range map[string]struct {
		replicas, isr, adding ids
		minISR                string
		want                  int
	}{
		"a move":                        {ids{self, other}, ids{self}, ids{other}, "1", 0},
		"an ISR below the minimum":      {ids{self, other}, ids{self}, ids{other}, "2", 10},
		"a failed broker's replacement": {ids{self, third, other}, ids{self}, ids{other}, "1", 10},
		"a restart during a move":       {ids{self, other, third}, ids{self, third}, ids{third}, "1", 10},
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
		for _, offset := range []kafka.Offset{30, 40, 50} {
			r := w.follow(other, oneBatch("a", offset))
			if got := count(t, r.Records); got != 10 || r.HighWatermark != 50 {
				t.Fatalf("offset %d: got %d records and high watermark %d, want 10 and 50", offset, got, r.HighWatermark)
			}
			w.mustProduce("a", 10)
		}
	})
}

func TestOnlyAFollowerThatAdvancesCountsAsRecovery(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w, p := newWorld(t), partition("a", 0, self, other)
		p.ISR = p.ISR[:1]
		w.publish(topic("a"), p)
		w.mustProduce("a", 10)
		w.mustProduce("a", 10)
		s := background.New(background.Config{Clock: clock.System})
		w.ps.scheduler = s
		for range 50 { // raises the limit above the minimum
			s.Observe(time.Now(), time.Millisecond)
			s.Charge(backgroundcore.Upload, 1<<30)
			time.Sleep(backgroundcore.Window)
		}
		limit := func() float64 { return s.Stats().Work[backgroundcore.Upload].BytesPerSecond }
		before := limit()
		for _, offset := range []kafka.Offset{0, 0, 0, 10} {
			in := from("a", 0, offset)
			in.MaxBytes = 0
			if got := count(t, w.follow(other, in).Records); got != 10 || (limit() < before) != (offset > 0) {
				t.Fatalf("offset %d: got %d records, and the limit went from %v to %v", offset, got, before, limit())
			}
		}
	})
}

func TestLeaderPausesOnlyTheNewReplicaOfAReassignment(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newWorld(t)
		moving, recovering := partition("moving", 0, self, other), partition("recovering", 0, self, other)
		moving.ISR, moving.AddingReplicas, recovering.ISR = moving.ISR[:1], moving.Replicas[1:], recovering.ISR[:1]
		w.publish(topic("moving"), moving, topic("recovering"), recovering)
		for range 3 {
			w.mustProduce("moving", 10)
			w.mustProduce("recovering", 10)
		}
		w.exhaust(backgroundcore.Reassignment)
		o, started := consume(time.Minute), time.Now()
		o.Replica, o.BrokerEpoch = other, epochOf(other)
		for i, want := range [][2]int{{10, 10}, {0, 10}, {0, 10}} {
			both := w.fetch(o, oneBatch("moving", kafka.Offset(min(i, 1)*10)), oneBatch("recovering", kafka.Offset(i*10)))
			if got := [2]int{count(t, both[0].Records), count(t, both[1].Records)}; got != want || time.Since(started) != 0 {
				t.Fatalf("fetch %d returned %v records after %v, want %v immediately", i, got, time.Since(started), want)
			}
		}
		if got := count(t, w.fetch(o, oneBatch("moving", 10))[0].Records); got != 10 || time.Since(started) != backgroundcore.MaxDelay {
			t.Errorf("got %d records after %v, want 10 at the end of the pause", got, time.Since(started))
		}
	})
}

func TestPauseOfARemoteReadAffectsOnlyItsConsumer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newTieredPair(t)
		w.leader.ps.TuneRemote(config.RemoteTuning{FetchMaxWait: time.Minute})
		w.leader.exhaust(backgroundcore.RemoteRead)
		started := time.Now()
		for _, read := range []struct {
			conn   uint64
			offset kafka.Offset
			after  time.Duration
		}{{1, 0, 0}, {2, 0, 0}, {1, w.localStart, 0}, {1, 20, backgroundcore.MaxDelay}} {
			o := consume(0)
			o.AwaitRemote, o.ConsumerID = true, core.ConsumerID{Conn: read.conn}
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
		w.leader.exhaust(backgroundcore.RemoteRead)
		o := consume(0)
		o.AwaitRemote, o.ConsumerID = true, core.ConsumerID{Conn: 1}
		count(t, w.leader.fetch(o, from("orders", 0, 0))[0].Records)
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
		time.Sleep(backgroundcore.MaxDelay)
		if !forces() {
			t.Error("no download was forced after the pause")
		}
	})
}
