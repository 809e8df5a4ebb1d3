package groups

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/network"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

const subscriberCount = 3

// subscribers holds the members of a group with server-side assignment: either consumers (KIP-848) or Kafka Streams instances (KIP-1071). They share
// the partitions of one topic, or the same number of tasks.
//
// Invariants:
//
//	OneOwner    a partition is never assigned to a member while it is owned by another member
//	            whose session cannot have expired yet
//	EpochsRise  only a deposed coordinator returns a member epoch below one that was returned before
type subscribers struct {
	group    string
	protocol groupProtocol
	rnd      *rand.Rand
	all      []*subscriber
	created  int
	latest   int32 // the latest epoch returned to any member
}

// groupProtocol builds a member's heartbeat requests and parses the responses.
type groupProtocol struct {
	request func(group string, m *subscriber, topic *image.Topic) kmsg.Request
	parse   func(kmsg.Response) heartbeatResult
}

type heartbeatResult struct {
	code  errcode.Code
	epoch int32
	owned []int32 // nil if the assignment is unchanged
}

// subscriber is one member. It is occasionally replaced by a new member.
type subscriber struct {
	id      string
	epoch   int32 // 0 if it must join
	owned   []int32
	sure    bool  // whether the coordinator knows its assignment and the last response has arrived
	heardMs int64 // when the coordinator last received its heartbeat
	waiting network.Call
}

func newSubscribers(seed uint64, group string, protocol groupProtocol) *subscribers {
	s := &subscribers{group: group, protocol: protocol, rnd: rand.New(rand.NewPCG(seed, 11+uint64(len(group))))}
	for range subscriberCount {
		s.all = append(s.all, s.newMember())
	}
	return s
}

func (s *subscribers) newMember() *subscriber {
	s.created++
	return &subscriber{id: fmt.Sprintf("%s-%d", s.group, s.created)}
}

// act occasionally sends one member's heartbeat. It sends a full heartbeat if the previous response did not arrive.
func (s *subscribers) act(w *Workload) {
	if s.rnd.IntN(32) > 0 || w.Latest() == nil {
		return
	}
	topic := w.Latest().TopicByName(cluster.SteadyTopic)
	i := s.rnd.IntN(len(s.all))
	m, to, latest := s.all[i], w.findCoordinator(), s.latest
	switch {
	case m.waiting.Busy(w.Now) || to == nil || topic == nil:
	case !w.Healing && s.rnd.IntN(200) == 0:
		w.Event("subscriber left")
		s.all[i] = s.newMember()
	default:
		q := s.protocol.request(s.group, m, topic)
		m.sure = false
		w.callGroupCoordinator(&m.waiting, s.group, to, q, func(from *groupCoordinator, r kmsg.Response) func() {
			a := s.protocol.parse(r)
			if a.code == errcode.None && !from.log.Deposed() {
				s.checkResponse(w, from, m, a, latest)
			}
			return func() { m.apply(a) }
		})
	}
}

// checkResponse checks a coordinator's response. latest is the latest epoch at the time of the request.
func (s *subscribers) checkResponse(w *Workload, from *groupCoordinator, m *subscriber, a heartbeatResult, latest int32) {
	if a.epoch < m.epoch || m.epoch == 0 && a.epoch < latest {
		w.Failf("EpochsRise", "broker %d (coordinator epoch %d) gave %s epoch %d; the member had epoch %d and others had received %d",
			from.b.ID, from.log.Epoch, m.id, a.epoch, m.epoch, latest)
	}
	m.heardMs, s.latest = from.answeringMs, max(s.latest, a.epoch)
	for _, n := range a.owned {
		w.Event("assigned to a member of " + s.group)
		for _, o := range s.all {
			if o != m && slices.Contains(o.owned, n) && w.Now-o.heardMs < memberSessionMs {
				w.Failf("OneOwner", "broker %d (coordinator epoch %d) assigned %d to %s in epoch %d, but %s owns it in epoch %d",
					from.b.ID, from.log.Epoch, n, m.id, a.epoch, o.id, o.epoch)
			}
		}
	}
}

// apply applies a heartbeat response to the member.
func (m *subscriber) apply(a heartbeatResult) {
	switch a.code {
	case errcode.None:
		m.epoch, m.sure = a.epoch, a.owned == nil || slices.Equal(a.owned, m.owned)
		if a.owned != nil {
			m.owned = a.owned
		}
	case errcode.UnknownMemberID, errcode.FencedMemberEpoch:
		m.epoch, m.owned = 0, nil
	}
}

// settled reports whether all members are in the same epoch and every partition is assigned.
func (s *subscribers) settled(w *Workload) bool {
	topic, owned := w.Latest().TopicByName(cluster.SteadyTopic), 0
	for _, m := range s.all {
		if m.epoch == 0 || m.epoch != s.all[0].epoch || !m.sure {
			return false
		}
		owned += len(m.owned)
	}
	return topic != nil && owned == topic.PartitionCount()
}

// AllSubscribed reports whether all groups with server-side assignment, if any, are settled.
func (w *Workload) AllSubscribed() bool {
	return !slices.ContainsFunc(w.subscribers, func(s *subscribers) bool { return !s.settled(w) })
}

// learn updates the coordinator's topic metadata from the broker's image.
func (g *groupCoordinator) learn() {
	if next := g.b.Image(); next != g.learned {
		if g.learned == nil {
			g.learned = image.Empty()
		}
		g.config.Topics = g.config.Topics.Next(image.Diff(g.learned, next))
		g.learned = next
	}
}
