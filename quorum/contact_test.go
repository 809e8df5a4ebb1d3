package quorum

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
	"kvorum/quorum/core"
	"kvorum/quorum/raft"
)

// lateMajority is a quorum that has a majority from a given time.
type lateMajority struct {
	raft.Quorum
	from time.Time
}

func (q lateMajority) HasMajority() bool { return !time.Now().Before(q.from) }

func TestLeaseRenewalIsWithheld(t *testing.T) {
	for name, tc := range map[string]struct {
		withoutMajority time.Duration
		deposed         kafka.BrokerID
		renews          bool
	}{
		"until the majority returns":    {withoutMajority: time.Second, renews: true},
		"without a majority":            {withoutMajority: time.Hour},
		"during the broker's fencing":   {deposed: 4},
		"not for another broker's sake": {deposed: 5, renews: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			quorum := lateMajority{from: time.Now().Add(tc.withoutMajority)}
			c := &Controller{cfg: ControllerConfig{Quorum: quorum}}
			c.state.Store(&core.State{Active: true, End: 10, DeposedEnd: map[kafka.BrokerID]kafka.Offset{tc.deposed: 11}})
			req := &kmsg.FetchRequest{ReplicaState: kmsg.FetchRequestReplicaState{ID: 4}}
			req.UnknownTags.Set(owntag.RegularFetch, nil)
			resp := &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{kmsg.NewFetchResponseTopicPartition()}}}}
			end, renews := protocol.CommittedMetadataEnd(c.guardLease(t.Context(), req, resp))
			if renews != tc.renews || renews && (end != 10 || !quorum.HasMajority()) {
				t.Errorf("%s: renewed=%t at offset %d, majority=%t", name, renews, end, quorum.HasMajority())
			}
		})
	}
}
