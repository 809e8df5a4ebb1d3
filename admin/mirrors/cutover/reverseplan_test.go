package cutover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/mirrors"
	"kvorum/protocol/mirror"
)

func mirrorOf(source string, createdMs int64, phases ...mirror.Phase) *mirrors.Mirror {
	m := &mirrors.Mirror{Name: "dr", Mirror: mirror.Mirror{SourceClusterID: source, CreatedMs: createdMs}}
	for i, phase := range phases {
		m.TopicStatuses = append(m.TopicStatuses, mirrors.Topic{Name: fmt.Sprint("t", i), Topic: mirror.Topic{Phase: phase}})
	}
	return m
}

func clusterWith(id string, partitions int32) kadm.Metadata {
	topic := kadm.TopicDetail{Topic: "t0", Partitions: kadm.PartitionDetails{}}
	for p := range partitions {
		topic.Partitions[p] = kadm.PartitionDetail{}
	}
	return kadm.Metadata{Cluster: id, Topics: kadm.TopicDetails{"t0": topic}}
}

func TestReversalContinuesFromAnyState(t *testing.T) {
	const mirroring, promoted = mirror.Mirroring, mirror.Promoted
	// The creation times of east's mirrors contradict their order, as they do if east's clock is wrong.
	forward := func(phases ...mirror.Phase) *mirrors.Mirror {
		m := mirrorOf("east", 5, phases...)
		m.ReversalOf = 9
		return m
	}
	earlier := func(phases ...mirror.Phase) *mirrors.Mirror { return mirrorOf("west", 9, phases...) }
	later := func(name string, phases ...mirror.Phase) *mirrors.Mirror {
		m := mirrorOf("west", 1, phases...)
		m.Name, m.ReversalOf = name, 5
		return m
	}
	inRound := func(round int, m *mirrors.Mirror) *mirrors.Mirror {
		m.TopicStatuses[0].Round = round
		return m
	}
	undone := forward(promoted)
	undone.Unstarted = true
	for _, c := range []struct {
		name              string
		forward, reverse  *mirrors.Mirror
		standbyPartitions int32
		want              string
	}{
		{"after a failover", forward(promoted), nil, 2, "replace=false create=true adopt=[t0] promote=[]"},
		{"a planned swap", forward(mirroring), nil, 1, "replace=false create=true adopt=[t0] promote=[t0]"},
		{"a topic that the standby lacks", forward(promoted, promoted), nil, 2, "adopt=[t0] "},
		{"interrupted after the creation", forward(mirroring), later("dr"), 2, "replace=false create=false adopt=[t0] promote=[t0]"},
		{"interrupted after the adoption", forward(mirroring), later("dr", mirroring), 2, "create=false adopt=[] promote=[t0]"},
		{"repeated with another name", forward(mirroring), later("back", mirroring), 2, "already has the reverse mirror back"},
		{"repeated after an undo", forward(mirroring), later("dr", promoted), 2, "replace=true create=true adopt=[t0] promote=[t0]"},
		{"a swap back", forward(mirroring), earlier(promoted), 2, "replace=true create=true adopt=[t0] promote=[t0]"},
		{"after a second failover", forward(promoted), earlier(promoted), 2, "replace=true create=true adopt=[t0] promote=[]"},
		{"the wrong direction", forward(promoted), later("dr", promoted), 2, "may have the later records"},
		{"the wrong direction with another name", forward(promoted), later("back", promoted), 2, "delete mirror back"},
		{"a failover that only undid a swap", undone, earlier(promoted), 2, "may have the later records"},
		{"the wrong side of an interrupted swap", forward(mirroring), earlier(mirroring), 2, "in the other direction"},
		{"a mirror of another cluster with the name", forward(promoted), mirrorOf("north", 6), 2, "name is in use"},
		{"an unrelated mirror of the primary with the name", forward(promoted), mirrorOf("west", 6), 2, "name is in use"},
		{"a partly promoted reverse mirror", forward(mirroring), later("dr", promoted, mirroring), 2, "replace=false create=false adopt=[t0]"},
		{"a topic that is being sealed", forward(mirroring), later("dr", mirror.Sealing), 2, "being sealed"},
		{"a later round of the earlier mirror", inRound(2, forward(promoted)), inRound(1, later("dr", promoted)), 2, "adopt=[t0]"},
		{"an earlier round of the later mirror", inRound(1, forward(promoted)), inRound(2, earlier(promoted)), 2, "may have the later records"},
		{"more partitions on the standby", forward(promoted), nil, 3, "add the missing partitions"},
	} {
		var atStandby []mirrors.Mirror
		if c.reverse != nil {
			atStandby = append(atStandby, *c.reverse)
		}
		plan, err := planReversal("dr", c.forward, false, atStandby, clusterWith("west", 2), clusterWith("east", c.standbyPartitions))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("replace=%t create=%t adopt=%v promote=%v", plan.Replace, plan.Create, plan.Adopt, plan.Promote)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
