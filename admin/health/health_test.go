package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/problem"
)

// TestReplicaRemedies checks that the remedy matches each broker's state, and never suggests starting a running broker.
func TestReplicaRemedies(t *testing.T) {
	const missing, failed = "start broker 1", "repair or replace the failed disk (broker 2) and restart the broker"
	const behind = "wait for the replicas to catch up, or check for a slow disk or network (broker 3)"
	for _, c := range []struct {
		what              string
		leader            int32
		isr               []int32
		problem, remedies string
	}{
		{"a broker is missing", 2, []int32{2, 3}, "at min ISR", missing},
		{"a directory is offline", 3, []int32{1, 3}, "at min ISR", failed},
		{"both", 3, []int32{3}, "under min ISR", missing + "; " + failed},
		{"a replica is slow", 1, []int32{1, 2}, "at min ISR", behind},
	} {
		p := kadm.PartitionDetail{Topic: "orders", Leader: c.leader, Replicas: []int32{1, 2, 3}, ISR: c.isr}
		topics := kadm.TopicDetails{"orders": {Topic: "orders", Partitions: kadm.PartitionDetails{0: p}}}
		h := &Report{Missing: []int32{1}}
		h.checkPartitions(topics, map[string]int{"orders": 2}, nil, []int32{2})
		if len(h.Findings) != 1 || h.Findings[0].Problem != c.problem || h.Findings[0].Remedy != c.remedies {
			t.Errorf("%s: got %+v; want %s with remedy %q", c.what, h.Findings, c.problem, c.remedies)
		}
	}
}

// TestOfflineAdvice uses no report from the controller unless a case has one, as on Apache Kafka. Brokers 1 and 2 are down.
func TestOfflineAdvice(t *testing.T) {
	report := Finding{Kind: "awaiting-replicas", Problem: "the election waits", Remedy: "start them", Brokers: []int32{1, 2}, Partitions: []string{"orders-0"}}
	for _, c := range []struct {
		what          string
		replicas, isr []int32
		offline       []int32 // replicas in a failed directory
		outage        outage
		awaited       []int32
		remedy        string // expected prefix
		elect         bool
		runbook       string // expected heading, if it is not offline-partitions
	}{
		{what: "the ISR", replicas: []int32{1, 2, 3}, isr: []int32{2}, awaited: []int32{2}, elect: true,
			remedy: "start broker 2. Only if broker 2 cannot return, elect a reachable replica, which may be behind or empty"},
		{what: "the ELR", replicas: []int32{1, 2, 3}, outage: outage{eligible: map[topicpart.Key][]int32{{Topic: "orders", Partition: 0}: {1}}},
			awaited: []int32{1}, elect: true,
			remedy: "start broker 1."},
		{what: "no eligible replica is known", replicas: []int32{1, 2, 3}, awaited: []int32{1, 2}, elect: true,
			remedy: "start broker 1, 2."},
		{what: "the controller's report", replicas: []int32{1, 2, 3}, outage: outage{reported: []Finding{report}}, awaited: []int32{1, 2}, elect: true,
			remedy: "start them. Only if broker 1, 2 cannot return, elect the best reachable replica. This permanently loses"},
		{what: "a running replica does not report", replicas: []int32{3, 4}, awaited: []int32{4}, elect: true,
			outage: outage{reported: []Finding{{Kind: report.Kind, Remedy: "check its log", Brokers: []int32{4}, Partitions: report.Partitions}}},
			remedy: "check its log. Only if broker 4 cannot open its log, elect the best of the other replicas."},
		{what: "a failed disk", replicas: []int32{3, 4}, isr: []int32{4}, offline: []int32{4}, outage: outage{failedDisks: []int32{4}},
			awaited: []int32{4}, elect: true, remedy: "repair or replace the failed disk (broker 4)"},
		{what: "no reachable replica", replicas: []int32{1, 2}, isr: []int32{1}, awaited: []int32{1},
			remedy: "start broker 1. No replica is reachable", runbook: "node-down"},
		{what: "no controller", replicas: []int32{1, 3}, isr: []int32{1}, outage: outage{noController: true}, awaited: []int32{1},
			remedy: "start broker 1. No leader can be elected until"},
	} {
		p := kadm.PartitionDetail{Topic: "orders", Leader: -1, Replicas: c.replicas, ISR: c.isr, OfflineReplicas: c.offline}
		h := &Report{Brokers: []int32{3, 4}, Missing: []int32{1, 2}}
		h.checkOffline(kadm.TopicDetails{"orders": {Topic: "orders", Partitions: kadm.PartitionDetails{0: p}}}, &c.outage)
		if len(h.Findings) != 1 {
			t.Fatalf("%s: %+v", c.what, h.Findings)
		}
		f := h.Findings[0]
		elect := slices.Equal(f.Advice, []advice.Advice{{Step: advice.ElectUnclean, Topic: "orders"}})
		if f.Problem != "offline" || !slices.Equal(f.Brokers, c.awaited) || !strings.HasPrefix(f.Remedy, c.remedy) || elect != c.elect {
			t.Errorf("%s: %+v", c.what, f)
		}
		if want := "#" + cmp.Or(c.runbook, "offline-partitions"); !strings.HasSuffix(f.Runbook, want) {
			t.Errorf("%s: got runbook %q, want %s", c.what, f.Runbook, want)
		}
	}
}

func TestNoUncleanElectionIsAdvisedForAnUnacceptedLoss(t *testing.T) {
	p := kadm.PartitionDetail{Topic: "orders", Leader: -1, Replicas: []int32{1, 2, 3}}
	h := &Report{Brokers: []int32{1, 2, 3}}
	h.addReports([]nodeReport{{node: 1, problems: []problem.Problem{{Kind: problem.LossUnaccepted, Remedy: "accept", Partitions: []string{"orders-0"}}}}})
	h.checkOffline(kadm.TopicDetails{"orders": {Topic: "orders", Partitions: kadm.PartitionDetails{0: p}}}, &outage{reported: h.takeElectionReports()})
	if f := h.Findings; len(f) != 1 || f[0].Remedy != "accept" || f[0].Advice != nil || f[0].Runbook != "docs/operate/losses.md#accept-a-lost-tail" {
		t.Errorf("got the findings %+v", f)
	}
}

func TestNoUncleanElectionIsAdvisedAfterAFork(t *testing.T) {
	p := kadm.PartitionDetail{Topic: "orders", Leader: -1, Replicas: []int32{1, 2, 3}, ISR: []int32{2}}
	topics := kadm.TopicDetails{"orders": {Topic: "orders", Partitions: kadm.PartitionDetails{0: p}}}
	report := Finding{Remedy: "request an unclean election", Brokers: []int32{2}, Partitions: []string{"orders-0"}}
	for _, kind := range []problem.Kind{problem.ControllersDiverged, problem.MetadataDiverged} {
		h := &Report{Brokers: []int32{1, 3}, Missing: []int32{2}}
		h.addReports([]nodeReport{{node: 1, problems: []problem.Problem{{Kind: kind}}}})
		h.checkOffline(topics, &outage{reported: []Finding{report}})
		if f := h.Findings[1]; len(f.Advice) > 0 || !strings.Contains(f.Remedy, "Do not run an unclean election") || strings.Contains(f.Remedy, report.Remedy) {
			t.Errorf("with %s: %+v", kind, f)
		}
		if got := h.Findings[1].Runbook; got != kind.Runbook() {
			t.Errorf("with %s: got runbook %q, want the runbook of the fork", kind, got)
		}
	}
	h := &Report{Brokers: []int32{1, 3}, Missing: []int32{2}}
	h.checkOffline(topics, &outage{stoppedVoters: []string{"2"}})
	if f := h.Findings[0]; len(f.Advice) != 1 || !strings.Contains(f.Remedy, "Do not elect if the log of controller 2 contains") {
		t.Errorf("with a stopped controller that has reported no fork: %+v", f)
	}
}

func TestLaggingControllersDoNotHideTheActiveOne(t *testing.T) {
	for voters, want := range map[int32]string{
		2: "controller 1 is active and 1 of 2 controllers are up to date; that is less than a majority, so metadata changes can stall",
		3: "controller 1 is active and 2 of 3 controllers are up to date; one more failure loses the quorum",
		5: "controller 1 is active and 4 of 5 controllers are up to date; the quorum is lost after 2 more failures",
	} {
		p := kmsg.DescribeQuorumResponseTopicPartition{LeaderID: 1}
		for id := range voters {
			p.CurrentVoters = append(p.CurrentVoters, kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: id + 1, LastCaughtUpTimestamp: 1000})
		}
		p.CurrentVoters[1].LastCaughtUpTimestamp = -1
		topic := kmsg.DescribeQuorumResponseTopic{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{p}}
		if v := viewOf(&kmsg.DescribeQuorumResponse{Topics: []kmsg.DescribeQuorumResponseTopic{topic}}); v.finding == nil || v.finding.Meaning != want {
			t.Errorf("with %d voters: %+v", voters, v.finding)
		}
	}
}

// TestDedicatedControllers checks that a combined node is not listed as a dedicated controller.
func TestDedicatedControllers(t *testing.T) {
	v := quorumView{}
	for id := range int32(3) {
		n := kmsg.NewDescribeQuorumResponseNode()
		n.NodeID = id + 1
		if id < 2 {
			l := kmsg.NewDescribeQuorumResponseNodeListener()
			l.Host, l.Port = "c", uint16(9091+id)
			n.Listeners = append(n.Listeners, l)
		}
		v.nodes = append(v.nodes, n)
	}
	if got := v.dedicatedControllers([]cluster.BrokerInfo{{ID: 1}}); len(got) != 1 || got[0].ID != 2 || got[0].Address() != "c:9092" {
		t.Errorf("got dedicated controllers %+v, want only controller 2", got)
	}
}

// TestLowReplicationFactorOfInternalTopics covers internal topics that were created before the cluster grew.
func TestLowReplicationFactorOfInternalTopics(t *testing.T) {
	for _, c := range []struct {
		topic    string
		brokers  int
		replicas []int // replication factor of each partition
		want     string
	}{
		{"__share_group_state", 1, []int{1, 1}, ""},
		{"__share_group_state", 2, []int{2, 1}, "__share_group_state-1: its replication factor is 1 although the brokers allow 2; 2"},
		{"__share_group_state", 5, []int{3, 3}, ""},
		{"__consumer_offsets", 5, []int{1, 2}, "__consumer_offsets-0 __consumer_offsets-1: its replication factor is 1 although the brokers allow 3; 3"},
		{"__transaction_state", 3, []int{2}, "__transaction_state-0: its replication factor is 2 although the brokers allow 3; 3"},
		{"orders", 3, []int{1}, ""},
		{"__share_group_state", 0, []int{1}, ""},
	} {
		h := &Report{Brokers: make([]int32, c.brokers)}
		partitions := kadm.PartitionDetails{}
		for i, n := range c.replicas {
			partitions[int32(i)] = kadm.PartitionDetail{Topic: c.topic, Partition: int32(i), Replicas: make([]int32, n)}
		}
		h.checkStateTopics(kadm.TopicDetails{c.topic: {Topic: c.topic, Partitions: partitions}})
		got := ""
		for _, f := range h.Warnings {
			has, _, _ := strings.Cut(f.Meaning, ";")
			got += fmt.Sprintf("%s: %s; %d", strings.Join(f.Partitions, " "), has, f.Advice[0].Replicas)
		}
		if got != c.want || len(h.Findings) > 0 {
			t.Errorf("%s with %v replicas, %d brokers: got %q, want %q", c.topic, c.replicas, c.brokers, got, c.want)
		}
	}
}

func TestOfflinePartitionsPrecedeLesserFindings(t *testing.T) {
	controllers := Finding{Of: OfControllers, Problem: "quorum"}
	for active, want := range map[bool]string{
		true:  "offline, under min ISR, quorum, broker 3 is down, under-replicated",
		false: "quorum, offline, under min ISR, broker 3 is down, under-replicated",
	} {
		h := &Report{Findings: []Finding{controllers, {Of: OfBroker, Problem: "broker 3 is down"}}}
		h.Findings = append(h.Findings, problems[0], problems[2], h.offlineFinding(&offlineGroup{partitions: []string{"t-0"}, topics: []string{"t"}}, &outage{}))
		h.sortFindings(&quorumView{finding: &controllers, active: active})
		var got []string
		for _, f := range h.Findings {
			got = append(got, f.Problem)
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("with an active controller %t: got %q, want %s", active, got, want)
		}
	}
}
