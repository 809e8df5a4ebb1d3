package undelete

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/setaside"
	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

// TestAdoptionReportsAnExistingTopicBeforeMissingLogs adopts a topic whose only stray log is partition 2. An error about partition 0 would advise
// --accept-loss, which cannot help if the topic exists.
func TestAdoptionReportsAnExistingTopicBeforeMissingLogs(t *testing.T) {
	lost, other := kafka.TopicID{1}, kafka.TopicID{2}
	for _, c := range []struct {
		name, topic string
		existing    kafka.TopicID
		want        string
	}{
		{"the topic exists", "orders", lost, "belong to topic orders, which exists"},
		{"an internal topic was created again", kafka.OffsetsTopic, other, "an internal topic cannot be replaced"},
		{"another topic has the name", "orders", other, "no broker has a log of partition 0"},
	} {
		stray := setaside.Entry{Broker: 1, SetAside: deletion.SetAside{
			Topic: c.topic, TopicID: lost, Partition: 2, Stray: &deletion.StrayDetails{Stray: deletion.Stray{Reason: deletion.StrayUnassigned}},
		}}
		existing := kadm.TopicDetails{c.topic: {Topic: c.topic, ID: kadm.TopicID(c.existing)}}
		if _, err := planAdoption([]setaside.Entry{stray}, []int32{1}, existing, c.topic, Adoption{}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error with %q", c.name, err, c.want)
		}
	}
}
