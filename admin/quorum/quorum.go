package quorum

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/protocol/owntag"
)

// Status is the state of the metadata quorum, as reported by the active controller.
type Status struct {
	ClusterID     string            `json:"cluster_id"`
	Leader        kafka.NodeID      `json:"leader"`
	Epoch         kafka.LeaderEpoch `json:"epoch"`
	HighWatermark kafka.Offset      `json:"high_watermark"`
	Voters        []Replica         `json:"voters"`
	Observers     []Replica         `json:"observers"`
	// Changed is true once controllers have been added or removed. It is nil for Apache Kafka controllers.
	Changed *bool `json:"changed,omitempty"`
	// Registered lists the controllers that can be unregistered. kvorum controllers report it from metadata.version 4.4-IV2 on. See also Left.
	Registered []kafka.NodeID `json:"registered,omitempty"`
}

// Left returns the controllers that are still registered but are neither voters nor running.
func (s *Status) Left(now time.Time) (ids []kafka.NodeID) {
	for _, id := range s.Registered {
		if s.voter(id) < 0 && !s.follows(id, now) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (s *Status) voter(id kafka.NodeID) int {
	return slices.IndexFunc(s.Voters, func(r Replica) bool { return r.ID == id })
}

// follows reports whether id is an observer that has fetched recently.
func (s *Status) follows(id kafka.NodeID, now time.Time) bool {
	at := s.observer(id)
	return at >= 0 && now.Sub(time.UnixMilli(s.Observers[at].LastFetchMs)) < stoppedAfter
}

// Replica is a voter or an observer of the metadata log.
type Replica struct {
	ID           kafka.NodeID      `json:"id"`
	DirectoryID  kafka.DirectoryID `json:"directory_id"`
	LogEndOffset kafka.Offset      `json:"log_end_offset"` // -1 if the replica has not contacted the leader
	Lag          kafka.Offset      `json:"lag"`            // -1 if unknown
	LastFetchMs  int64             `json:"last_fetch_ms"`  // Unix milliseconds, or -1 for never
	CaughtUpMs   int64             `json:"last_caught_up_ms"`
	Address      string            `json:"address,omitempty"`
	// RaftAddress is known if the controllers run kvorum, and their voter set has been changed.
	RaftAddress string `json:"-"`
}

// Healthy returns an error if no controller is active or if any voter is lagging. Each lagging voter reduces the number of failures that the quorum
// tolerates.
func (s *Status) Healthy(now time.Time) error {
	if s.Leader < 0 {
		return errors.New("no controller is active")
	}
	if behind := LaggingVoters(s, now); len(behind) > 0 {
		return fmt.Errorf("%s; %d of %d controllers are up to date", DescribeLagging(behind), len(s.Voters)-len(behind), len(s.Voters))
	}
	return nil
}

// DescribeLagging states that the controllers with the given IDs are lagging or unreachable.
//
// Unstable: DescribeLagging is exported only for kvorum's own packages.
func DescribeLagging(ids []string) string {
	if len(ids) == 1 {
		return "controller " + ids[0] + " is lagging or unreachable"
	}
	return "controllers " + strings.Join(ids, ", ") + " are lagging or unreachable"
}

// LaggingVoters returns the IDs of the voters that have not caught up with the active controller within staleAfter.
//
// Unstable: LaggingVoters is exported only for kvorum's own packages.
func LaggingVoters(s *Status, now time.Time) []string {
	var ids []string
	for _, v := range s.Voters {
		if v.ID != s.Leader && (v.CaughtUpMs < 0 || now.Sub(time.UnixMilli(v.CaughtUpMs)) >= staleAfter) {
			ids = append(ids, fmt.Sprint(v.ID))
		}
	}
	return ids
}

// staleAfter is how long after it last caught up a voter counts as lagging. It spans many of the half-second replication intervals.
const staleAfter = 10 * time.Second

// stoppedAfter is how long after its last fetch an observer counts as stopped.
const stoppedAfter = 5 * time.Second

// Describe returns the state of the quorum. access.Brokers are controller addresses unless access.ThroughBrokers is set.
func Describe(ctx context.Context, access connection.Access) (*Status, error) {
	a := access.Internal()
	if len(a.Brokers) == 0 || a.Brokers[0] == "" {
		return nil, advice.Errorf(advice.NameControllers, "no controllers specified")
	}
	resp, found, err := a.DescribeQuorum(ctx, !a.ThroughBrokers)
	if err != nil {
		return nil, err
	}
	addresses := conn.AddressesOf(found)
	if a.ThroughBrokers { // found lists brokers, not controllers
		addresses = map[kafka.NodeID]string{}
		for _, n := range resp.Nodes {
			if len(n.Listeners) > 0 {
				addresses[kafka.NodeID(n.NodeID)] = kafka.HostPort(n.Listeners[0].Host, n.Listeners[0].Port)
			}
		}
	}
	status := &Status{ClusterID: found.ClusterID}
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		switch {
		case tag == owntag.QuorumChanges && len(value) == 1:
			changed := value[0] == 1
			status.Changed = &changed
		case tag == owntag.RegisteredControllers:
			for ; len(value) >= 4; value = value[4:] {
				status.Registered = append(status.Registered, kafka.NodeID(binary.BigEndian.Uint32(value)))
			}
		}
	})
	FillStatus(status, &resp.Topics[0].Partitions[0], addresses, time.Now())
	status.setRaftAddresses(resp.Nodes)
	return status, nil
}

func (s *Status) setRaftAddresses(nodes []kmsg.DescribeQuorumResponseNode) {
	for _, n := range nodes {
		n.UnknownTags.Each(func(tag uint32, value []byte) {
			if i := s.voter(kafka.NodeID(n.NodeID)); i >= 0 && tag == owntag.RaftAddress {
				s.Voters[i].RaftAddress = string(value)
			}
		})
	}
}

// FillStatus sets the status from a response that was received at now. It converts timestamps from the active controller's clock to the local clock, using
// the leader's own caught-up time as the reference.
//
// Unstable: FillStatus is exported only for kvorum's own packages.
func FillStatus(status *Status, p *kmsg.DescribeQuorumResponseTopicPartition, addresses map[kafka.NodeID]string, now time.Time) {
	status.Leader, status.Epoch, status.HighWatermark = kafka.NodeID(p.LeaderID), kafka.LeaderEpoch(p.LeaderEpoch), kafka.Offset(p.HighWatermark)
	ahead := int64(0)
	for _, v := range p.CurrentVoters {
		if v.ReplicaID == p.LeaderID && v.LastCaughtUpTimestamp > 0 {
			ahead = now.UnixMilli() - v.LastCaughtUpTimestamp
		}
	}
	here := func(ms int64) int64 {
		if ms < 0 {
			return ms // never
		}
		return ms + ahead
	}
	replicas := func(states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) []Replica {
		out := make([]Replica, 0, len(states))
		for _, s := range states {
			r := Replica{
				ID: kafka.NodeID(s.ReplicaID), DirectoryID: s.ReplicaDirectoryID, LogEndOffset: kafka.Offset(s.LogEndOffset),
				Lag: -1, LastFetchMs: here(s.LastFetchTimestamp), CaughtUpMs: here(s.LastCaughtUpTimestamp),
				Address: addresses[kafka.NodeID(s.ReplicaID)],
			}
			if r.LogEndOffset >= 0 {
				r.Lag = max(0, status.HighWatermark-r.LogEndOffset)
			}
			out = append(out, r)
		}
		return out
	}
	status.Voters, status.Observers = replicas(p.CurrentVoters), replicas(p.Observers)
}
