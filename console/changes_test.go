package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/topics"
	"kvorum/broker/kvorumtest"
	"kvorum/console/timeline"
	"kvorum/internal/kafka"
)

func TestTimelineFilters(t *testing.T) {
	t.Parallel()
	c, s := openShared(t)
	count := func(query string) (events int, older kafka.Offset) {
		status, text := get(t, s, "/api/v1/quorum/changes?"+query, c.Token())
		var tl timeline.Page
		if err := json.Unmarshal([]byte(text), &tl); err != nil || status != http.StatusOK {
			t.Fatalf("%s: %d, %v: %s", query, status, err, text)
		}
		if len(tl.Events) == 0 {
			return 0, 0
		}
		return len(tl.Events), tl.Events[0].First
	}
	created, at := count("node=/topics/orders")
	if created != 1 {
		t.Fatalf("got %d events for topic orders, want 1", created)
	}
	for query, want := range map[string]int{
		"node=/topics/orders&who=127.0.0.1": 1, "node=/topics/orders&who=nobody": 0, "q=orders": 1, "q=nothing-has-this": 0,
		fmt.Sprint("node=/topics/orders&until=", at-1): 0, "node=/topics/nope": 0,
	} {
		if n, _ := count(query); n != want {
			t.Errorf("%s: got %d events, want %d", query, n, want)
		}
	}
	if status, text := get(t, s, "/api/v1/quorum/changes?until=yesterday", c.Token()); status != http.StatusBadRequest || !strings.Contains(text, "yesterday") {
		t.Errorf("%d: %s", status, text)
	}
}

func TestTimelineShowsOldAndNewValues(t *testing.T) {
	t.Parallel()
	c, s := open(t)
	cluster, err := admin.Connect(t.Context(), c.options.Access)
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	for _, ms := range []string{"604800000", "86400000"} {
		if err := topics.AlterConfigs(t.Context(), cluster, "orders", map[string]string{"retention.ms": ms}, nil, false); err != nil {
			t.Fatal(err)
		}
	}
	for query, want := range map[string]string{
		"q=86400000": "retention.ms: 7 d → 1 d (topic orders)", "node=/topics/orders/1": "Topic orders created with 3 partitions", "node=/brokers": "unfenced",
	} {
		for _, path := range []string{"/quorum/changes?", "/api/v1/quorum/changes?"} {
			if _, text := get(t, s, path+query, c.Token()); !strings.Contains(text, want) {
				t.Errorf("%s%s does not contain %q: %s", path, query, want, text)
			}
		}
	}
}

// TestTimelineTakesOldValuesFromSnapshot changes a config until the controller has deleted the record that first set it.
func TestTimelineTakesOldValuesFromSnapshot(t *testing.T) {
	t.Parallel()
	brokers := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1}),
		kvorumtest.Property("metadata.log.max.record.bytes.between.snapshots", "500"), kvorumtest.Property("metadata.max.retention.bytes", "1"))
	c := New(Options{Access: admin.Access{Brokers: []string{brokers}, Timeout: 10 * time.Second}})
	s := httptest.NewServer(c)
	defer s.Close()
	cluster, err := admin.Connect(t.Context(), c.options.Access)
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	for changes := 1; changes < timeline.MaxEvents; changes++ {
		if err := topics.AlterConfigs(t.Context(), cluster, "orders", map[string]string{"retention.ms": fmt.Sprint(changes)}, nil, false); err != nil {
			t.Fatal(err)
		}
		var tl timeline.Page
		// A read fails if the controller deletes the snapshot during the copy.
		status, text := get(t, s, "/api/v1/quorum/changes?node=/configs/topic/orders", c.Token())
		if status != http.StatusOK || json.Unmarshal([]byte(text), &tl) != nil || len(tl.Events) == 0 || len(tl.Events) == changes {
			continue
		}
		if oldest := tl.Events[len(tl.Events)-1].Summary[0]; !strings.Contains(oldest, " ms → ") {
			t.Errorf("the oldest change has no old value: %s", oldest)
		}
		return
	}
	t.Fatal("the timeline never started at a snapshot")
}
