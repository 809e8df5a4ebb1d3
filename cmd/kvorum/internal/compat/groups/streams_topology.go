package groups

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/cmd/kvorum/internal/output"
)

// Values of TopologyDescriptionStatus (StreamsGroupDescribeResponse.json).
const (
	descriptionFailed    = 2
	descriptionAvailable = 3
)

// printTopology prints the topology description that the application sent, if the coordinator stores one. It reports whether a description exists.
func (t *streamsGroupsTool) printTopology(g *streamsGroup) bool {
	switch g.TopologyDescriptionStatus {
	case descriptionAvailable:
		output.Fprintln(t.Out, output.Preformatted(topologyText(g.TopologyDescription)))
		return true
	case descriptionFailed:
		output.Fprintf(t.Out, "\nError: The broker failed to fetch the topology description for streams group '%s'. See the broker logs for details.\n", g.Group)
	default: // not stored, or the broker does not support descriptions
		output.Fprintf(t.Out, "\nError: No topology description is stored for streams group '%s'.\n", g.Group)
	}
	return false
}

// topologyText implements TopologyDescriptionFormatter.format.
func topologyText(d *kmsg.StreamsGroupDescribeResponseGroupTopologyDescription) string {
	var b strings.Builder
	b.WriteString("Topologies:\n")
	for _, s := range d.Subtopologies {
		output.Fprintf(&b, "   Sub-topology: %s\n", s.SubtopologyID)
		for i := range s.Nodes {
			output.Fprintf(&b, "    %s\n", nodeText(&s.Nodes[i], s.Nodes))
		}
		b.WriteByte('\n')
	}
	for i := range d.GlobalStores {
		nodes := []kmsg.TopologyDescriptionNode{d.GlobalStores[i].Source, d.GlobalStores[i].Processor}
		output.Fprintf(&b, "   Sub-topology: %d for global store (will not generate tasks)\n    %s\n    %s\n\n", len(d.Subtopologies)+i,
			nodeText(&nodes[0], nodes), nodeText(&nodes[1], nodes))
	}
	return b.String()
}

func nodeText(n *kmsg.TopologyDescriptionNode, all []kmsg.TopologyDescriptionNode) output.Preformatted {
	var before []string
	for _, o := range all {
		if slices.Contains(o.Successors, n.Name) {
			before = append(before, o.Name)
		}
	}
	names := func(list []string) string {
		if len(list) == 0 {
			return "none"
		}
		return strings.Join(sortedUnique(list), ", ")
	}
	to, from := output.Preformat("\n      --> %s", names(n.Successors)), output.Preformat("\n      <-- %s", names(before))
	switch n.NodeType {
	case 1:
		return output.Preformat("Source: %s (topics: [%s])%s", n.Name, strings.Join(sortedUnique(n.SourceTopics), ", "), to)
	case 2:
		return output.Preformat("Processor: %s (stores: [%s])%s%s", n.Name, strings.Join(sortedUnique(n.Stores), ", "), to, from)
	}
	topic := "null" // the topic is chosen per record
	if n.SinkTopic != nil {
		topic = *n.SinkTopic
	}
	return output.Preformat("Sink: %s (topic: %s)%s", n.Name, topic, from)
}

// sortedUnique returns the strings sorted and without duplicates.
func sortedUnique(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
