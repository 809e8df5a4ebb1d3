package health

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/cluster"
	"kvorum/admin/failure"
	"kvorum/internal/problem"
)

func TestOnlyMissingRedundancyBlocksARestart(t *testing.T) {
	topics := func(leader int32, isr ...int32) kadm.TopicDetails {
		return kadm.TopicDetails{"orders": {Partitions: kadm.PartitionDetails{0: {Topic: "orders", Leader: leader, Replicas: []int32{1, 2, 3}, ISR: isr}}}}
	}
	reported := func(kind problem.Kind) func(*Report) {
		return func(h *Report) { h.addReports([]nodeReport{{node: 1, problems: []problem.Problem{{Kind: kind}}}}) }
	}
	down := func(id int32, topics kadm.TopicDetails) func(*Report) {
		return func(h *Report) {
			h.checkBrokerStates([]cluster.BrokerInfo{{ID: id, State: cluster.BrokerDown}}, topics)
		}
	}
	for name, c := range map[string]struct {
		check  func(*Report)
		blocks bool
	}{
		"a lagging replica":    {func(h *Report) { h.checkPartitions(topics(1, 1, 2), nil, nil, nil) }, true},
		"an offline partition": {func(h *Report) { h.checkOffline(topics(-1, 1), &outage{}) }, true},
		"no active controller": {func(h *Report) {
			h.Findings = append(h.Findings, *evaluateQuorum(nil, &failure.NoController{}).finding)
		}, true},
		"an undescribed quorum":   {func(h *Report) { h.add(*evaluateQuorum(nil, errors.New("connection reset")).finding) }, true},
		"a stopped broker":        {down(1, topics(1, 1, 2, 3)), true},
		"a stalled disk":          {reported(problem.DiskStalled), true},
		"a stopped empty broker":  {down(4, nil), false},
		"an unreachable bucket":   {reported(problem.RemoteStorageUnavailable), false},
		"a shared bucket prefix":  {reported(problem.BucketPrefixShared), false},
		"a failing mirror":        {reported(problem.MirrorFetchFailing), false},
		"an unreachable provider": {reported(problem.OAuthProviderUnavailable), false},
	} {
		h := &Report{}
		if c.check(h); len(h.Findings) == 0 || (len(RestartBlockers(h)) > 0) != c.blocks {
			t.Errorf("%s: the findings %+v must block a restart: %t", name, h.Findings, c.blocks)
		}
	}
}
