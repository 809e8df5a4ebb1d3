package groups

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestTopologyText checks the format of TopologyDescriptionFormatter, which is also the format of Topology.describe in Java.
func TestTopologyText(t *testing.T) {
	out := "counts"
	got := topologyText(&kmsg.StreamsGroupDescribeResponseGroupTopologyDescription{
		Subtopologies: []kmsg.TopologyDescriptionSubtopology{{SubtopologyID: "0", Nodes: []kmsg.TopologyDescriptionNode{
			{Name: "read", NodeType: 1, SourceTopics: []string{"orders", "gifts"}, Successors: []string{"count"}},
			{Name: "count", NodeType: 2, Stores: []string{"store"}, Successors: []string{"write"}},
			{Name: "write", NodeType: 3, SinkTopic: &out},
		}}},
		GlobalStores: []kmsg.TopologyDescriptionGlobalStore{{
			Source:    kmsg.TopologyDescriptionNode{Name: "all", NodeType: 1, SourceTopics: []string{"rates"}, Successors: []string{"keep"}},
			Processor: kmsg.TopologyDescriptionNode{Name: "keep", NodeType: 2, Stores: []string{"rates"}},
		}},
	})
	const want = `Topologies:
   Sub-topology: 0
    Source: read (topics: [gifts, orders])
      --> count
    Processor: count (stores: [store])
      --> write
      <-- read
    Sink: write (topic: counts)
      <-- count

   Sub-topology: 1 for global store (will not generate tasks)
    Source: all (topics: [rates])
      --> keep
    Processor: keep (stores: [rates])
      --> none
      <-- all

`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
