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
	paused := mirrorOf("east", 5, mirroring)
	paused.Paused = true
	for _, c := range []struct {
		name              string
		forward, reverse  *mirrors.Mirror
		standbyPartitions int32
		want              string
	}{
		{"after a failover", mirrorOf("east", 5, promoted), nil, 2, "replace=false create=true adopt=[t0] promote=[]"},
		{"a planned swap", mirrorOf("east", 5, mirroring), nil, 1, "replace=false create=true adopt=[t0] promote=[t0]"},
		{"a topic that the standby lacks", mirrorOf("east", 5, promoted, promoted), nil, 2, "adopt=[t0] "},
		{"interrupted after the creation", mirrorOf("east", 5, mirroring), mirrorOf("west", 6), 2, "replace=false create=false adopt=[t0] promote=[t0]"},
		{"interrupted after the adoption", mirrorOf("east", 5, mirroring), mirrorOf("west", 6, mirroring), 2, "create=false adopt=[] promote=[t0]"},
		{"a swap back", mirrorOf("east", 5, mirroring), mirrorOf("west", 4, promoted), 2, "replace=true create=true adopt=[t0] promote=[t0]"},
		{"after a second failover", mirrorOf("east", 5, promoted), mirrorOf("west", 4, promoted), 2, "replace=true create=true adopt=[t0] promote=[]"},
		{"the wrong direction", mirrorOf("east", 5, promoted), mirrorOf("west", 6, promoted), 2, "it has the later records"},
		{"the wrong side of an interrupted swap", paused, mirrorOf("west", 4, mirroring), 2, "in the other direction"},
		{"another mirror with the name", mirrorOf("east", 5, promoted), mirrorOf("north", 6), 2, "name is in use"},
		{"a partly promoted reverse mirror", mirrorOf("east", 5, promoted), mirrorOf("west", 6, promoted, mirroring), 2, "partly promoted"},
		{"more partitions on the standby", mirrorOf("east", 5, promoted), nil, 3, "add the missing partitions"},
	} {
		plan, err := planReversal("dr", c.forward, c.reverse, clusterWith("west", 2), clusterWith("east", c.standbyPartitions))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("replace=%t create=%t adopt=%v promote=%v", plan.Replace, plan.Create, plan.Adopt, plan.Promote)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
