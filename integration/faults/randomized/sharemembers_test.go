//go:build processes

package randomized

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
)

// franz runs a franz-go member that repeatedly joins and leaves the share group.
func (s *shares) franz(ctx context.Context, member int) {
	random := rand.New(rand.NewPCG(uint64(member), 932))
	for life := 0; ctx.Err() == nil; life++ {
		m := &shareMember{shares: s, name: fmt.Sprintf("franz%d-%d", member, life), accepted: map[int32]bool{}}
		m.runSession(ctx, time.Duration(3000+random.IntN(9000))*time.Millisecond)
	}
}

// shareMember is one session of a share group member.
type shareMember struct {
	*shares
	name   string
	client *kgo.Client

	mu sync.Mutex
	// accepted reports, for each partition with a result since the last flush, whether the broker accepted all acknowledgements.
	accepted map[int32]bool
}

func (m *shareMember) runSession(ctx context.Context, length time.Duration) {
	m.client = m.groups.client(kgo.ConsumeTopics(jobsTopic), kgo.ShareGroup(sharersGroup), kgo.ShareMaxRecords(100),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.ShareAckCallback(m.onAckResults))
	defer m.client.Close()
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	for {
		records := m.client.PollRecords(ctx, 100).Records()
		polled := time.Now()
		if ctx.Err() != nil { // Leave the acquired records unacknowledged for other members.
			m.note(records, func(*kgo.Record) history.AckType { return history.NoAck }, polled, nil)
			return
		}
		m.acknowledge(records, polled)
	}
}

// onAckResults records the brokers' responses to acknowledgements.
func (m *shareMember) onAckResults(_ *kgo.Client, results kgo.ShareAckResults) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range results {
		before, known := m.accepted[r.Partition]
		m.accepted[r.Partition] = r.Err == nil && (before || !known)
	}
}

// flush sends the pending acknowledgements and returns, by partition, whether they were accepted.
func (m *shareMember) flush() map[int32]bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.ctx), operationTimeout)
	defer cancel()
	m.mu.Lock()
	clear(m.accepted)
	m.mu.Unlock()
	if m.client.FlushAcks(ctx) != nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.accepted)
}

// acknowledge acknowledges each record as the letter in its value specifies.
func (m *shareMember) acknowledge(records []*kgo.Record, polled time.Time) {
	if len(records) == 0 {
		return
	}
	renewed := false
	for _, r := range records {
		if r.Value[0] == 'n' {
			r.Ack(kgo.AckRenew)
			renewed = true
		}
	}
	if renewed {
		m.flush()
	}
	status := map[history.AckType]kgo.AckStatus{history.Accept: kgo.AckAccept, history.Release: kgo.AckRelease, history.Reject: kgo.AckReject}
	for _, r := range records {
		r.Ack(status[ackType(r)])
	}
	m.note(records, ackType, polled, m.flush())
}

// note records the deliveries in the history.
func (m *shareMember) note(records []*kgo.Record, ack func(*kgo.Record) history.AckType, polled time.Time, accepted map[int32]bool) {
	now := time.Now()
	for _, r := range records {
		d := history.Delivery{Member: m.name, At: history.Position{Partition: r.Partition, Offset: r.Offset}, Count: int(r.DeliveryCount()),
			Ack: ack(r), Polled: polled}
		if accepted[r.Partition] {
			d.Confirmed = now
		}
		m.history.Delivered(d)
	}
}

// ackType returns the final acknowledgement for a delivery. ShareMembers.java explains the letters.
func ackType(r *kgo.Record) history.AckType {
	switch {
	case r.Value[0] == 'x' || r.Value[0] == 'r' && r.DeliveryCount() == 1:
		return history.Release
	case r.Value[0] == 'j':
		return history.Reject
	}
	return history.Accept
}
