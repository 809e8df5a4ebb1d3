package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kvorum/admin/topics"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/internal/kafka"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
)

func renderHTML(parts ...markup.Part) string { return string(markup.Inner("", parts...)) }

func TestEveryMigrationStateHasPhase(t *testing.T) {
	v := &web.Request{Request: httptest.NewRequest(http.MethodGet, "/migration", nil)}
	for s := driver.WaitForQuorum; s <= driver.KRaft; s++ {
		p := progress.Progress{State: s.String(), ZooKeeperMode: []kafka.BrokerID{1, 2}, Told: []progress.Told{{Broker: 1, Lag: 7}}}
		page := renderHTML(showMigration(v, migrationStatus{Progress: &p, Turn: p.Next()}))
		want := `lead">current<`
		if s == driver.KRaft {
			want = `<code>kvorum migrate restore</code>`
		}
		for _, text := range []string{want, "Next step: ", "7 behind", "1, 2"} {
			if !strings.Contains(page, text) {
				t.Errorf("%s: want a page containing %s: %s", s, text, page)
			}
		}
	}
	stopped := progress.Progress{State: driver.Stopped.String(), Reason: "another controller has claimed it"}
	if page := renderHTML(showMigration(v, migrationStatus{Progress: &stopped})); !strings.Contains(page, stopped.Reason) ||
		strings.Contains(page, `lead">current<`) {
		t.Errorf("stopped: %s", page)
	}
}

// TestPartitionMatrix checks that the topic page has a column for each broker with a replica, showing the state of each replica.
func TestPartitionMatrix(t *testing.T) {
	start, end := int64(10), int64(1_234_567)
	d := topicDetails{
		Topic: topics.Topic{Name: "orders", Partitions: []topics.Partition{
			{ID: 0, Leader: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, Start: &start, End: &end},
			{ID: 1, Leader: -1, Replicas: []int32{5}, ISR: []int32{}},
		}},
		Replicas: []topics.ReplicaSize{{Partition: 0, Broker: 1, Bytes: 5000}, {Partition: 0, Broker: 3, Bytes: 4000, Lag: 2000}},
	}
	v := &web.Request{Request: httptest.NewRequest(http.MethodGet, "/topics/orders", nil)}
	page := renderHTML(showTopic(v, d))
	for _, want := range []string{"Broker 5", ">leader<", "in sync", "2,000 behind", "out of sync", "1 offline", "1,234,557", "4.9 KiB",
		`aria-current="page"`} {
		if !strings.Contains(page, want) {
			t.Errorf("%s not found in %s", want, page)
		}
	}
	if strings.Contains(page, "Edit or delete") {
		t.Errorf("a read-only console links to the edit page: %s", page)
	}
}
