package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/protocol/mirror"
)

// scrapeMirrors returns the samples of a description as lines such as "lag_records{dr,orders} 7". The registry rejects duplicate series.
func scrapeMirrors(t *testing.T, s mirrorScrape, mirrors ...mirror.MirrorStatus) (samples []string) {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(out chan<- prometheus.Metric) {
		scrape := s
		scrape.out, scrape.nowMs = out, 100_000
		scrape.export(mirror.Description{Broker: 1, Mirrors: mirrors})
	}))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			var labels []string
			for _, l := range m.Label {
				labels = append(labels, l.GetValue())
			}
			samples = append(samples, fmt.Sprintf("%s{%s} %v", strings.TrimPrefix(f.GetName(), "kvorum_mirror_"), strings.Join(labels, ","),
				m.GetGauge().GetValue()+m.GetCounter().GetValue()))
		}
	}
	return samples
}

func TestMirrorMetrics(t *testing.T) {
	lagging := func(records, ms int64) mirror.PartitionStatus {
		return mirror.PartitionStatus{State: mirror.StateMirroring, LagRecords: records, LagMs: ms}
	}
	topic := func(name string, partitions ...mirror.PartitionStatus) mirror.TopicStatus {
		for i := 1; i < len(partitions); i++ {
			partitions[i].Partition = partitions[i-1].Partition + 1
		}
		return mirror.TopicStatus{Name: name, Topic: mirror.Topic{Phase: mirror.Mirroring}, Partitions: partitions}
	}
	led := func(name string, topics ...mirror.TopicStatus) mirror.MirrorStatus {
		return mirror.MirrorStatus{Name: name, Coordinator: 2, BrokerBytes: 4096, TopicStatuses: topics}
	}
	coordinated := func(m mirror.Mirror, sync mirror.SyncStatus, topics ...mirror.TopicStatus) []mirror.MirrorStatus {
		return []mirror.MirrorStatus{{Name: "dr", Mirror: m, Coordinator: 1, Sync: &sync, TopicStatuses: topics}}
	}
	defaults, failing := mirrorScrape{topicsLeft: 1000}, mirror.SyncStatus{Error: "refused", ErrorMs: 4000}
	for _, test := range []struct {
		name    string
		scrape  mirrorScrape
		mirrors []mirror.MirrorStatus
		// want lists samples, and absent lists prefixes that no sample may have.
		want, absent []string
	}{
		{name: "no mirrors", scrape: defaults, absent: []string{""}},
		{
			name: "a leader sums records and takes the longest time", scrape: defaults,
			mirrors: []mirror.MirrorStatus{led("dr", topic("orders", lagging(3, 1500), lagging(4, 200)), topic("elsewhere"))},
			want: []string{
				"lag_records{dr,orders} 7", "lag_seconds{dr,orders} 1.5", "bytes_total{dr} 4096", "partitions{dr,mirroring} 2", "partitions{dr,gap} 0",
				"lag_unknown_partitions{dr} 0", "fetch_failing_seconds{dr} 0",
			},
			absent: []string{"partition_lag", "topics", "sync", "lag_records{dr,elsewhere"},
		},
		{
			name: "an unknown lag is absent", scrape: mirrorScrape{topicsLeft: 1000, perPartition: true},
			mirrors: []mirror.MirrorStatus{led("dr", topic("orders", lagging(3, 0), lagging(-1, 9000), lagging(5, 0)), topic("new", lagging(-1, -1)))},
			want: []string{
				"lag_seconds{dr,orders} 9", "lag_unknown_partitions{dr} 2", "partition_lag_records{dr,0,orders} 3", "partition_lag_seconds{dr,1,orders} 9",
			},
			absent: []string{"lag_records", "lag_seconds{dr,new", "partition_lag_records{dr,1,orders", "partition_lag_seconds{dr,0,new"},
		},
		{
			name: "all mirrors share the limit on topics", scrape: mirrorScrape{topicsLeft: 2},
			mirrors: []mirror.MirrorStatus{
				led("dr", topic("a", lagging(1, 0), lagging(1, 0)), topic("elsewhere")),
				led("eu", topic("b", lagging(1, 0)), topic("c", lagging(2, 5000)), topic("d", lagging(3, 0))),
			},
			want:   []string{"lag_records{dr,a} 2", "lag_records{eu,b} 1", "lag_records{eu,(other)} 5", "lag_seconds{eu,(other)} 5"},
			absent: []string{"lag_records{eu,c", "lag_records{dr,(other)"},
		},
		{
			name: "a paused partition has no lag, and a stopped one is not retried", scrape: defaults,
			mirrors: []mirror.MirrorStatus{led("dr",
				topic("paused", mirror.PartitionStatus{State: mirror.StatePaused, LagMs: 900_000, ErrorMs: 80_000}),
				topic("stopped", mirror.PartitionStatus{State: mirror.StateGap, LagRecords: 8, ErrorMs: 70_000}),
				topic("failing", mirror.PartitionStatus{State: mirror.StateRetrying, ErrorMs: 6000}))},
			want:   []string{"partitions{dr,paused} 1", "partitions{dr,gap} 1", "lag_records{dr,stopped} 8", "fetch_failing_seconds{dr} 6"},
			absent: []string{"lag_seconds{dr,paused"},
		},
		{
			name: "the coordinator reports the whole mirror", scrape: defaults,
			mirrors: coordinated(mirror.Mirror{}, mirror.SyncStatus{SucceededMs: 97_000, OffsetsMs: 99_000, Findings: []mirror.Finding{{Kind: mirror.ConfigPending}}},
				topic("orders"), mirror.TopicStatus{Name: "moving", Topic: mirror.Topic{Phase: mirror.Sealing, SinceMs: 40_000}}),
			want: []string{
				"topics{dr,mirroring} 1", "topics{dr,sealing} 1", "sealing_seconds{dr} 60", "sync_age_seconds{dr} 3", "group_offsets_age_seconds{dr} 1",
				"sync_failing_seconds{dr} 0", "findings{config-pending,dr} 1", "findings{topic-exists,dr} 0",
			},
		},
		{
			name: "a synchronization that never succeeded has no age", scrape: defaults, mirrors: coordinated(mirror.Mirror{}, failing),
			want: []string{"sync_failing_seconds{dr} 4"}, absent: []string{"sync_age", "group_offsets_age"},
		},
		{name: "a paused mirror is not synchronized", scrape: defaults, mirrors: coordinated(mirror.Mirror{Paused: true}, failing), absent: []string{"sync"}},
		{name: "an ended mirror is not synchronized", scrape: defaults, mirrors: coordinated(mirror.Mirror{Ended: true}, failing), absent: []string{"sync"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			samples := scrapeMirrors(t, test.scrape, test.mirrors...)
			for _, want := range test.want {
				if !slices.Contains(samples, want) {
					t.Errorf("missing %s in:\n%s", want, strings.Join(samples, "\n"))
				}
			}
			for _, sample := range samples {
				if slices.ContainsFunc(test.absent, func(prefix string) bool { return strings.HasPrefix(sample, prefix) }) {
					t.Errorf("unexpected %s", sample)
				}
			}
		})
	}
}
