package protocol_test

import (
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/load"
)

// maxReportValues is the value that package load must use.
const maxReportValues = 2_000_000

func TestParseReportRejectsUnusableFigures(t *testing.T) {
	with := func(replica string) string { return `{"dirs":[{}],"topics":[{"replicas":[` + replica + `]}]}` }
	for document, want := range map[string]string{
		"{":                             "unexpected end",
		with(`{"dir":1}`):               "in log directory 1",
		with(`{"dir":-1}`):              "in log directory -1",
		with(`{"in":-1}`):               "impossible",
		with(`{"bytes":1,"skipped":2}`): "impossible",
		with(strings.Repeat("0,", maxReportValues)): "the limit",
	} {
		if _, err := load.ParseReport([]byte(document)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.70s: got %v, want %q", document, err, want)
		}
	}
}

func FuzzParseReport(f *testing.F) {
	f.Add([]byte(`{"broker":1,"dirs":[{"path":"/a"}],"topics":[{"replicas":[{"p":1,"bytes":5,"skipped":2,"in":3,"leader_ms":9000}]}]}`))
	f.Fuzz(func(t *testing.T, document []byte) {
		report, err := load.ParseReport(document)
		if err != nil {
			return
		}
		s := load.Snapshot{1: report.Index()}
		for key, r := range s[1].Replicas {
			if p := s.Partition(key, 1, []kafka.BrokerID{1}); !p.SizeKnown || p.CopyBytes < 0 || r.Dir >= len(report.Dirs) {
				t.Errorf("%+v gives %+v", r, p)
			}
		}
	})
}

func TestPartitionCombinesReplicas(t *testing.T) {
	with := func(r load.Replica) load.Broker { return load.Broker{Replicas: map[load.Key]load.Replica{{}: r}} }
	s := load.Snapshot{
		1: with(load.Replica{Bytes: 900, ProduceRate: 100, FetchRate: 200, LeaderMs: 9000, FollowerFetchRate: 5}),
		2: with(load.Replica{Bytes: 500, SkippedBytes: 400, ProduceRate: 200, FetchRate: 100, LeaderMs: 1000}),
		3: with(load.Replica{Bytes: 10}),
		4: {Problem: "the broker is fenced"},
	}
	for name, c := range map[string]struct {
		leader   kafka.BrokerID
		replicas []kafka.BrokerID
		want     load.Partition
	}{
		"new leader": {2, []kafka.BrokerID{2, 1, 3},
			load.Partition{SizeKnown: true, Bytes: 500, CopyBytes: 100, RatesKnown: true, ProduceRate: 110, FetchRate: 195}},
		"unknown leader": {4, []kafka.BrokerID{4, 1, 3},
			load.Partition{SizeKnown: true, Bytes: 900, CopyBytes: 900, RatesKnown: true, ProduceRate: 100, FetchRate: 205}},
		"observed briefly": {2, []kafka.BrokerID{3, 2}, load.Partition{SizeKnown: true, Bytes: 500, CopyBytes: 100}},
		"no report":        {4, []kafka.BrokerID{4, 5}, load.Partition{}},
	} {
		if got := s.Partition(load.Key{}, c.leader, c.replicas); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
