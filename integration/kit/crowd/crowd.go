// Package crowd simulates many consumer group members in one process. The members follow the coordinator's assignments but do not fetch, so tests can
// create load and large groups without running a client for each member.
package crowd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/broker"
)

// Workers is the maximum number of members with a request in flight.
const Workers = 32

// Group holds the members of one group, which use the consumer protocol (KIP-848). It is not safe for concurrent use.
type Group struct {
	Address    string // coordinator address
	ID         string
	Topics     []string // subscription of every member
	Partitions int      // total across all topics
	// Retry makes members reconnect if the coordinator is unreachable, and rejoin if the coordinator no longer knows them. Otherwise they return the
	// error.
	Retry   bool
	Members []*Member

	created int
}

// Member is a simulated group member.
type Member struct {
	ID    string
	Epoch int32 // 0 if the member has to join

	group    *Group
	conn     *broker.Conn
	assigned []kmsg.ConsumerGroupHeartbeatRequestTopic
	unacked  bool // the current assignment has not been acknowledged yet
}

// Add adds a member, which joins with its first heartbeat.
func (g *Group) Add(ctx context.Context) error {
	conn, err := broker.Dial(ctx, g.Address, "crowd")
	if err != nil {
		return err
	}
	g.created++
	g.Members = append(g.Members, &Member{ID: fmt.Sprintf("%s-member-%d", g.ID, g.created), group: g, conn: conn})
	return nil
}

// Close closes the connections without leaving the group.
func (g *Group) Close() {
	for _, m := range g.Members {
		m.conn.Close()
	}
}

// Settle sends heartbeats for all unsettled members, without delay, until all members have the same epoch, which is at least the given epoch, and
// every partition has an owner.
func (g *Group) Settle(ctx context.Context, epoch int32) error {
	for {
		pending := g.unsettled(epoch)
		if len(pending) == 0 {
			return nil
		}
		var working errgroup.Group
		for share := range slices.Chunk(pending, (len(pending)+Workers-1)/Workers) {
			working.Go(func() error {
				for _, m := range share {
					if err := m.Heartbeat(); err != nil && !(g.Retry && m.recoverFrom(ctx, err)) {
						return err
					}
				}
				return nil
			})
		}
		if err := working.Wait(); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return fmt.Errorf("group %s did not stabilize at epoch %d or later: %s: %w", g.ID, epoch, g.progress(), ctx.Err())
		}
	}
}

// unsettled returns the members that are behind the latest epoch, have an assignment to acknowledge, or own less than their share of partitions. If
// there are no such members but some partitions have no owner, it returns all members.
func (g *Group) unsettled(epoch int32) (pending []*Member) {
	each, owned := g.Partitions/max(len(g.Members), 1), 0
	for _, m := range g.Members {
		epoch = max(epoch, m.Epoch)
	}
	for _, m := range g.Members {
		assigned := m.owns()
		if owned += assigned; m.Epoch < epoch || m.unacked || assigned < each {
			pending = append(pending, m)
		}
	}
	if len(pending) == 0 && owned != g.Partitions {
		return g.Members
	}
	return pending
}

// owns returns the number of partitions assigned to the member.
func (m *Member) owns() (n int) {
	for _, topic := range m.assigned {
		n += len(topic.Partitions)
	}
	return n
}

// progress summarizes the state of the members.
func (g *Group) progress() string {
	epochs, owned, unacked := map[int32]int{}, 0, 0
	for _, m := range g.Members {
		epochs[m.Epoch]++
		owned += m.owns()
		if m.unacked {
			unacked++
		}
	}
	return fmt.Sprintf("members by epoch: %v, %d of %d partitions assigned, %d assignments unacknowledged", epochs, owned, g.Partitions, unacked)
}

// heartbeatTimeout limits the wait for one heartbeat response.
const heartbeatTimeout = time.Minute

// Heartbeat sends a heartbeat and applies the response.
func (m *Member) Heartbeat() error {
	req, resp := kmsg.NewPtrConsumerGroupHeartbeatRequest(), kmsg.NewPtrConsumerGroupHeartbeatResponse()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, m.group.ID, m.ID, m.Epoch
	if m.Epoch == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 300_000, m.group.Topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	} else if m.unacked {
		req.Topics = m.assigned
	}
	if err := m.conn.Call(req, resp, heartbeatTimeout); err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return fmt.Errorf("heartbeat of %s in epoch %d: %w", m.ID, m.Epoch, err)
	}
	m.Epoch, m.unacked = resp.MemberEpoch, false
	if resp.Assignment != nil {
		m.assigned, m.unacked = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, true
		for _, topic := range resp.Assignment.Topics {
			m.assigned = append(m.assigned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.TopicID, Partitions: topic.Partitions})
		}
	}
	return nil
}

// recoverFrom handles an error as a client would, and reports whether the member can continue.
func (m *Member) recoverFrom(ctx context.Context, err error) bool {
	var known *kerr.Error
	switch {
	case errors.Is(err, kerr.FencedMemberEpoch), errors.Is(err, kerr.UnknownMemberID):
		m.Epoch, m.assigned, m.unacked = 0, nil, false
	case errors.As(err, &known):
		if !kerr.IsRetriable(err) {
			return false
		}
	default:
		m.conn.Close()
		for ctx.Err() == nil {
			if conn, err := broker.Dial(ctx, m.group.Address, "crowd"); err == nil {
				m.conn = conn
				break
			}
			time.Sleep(10 * time.Millisecond) // wait for the node to start
		}
	}
	return true
}
