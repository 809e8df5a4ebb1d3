package safestop

import (
	"slices"
	"testing"
	"time"
)

type ids = []int32

func TestAssess(t *testing.T) {
	three := ids{0, 1, 2}
	quorum := func(caughtUp ...int32) Quorum { return Quorum{Configured: three, Voters: three, CaughtUp: caughtUp} }
	healthy, lost := quorum(0, 1, 2), Quorum{Configured: three}
	partition := func(replicas ids, minISR int, inSync ...int32) []Partition {
		return []Partition{{"orders-0", replicas, inSync, nil, minISR}}
	}
	brokers := ids{100, 101, 102}
	for name, c := range map[string]struct {
		Cluster
		risk     Risk
		waitsFor ids
	}{
		"all in sync":                      {Cluster{100, nil, healthy, partition(brokers, 2, brokers...)}, Safe, nil},
		"at min ISR":                       {Cluster{100, nil, healthy, partition(brokers, 2, 100, 102)}, Unsafe, ids{101}},
		"another replica is stopping":      {Cluster{100, ids{102}, healthy, partition(brokers, 2, brokers...)}, Unsafe, ids{102}},
		"an unrelated broker is stopping":  {Cluster{100, ids{103}, healthy, partition(brokers, 2, brokers...)}, Safe, nil},
		"under min ISR":                    {Cluster{100, nil, healthy, partition(brokers, 2, 100)}, Degraded, nil},
		"the last replica, with min ISR 1": {Cluster{100, nil, healthy, partition(brokers, 1, 100)}, Unsafe, ids{101, 102}},
		"an ISR member has failed":         {Cluster{100, nil, healthy, []Partition{{"orders-0", brokers, brokers, ids{101}, 2}}}, Unsafe, ids{101}},
		"a broker that is cut off":         {Cluster{100, nil, lost, []Partition{{"orders-0", brokers, brokers, ids{101, 102}, 1}}}, Degraded, nil},
		"the only replica":                 {Cluster{100, nil, healthy, partition(ids{100}, 2, 100)}, Safe, nil},
		"no replica to spare":              {Cluster{100, nil, healthy, partition(ids{100, 101}, 2, 100, 101)}, Safe, nil},
		"a broker without a controller":    {Cluster{100, nil, lost, partition(brokers, 2, brokers...)}, Unsafe, nil},
		"a broker without partitions":      {Cluster{100, nil, lost, nil}, Safe, nil},
		"the only controller is stopping":  {Cluster{100, ids{0}, Quorum{ids{0}, ids{0}, ids{0}}, partition(brokers, 2, brokers...)}, Unsafe, nil},

		"a voter of a healthy quorum": {Cluster{2, nil, healthy, nil}, Safe, nil},
		"another voter is down":       {Cluster{2, nil, quorum(1, 2), nil}, Unsafe, ids{0}},
		"another voter is stopping":   {Cluster{2, ids{1}, healthy, nil}, Unsafe, ids{1}},
		"the voter that is behind":    {Cluster{0, nil, quorum(1, 2), nil}, Safe, nil},
		"one of five voters is down":  {Cluster{2, nil, Quorum{ids{0, 1, 2, 3, 4}, ids{0, 1, 2, 3, 4}, ids{1, 2, 3, 4}}, nil}, Safe, nil},
		"a voter is being replaced":   {Cluster{2, nil, Quorum{three, ids{1, 2}, ids{1, 2}}, nil}, Unsafe, ids{0}},
		"the only voter":              {Cluster{0, nil, Quorum{ids{0}, ids{0}, ids{0}}, partition(three, 2, three...)}, Safe, nil},
		"a voter without a quorum":    {Cluster{2, nil, lost, partition(three, 2, three...)}, Degraded, nil},
		"a voter under min ISR":       {Cluster{2, nil, quorum(1, 2), partition(three, 2, 2)}, Unsafe, ids{0}},
	} {
		if v := c.Assess(); v.Risk != c.risk || !slices.Equal(v.WaitsFor, c.waitsFor) || (v.Reason == "") != (v.Risk == Safe) {
			t.Errorf("%s: got %+v, want risk %d and a wait for %v", name, v, c.risk, c.waitsFor)
		}
	}
}

func TestOnlyALastingOutageAllowsAStop(t *testing.T) {
	var g Gate
	now := time.Unix(1, 0)
	for i, step := range []struct {
		after  time.Duration
		risk   Risk
		allows bool
	}{
		{0, Degraded, false}, {DegradedWait - 1, Degraded, false}, {1, Unsafe, false}, {time.Hour, Unsafe, false},
		{1, Degraded, false}, {DegradedWait, Degraded, true}, {1, Unsafe, false}, {1, Safe, true},
	} {
		if now = now.Add(step.after); g.Clears(now, Verdict{Risk: step.risk}) != step.allows {
			t.Errorf("step %d: %+v", i, step)
		}
	}
}

func TestOnlyALastingAPIFailureBypassesTheStopList(t *testing.T) {
	var g Gate
	now := time.Unix(1, 0)
	for i, step := range []struct {
		after   time.Duration
		cleared bool
		access  Access
		allows  bool
	}{
		{0, true, Granted, true}, {0, false, Granted, false}, {0, true, Absent, true}, {0, false, Absent, false},
		{0, true, Failing, false}, {DegradedWait, false, Failing, false}, {0, true, Failing, true}, {0, true, Outdated, false}, {0, true, Failing, false},
		{0, false, Revoked, false}, {RevokedWait, false, Revoked, true},
	} {
		if now = now.Add(step.after); g.Allows(now, step.cleared, step.access) != step.allows {
			t.Errorf("step %d: %+v", i, step)
		}
	}
}

func TestABrieflyRejectedTokenAllowsNoUnsafeStop(t *testing.T) {
	var g Gate
	for _, after := range []time.Duration{0, RevokedWait, DegradedWait} {
		now := time.Unix(1, 0).Add(after)
		if got := g.Allows(now, g.Clears(now, Verdict{Risk: Unsafe}), Revoked); got != (after == DegradedWait) {
			t.Errorf("after %v, the pod may stop: %t", after, got)
		}
	}
}

func TestTheGracePeriodLeavesTimeForAShutdown(t *testing.T) {
	now := time.Unix(1, 0)
	for _, c := range []struct {
		left, grace time.Duration
		overdue     bool
	}{
		{2 * time.Minute, time.Hour, false}, {time.Minute, time.Hour, true}, {20 * time.Second, 30 * time.Second, false},
		{15 * time.Second, 30 * time.Second, true}, {-time.Hour, time.Second, true},
	} {
		if Overdue(now, now.Add(c.left), c.grace) != c.overdue {
			t.Errorf("%+v", c)
		}
	}
}

func TestRollout(t *testing.T) {
	var (
		working    = Pod{UID: "a", Ready: true}
		broken     = Pod{UID: "a", Impaired: true, Down: true}
		stopping   = Pod{UID: "a", Impaired: true, Terminating: true}
		proven     = Pod{UID: "b", Updated: true, Ready: true}
		notWorking = Pod{UID: "b", Updated: true, Impaired: true}
	)
	for name, c := range map[string]struct {
		states   [][]Pod // ImpairedWait apart
		replaced bool
	}{
		"a pod that works":                             {[][]Pod{{working}, {working}}, false},
		"a pod that was broken before":                 {[][]Pod{{broken}, {broken}}, true},
		"a pod that recovers":                          {[][]Pod{{broken}, {working}, {broken}}, false},
		"a pod that is already terminating":            {[][]Pod{{broken}, {stopping}}, false},
		"a pod that breaks during the rollout":         {[][]Pod{{working, proven}, {broken, proven}, {broken, proven}}, true},
		"a pod that breaks after a faulty revision":    {[][]Pod{{working, notWorking}, {broken, notWorking}, {broken, notWorking}}, false},
		"a pod that keeps an updated one from a start": {[][]Pod{{broken, notWorking}, {broken, notWorking}}, true},
	} {
		var r Rollout
		var replace []Pod
		for i, pods := range c.states {
			replace = append(replace, r.Observe(time.Unix(1, 0).Add(time.Duration(i)*ImpairedWait), pods)...)
		}
		if want := map[bool][]Pod{true: {broken}}[c.replaced]; !slices.Equal(replace, want) {
			t.Errorf("%s: replaced %+v, want %+v", name, replace, want)
		}
	}
}

func TestRolloutProtectsServingPods(t *testing.T) {
	var r Rollout
	now := time.Unix(1, 0)
	pods := []Pod{
		{UID: "released", Impaired: true, Serving: true}, {UID: "released and unreachable", Impaired: true},
		{UID: "first", Impaired: true, Serving: true, Guarded: true}, {UID: "second", Impaired: true, Serving: true, Guarded: true},
	}
	expect := func(want ...Pod) {
		t.Helper()
		now = now.Add(ImpairedWait)
		if got := r.Observe(now, pods); !slices.Equal(got, want) {
			t.Errorf("replaced %+v, want %+v", got, want)
		}
	}
	expect()
	expect(pods[2])
	pods[2].Terminating = true
	expect()
	pods[2] = Pod{UID: "successor", Updated: true}
	expect(pods[3])
}
