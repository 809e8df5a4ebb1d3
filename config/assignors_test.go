package config

import (
	"slices"
	"testing"
)

func TestNodeStartsWithCustomAssignorsAndReportsThem(t *testing.T) {
	n := mustNode(t, both+`group.consumer.assignors=a.Consumer,uniform,org.apache.kafka.coordinator.group.assignor.RangeAssignor
group.share.assignors=a.Share
group.streams.assignors=org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor,a.Streams`)
	var custom []string
	for _, p := range CustomAssignors(n.Static) {
		custom = append(custom, p.Value)
	}
	if want := []string{"a.Consumer", "a.Share", "a.Streams"}; !slices.Equal(custom, want) {
		t.Errorf("got custom assignors %v, want %v", custom, want)
	}
	if got, want := n.Broker.Group.ConsumerAssignors, []string{"a.Consumer", "uniform", "range"}; !slices.Equal(got, want) {
		t.Errorf("got consumer assignors %v, want %v", got, want)
	}
	if err := ValidateGroupChange(nil, map[string]string{assignorKey: "sticky"}, Layers{Static: n.Static}); err != nil {
		t.Errorf("a group cannot select an assignor that is listed by its class: %v", err)
	}
}
