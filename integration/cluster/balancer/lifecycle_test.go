//go:build processes

package balancer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/internal/balance"
	"kvorum/protocol/balancer"
)

const (
	// A partition needs more than one replica fetch (replica.fetch.max.bytes), so the slow throttle delays its move until the test has acted.
	partitionBytes = 1280 << 10
	slowThrottle   = "throttle.bytes.per.second=1024"
	fastThrottle   = "throttle.bytes.per.second=52428800"
)

// TestBalancerUnderLoad takes one cluster from three brokers to six, and then down to four, while a producer and a consumer run.
func TestBalancerUnderLoad(t *testing.T) {
	b := formatTestbed(t)
	b.start()
	b.setInterval(100 * time.Millisecond)
	w := b.createWorkload("events", 30, partitionBytes)
	w.run(100, 100, 1)
	for _, step := range []struct {
		name string
		run  func(*testbed)
	}{
		{"advise mode reports a plan for new brokers and writes nothing", adviseOnNewBrokers},
		{"auto mode survives a controller failover in the middle of the plan", failOverMidPlan},
		{"the replicas of a lost broker are restored", loseBroker},
		{"a canceled decommission leaves the broker in use", cancelDecommission},
		{"a decommission drains and unregisters the broker", decommission},
	} {
		// The steps are not subtests, because each depends on the previous ones and the processes that they start must outlive them.
		began := time.Now()
		step.run(b)
		t.Logf("%s: %.1f s", step.name, time.Since(began).Seconds())
	}
	w.verify()
	if blame := b.kvorum("metadata blame /topics/events"); !strings.Contains(blame, balancer.Principal) {
		t.Errorf("metadata blame does not name %s:\n%s", balancer.Principal, blame)
	}
}

func adviseOnNewBrokers(b *testbed) {
	before := b.layout()
	b.startSpares()
	b.awaitStatus("a plan with the load of all brokers", func(s *balancer.Status) bool {
		unknown := slices.ContainsFunc(s.Brokers, func(l balancer.Broker) bool {
			return l.DiskTotalBytes <= 0 || l.Replicas > 0 && l.BytesInPerSecond <= 0
		})
		return s.State == balancer.StateAdvising && s.Plan.TotalBytes > 0 && len(s.Brokers) == len(b.Brokers) && !unknown
	})
	b.await("health to exit with status 0 and mention the plan", func(ctx context.Context) error {
		out, err := b.Run(ctx, "kvorum cluster health")
		if err == nil && !strings.Contains(out, "balancer") {
			err = errors.New(out)
		}
		return err
	})
	s := b.awaitEvaluations(3)
	b.NoError(b.layout().movedSince(before))
	b.await("no throttles", b.nothingLeftBehind)
	if blame := b.kvorum("metadata blame / --all"); s.Mode != balancer.ModeAdvise || strings.Contains(blame, balancer.Principal) {
		b.t.Fatalf("the balancer wrote metadata in mode %s:\n%s", s.Mode, blame)
	}
}

// awaitThrottledMoves waits until a move that copies data is in progress.
func (b *testbed) awaitThrottledMoves() *balancer.Status {
	b.t.Helper()
	return b.awaitStatus("moves", func(s *balancer.Status) bool {
		return slices.ContainsFunc(s.Moving, func(m balancer.Moving) bool { return m.Bytes >= partitionBytes })
	})
}

func failOverMidPlan(b *testbed) {
	b.configure("mode=auto", slowThrottle)
	active := b.Nodes[b.awaitThrottledMoves().Controller-1]
	active.Kill()
	b.awaitStatus("the new active controller to continue the moves", func(s *balancer.Status) bool {
		return s.Controller != active.ID && len(s.Moving) > 0
	})
	active.Start(b.t)
	b.configure(fastThrottle)
	before, _ := b.converge(func(l layout) error {
		// The controller would wait about half a minute before it returns the restarted broker's leaderships.
		_, err := b.admin.ElectLeaders(b.t.Context(), kadm.ElectPreferredReplica, nil)
		return errors.Join(err, b.even(l))
	})
	b.expectRest(before.LastEvaluationMs, b.awaitEvaluations(5))
}

// expectRest fails if a move has started after the given time. Moves for traffic are allowed, because the measured rates keep changing for minutes after
// the topic was filled. TestBalancerConvergesAndRests checks those under a steady load.
func (b *testbed) expectRest(sinceMs int64, s *balancer.Status) {
	b.t.Helper()
	check := func(m balancer.Move, startedMs int64) {
		if startedMs > sinceMs && m.Goal != string(balance.NetworkTraffic) {
			b.t.Errorf("a move started after the cluster had converged: %+v", m)
		}
	}
	for _, m := range s.Moving {
		check(m.Move, m.StartedMs)
	}
	for _, m := range s.Recent {
		check(m.Move, m.StartedMs)
	}
}

func loseBroker(b *testbed) {
	lost, killedMs := b.spares[2], time.Now().UnixMilli()
	lost.Kill()
	b.awaitStatus("the balancer to assume a restart", func(s *balancer.Status) bool {
		return slices.ContainsFunc(s.Holds, func(h balancer.Hold) bool {
			return h.Kind == balancer.HoldRestart && slices.Contains(h.Brokers, lost.ID)
		})
	})
	b.expectRest(killedMs, b.awaitEvaluations(2))
	b.configure("broker.down.ms=500")
	b.forget(lost)
	b.converge(b.even)
}

func cancelDecommission(b *testbed) {
	leaving := b.spares[1]
	b.configure(slowThrottle)
	b.kvorum("cluster decommission %d --yes --no-wait", leaving.ID)
	b.awaitThrottledMoves()
	b.kvorum("cluster decommission %d --cancel", leaving.ID)
	b.configure(fastThrottle)
	if s, _ := b.converge(b.even); len(s.Decommissions) > 0 {
		b.t.Errorf("the status still lists %+v", s.Decommissions)
	}
}

func decommission(b *testbed) {
	leaving := b.spares[1]
	// The command must outlast its own bootstrap broker.
	b.kvorum("cluster decommission %d --yes -b %s --command-config admin.properties", leaving.ID, leaving.Client)
	leaving.Stop(b.t) // The broker may not know yet that it has been unregistered.
	b.forget(leaving)
	b.converge(b.even)
	b.await("the broker to be unregistered", func(ctx context.Context) error {
		brokers, err := b.admin.ListBrokers(ctx)
		if err == nil && !slices.Equal(brokers.NodeIDs(), b.brokerIDs()) {
			err = fmt.Errorf("the brokers are %v", brokers.NodeIDs())
		}
		return err
	})
}
