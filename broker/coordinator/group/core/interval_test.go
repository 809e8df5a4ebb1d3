package core

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
)

// timedGroup simulates consumers that send heartbeats at the interval that the coordinator requests, and immediately after an assignment change, like
// the Java client and others.
type timedGroup struct {
	*mixedGroup
	all []*timedConsumer
}

type timedConsumer struct {
	id      string
	epoch   int32
	owned   []kmsg.ConsumerGroupHeartbeatRequestTopic
	unacked bool // the current assignment has not been acknowledged yet
	dueMs   int64
}

func newTimedGroup(t *testing.T, partitions int) *timedGroup {
	p := &timedGroup{mixedGroup: newMixedGroup(t, nil)}
	p.grow("t", partitions-4)
	return p
}

func (p *timedGroup) join() *timedConsumer {
	p.created++
	m := &timedConsumer{id: fmt.Sprint("m-", p.created), dueMs: p.nowMs}
	p.all = append(p.all, m)
	return m
}

// next advances the clock to the next heartbeat and sends it.
func (p *timedGroup) next() *kmsg.ConsumerGroupHeartbeatResponse {
	m := p.all[0]
	for _, o := range p.all {
		if o.dueMs < m.dueMs {
			m = o
		}
	}
	p.advance(max(0, m.dueMs-p.nowMs))
	return p.send(m)
}

func (p *timedGroup) send(m *timedConsumer) *kmsg.ConsumerGroupHeartbeatResponse {
	q := consumerHeartbeat(m.id, m.epoch)
	if m.epoch > 0 && m.unacked {
		q.Topics = m.owned
	}
	a, _ := p.harness.heartbeat(q)
	m.epoch, m.unacked, m.dueMs = a.MemberEpoch, false, p.nowMs+int64(a.HeartbeatIntervalMillis)
	if a.Assignment != nil {
		m.owned, m.unacked, m.dueMs = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, true, p.nowMs
		for _, t := range a.Assignment.Topics {
			m.owned = append(m.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return a
}

// settle waits until all partitions are owned and evenly distributed, and returns the elapsed time.
func (p *timedGroup) settle(partitions int) (ms int64) {
	p.t.Helper()
	start := p.nowMs
	for {
		read, minimum := 0, partitions
		for _, m := range p.all {
			n := 0
			for _, t := range m.owned {
				n += len(t.Partitions)
			}
			read, minimum = read+n, min(minimum, n)
		}
		if read == partitions && minimum >= partitions/len(p.all) {
			return p.nowMs - start
		}
		if p.nowMs-start > 60_000 {
			p.t.Fatalf("only %d of %d partitions are owned after one minute", read, partitions)
		}
		p.next()
	}
}

// A rebalance takes at most two heartbeat intervals. The members that must revoke partitions learn of it in their next heartbeat. The member that
// receives the partitions needs at most one more interval after that.
func TestRebalancesTakeTwoIntervals(t *testing.T) {
	for _, c := range []struct {
		pace  kind.HeartbeatInterval
		bound int64
	}{
		{kind.DefaultHeartbeatInterval, 2 * 1000}, {kind.HeartbeatInterval{MaxMs: 5000, MinMs: 5000}, 2 * 5000},
	} {
		for _, members := range []int{2, 10, 30} {
			longest, random := int64(0), rand.New(rand.NewPCG(1, 2))
			p := newTimedGroup(t, 2*members)
			p.config.Consumer.Heartbeat = c.pace
			for range members - 1 {
				p.join()
			}
			p.settle(2 * members)
			for range 20 {
				for until := p.nowMs + 2000 + random.Int64N(5000); p.nowMs < until; {
					p.next()
				}
				p.join()
				longest = max(longest, p.settle(2*members))
				last := p.all[len(p.all)-1]
				p.all = p.all[:len(p.all)-1]
				p.advance(2000)
				p.harness.heartbeat(consumerHeartbeat(last.id, -1))
				longest = max(longest, p.settle(2*members))
			}
			if longest > c.bound || longest < c.bound/4 {
				t.Errorf("%d members, %+v: longest rebalance took %d ms, want about %d", members, c.pace, longest, c.bound)
			}
		}
	}
}

// On a coordinator with many members, a member that is waiting for partitions gets a shorter heartbeat interval than a reconciled member.
func TestWaitingMemberGetsShorterInterval(t *testing.T) {
	const members = 100
	p := newTimedGroup(t, 2*members)
	p.config.TotalMembers = 10_000
	for range members - 1 {
		p.join()
	}
	p.settle(2 * members)
	for until := p.nowMs + 6000; p.nowMs < until; {
		if a := p.next(); p.nowMs > until-5000 && a.HeartbeatIntervalMillis != 5000 {
			t.Fatalf("reconciled member got heartbeat interval %d ms, want 5000", a.HeartbeatIntervalMillis)
		}
	}
	waiting := p.join()
	if a := p.send(waiting); a.HeartbeatIntervalMillis != 1000 {
		t.Errorf("waiting member got heartbeat interval %d ms, want 1000", a.HeartbeatIntervalMillis)
	}
	p.configure("consumer.heartbeat.interval.ms", "3000")
	if a := p.send(waiting); a.HeartbeatIntervalMillis != 3000 {
		t.Errorf("with a group-level interval: got heartbeat interval %d ms, want 3000", a.HeartbeatIntervalMillis)
	}
}
