package load

import (
	"strings"
	"testing"

	"kvorum/internal/kafka"
)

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
		if _, err := ParseReport([]byte(document)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.70s: got %v, want %q", document, err, want)
		}
	}
}

func FuzzParseReport(f *testing.F) {
	f.Add([]byte(`{"broker":1,"dirs":[{"path":"/a"}],"topics":[{"replicas":[{"p":1,"bytes":5,"skipped":2,"in":3,"leader_ms":9000}]}]}`))
	f.Fuzz(func(t *testing.T, document []byte) {
		report, err := ParseReport(document)
		if err != nil {
			return
		}
		s := Snapshot{1: report.Index()}
		for key, r := range s[1].Replicas {
			if p := s.Partition(key, 1, []kafka.BrokerID{1}); !p.SizeKnown || p.CopyBytes < 0 || r.Dir >= len(report.Dirs) {
				t.Errorf("%+v gives %+v", r, p)
			}
		}
	})
}

func TestPartitionCombinesReplicas(t *testing.T) {
	with := func(r Replica) Broker { return Broker{Replicas: map[Key]Replica{{}: r}} }
	s := Snapshot{
		1: with(Replica{Bytes: 900, ProduceRate: 100, FetchRate: 200, LeaderMs: 9000, FollowerFetchRate: 5}),
		2: with(Replica{Bytes: 500, SkippedBytes: 400, ProduceRate: 200, FetchRate: 100, LeaderMs: 1000}),
		3: with(Replica{Bytes: 10}),
		4: {Problem: "the broker is fenced"},
	}
	for name, c := range map[string]struct {
		leader   kafka.BrokerID
		replicas []kafka.BrokerID
		want     Partition
	}{
		"new leader":       {2, []kafka.BrokerID{2, 1, 3}, Partition{true, 500, 100, true, 110, 195}},
		"unknown leader":   {4, []kafka.BrokerID{4, 1, 3}, Partition{true, 900, 900, true, 100, 205}},
		"observed briefly": {2, []kafka.BrokerID{3, 2}, Partition{SizeKnown: true, Bytes: 500, CopyBytes: 100}},
		"no report":        {4, []kafka.BrokerID{4, 5}, Partition{}},
	} {
		if got := s.Partition(Key{}, c.leader, c.replicas); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
