package mirrors

import (
	"errors"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// described returns the response of a broker that leads the given partitions of a topic with two partitions. Broker 1 is the coordinator.
func described(broker kafka.BrokerID, offset kafka.Offset, phase mirror.Phase, led ...mirror.PartitionStatus) response {
	topic := mirror.TopicStatus{Name: "orders", Topic: mirror.Topic{Phase: phase}, PartitionCount: 2, Partitions: led}
	m := mirror.MirrorStatus{Name: "dr", Coordinator: 1, Sync: &mirror.SyncStatus{}, TopicStatuses: []mirror.TopicStatus{topic}}
	return response{broker: broker, Description: mirror.Description{Broker: broker, MetadataOffset: offset, Mirrors: []mirror.MirrorStatus{m}}}
}

func led(id kafka.PartitionID, epoch kafka.LeaderEpoch, state mirror.State, lag int64) mirror.PartitionStatus {
	return mirror.PartitionStatus{Partition: id, LeaderEpoch: epoch, State: state, LagRecords: lag, LagMs: 10 * lag}
}

func TestMerge(t *testing.T) {
	const mirroring = mirror.StateMirroring
	first, down := described(1, 5, mirror.Mirroring, led(0, 1, mirroring, 3)), response{broker: 2, err: errors.New("connection refused")}
	for _, c := range []struct {
		name           string
		responses      []response
		state          mirror.State
		records, lagMs int64
		gaps           int
	}{
		{"all leaders report", []response{first, described(2, 5, mirror.Mirroring, led(1, 1, mirroring, 4))}, mirroring, 7, 40, 0},
		{"a leader is missing", []response{first, down}, StateUnknown, -1, -1, 1},
		{"a partition has no leader", []response{first}, StateUnknown, -1, -1, 0},
		{"the later epoch prevails", []response{
			first, described(2, 4, mirror.Mirroring, led(0, 2, mirror.StateGap, 9), led(1, 1, mirroring, 0)),
			described(3, 3, mirror.Mirroring, led(0, 0, mirroring, 0), led(7, 0, mirroring, 0)),
		}, mirror.StateGap, 9, 90, 0},
		{"the coordinator is missing", []response{described(2, 5, mirror.Mirroring, led(0, 1, mirroring, 0), led(1, 1, mirroring, 0))}, StateUnknown, 0, 0, 0},
		{"the latest metadata has the phase", []response{first, described(2, 6, mirror.Promoted)}, mirroring, -1, -1, 0},
		{"a state of a later release", []response{first, described(2, 5, mirror.Mirroring, led(1, 1, "new", 0))}, "new", 3, 30, 0},
	} {
		report, err := merge(c.responses)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		s := report.Mirrors[0].Summary
		if s.State != c.state || s.LagRecords != c.records || s.LagMs != c.lagMs || len(report.Gaps) != c.gaps || Healthy(s.State) != (c.state == mirroring) {
			t.Errorf("%s: got %+v with gaps %v", c.name, s, report.Gaps)
		}
	}
}

func TestMergeWithoutUsableResponse(t *testing.T) {
	if _, err := merge([]response{{err: unsupportedError{}}}); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v, want an unsupported error", err)
	}
	huge := described(1, 1, mirror.Mirroring)
	huge.Mirrors[0].TopicStatuses[0].PartitionCount = 1 << 30
	for want, responses := range map[string][]response{
		"needs DESCRIBE":          {{err: errcode.ClusterAuthorizationFailed.Err()}},
		"broker 2: timed out":     {{broker: 1, err: unsupportedError{}}, {broker: 2, err: errors.New("timed out")}},
		"invalid partition count": {huge},
	} {
		if _, err := merge(responses); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestStoppedStatesAreUnhealthyAndHaveTheirOwnRemedy(t *testing.T) {
	for _, state := range byUrgency {
		if remedy := state.Remedy("dr", "orders"); state.Stopped() && (Healthy(state) || !strings.Contains(remedy, "dr --topics orders")) {
			t.Errorf("%s: healthy is %t, and the remedy is %q", state, Healthy(state), remedy)
		}
	}
}

func TestFindingsAndSealingAreNotHealthy(t *testing.T) {
	stateWith := func(partition mirror.State, f mirror.Finding, selected ...string) mirror.State {
		r := described(1, 5, mirror.Mirroring, led(0, 1, mirror.StateMirroring, 0), led(1, 1, partition, 0))
		r.Mirrors[0].Sync.Findings = []mirror.Finding{f}
		report, err := merge([]response{r})
		if err == nil {
			err = report.Mirrors[0].Restrict(selected)
		}
		if err != nil {
			t.Fatal(err)
		}
		return report.Mirrors[0].Summary.State
	}
	const mirroring = mirror.StateMirroring
	conflict, pending := mirror.Finding{Kind: mirror.TopicExists, Topic: "clicks"}, mirror.Finding{Kind: mirror.ConfigPending, Topic: "orders"}
	for name, c := range map[string]struct{ got, want mirror.State }{
		"a topic is not mirrored":     {stateWith(mirroring, conflict), StateIncomplete},
		"that topic is not selected":  {stateWith(mirroring, conflict, "orders"), mirroring},
		"offsets concern every topic": {stateWith(mirroring, mirror.Finding{Kind: mirror.OffsetsNotCopied}, "orders"), StateIncomplete},
		"a config waits":              {stateWith(mirroring, pending), mirroring},
		"a partition is being sealed": {stateWith(mirror.StateSealing, pending), mirror.StateSealing},
	} {
		if c.got != c.want || Healthy(c.got) != (c.want == mirroring) {
			t.Errorf("%s: got %s (healthy: %t), want %s", name, c.got, Healthy(c.got), c.want)
		}
	}
}

func TestProblemsRetainEachErrorAndNameTheRightRemedy(t *testing.T) {
	failing := func(id kafka.PartitionID, reason string) Partition {
		return Partition{PartitionStatus: mirror.PartitionStatus{Partition: id, State: mirror.StateRetrying, Error: reason}}
	}
	m := Mirror{Name: "dr", Sync: &mirror.SyncStatus{Findings: []mirror.Finding{{Kind: mirror.SourceDeleted, Topic: "gone"}}}}
	got := m.Problems([]Topic{
		{Name: "gone", Partitions: []Partition{failing(0, "unknown topic")}},
		{Name: "orders", Partitions: []Partition{failing(0, "refused"), failing(1, "denied"), failing(2, "refused")}},
	})
	if len(got) != 3 || !strings.Contains(got[0].Remedy, "failover dr --topics gone") || len(got[1].Partitions) != 2 || got[2].Error != "denied" ||
		!strings.Contains(got[2].Remedy, "--source-config") {
		t.Errorf("got %+v", got)
	}
}
