package browse

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/records"
	"kvorum/broker/kvorumtest"
)

// fixture is a topic on a real cluster.
type fixture struct {
	testing.TB
	brokers string
	topic   string
	cluster *admin.Cluster
	client  *kgo.Client
	admin   *kadm.Client
}

func newFixture(t testing.TB, on *kvorumtest.Cluster, topic string, partitions int32, configs ...string) *fixture {
	t.Helper()
	f := &fixture{TB: t, brokers: on.Bootstrap, topic: topic}
	var err error
	f.cluster, err = admin.Connect(t.Context(), admin.Access{Brokers: []string{f.brokers}, Timeout: time.Minute})
	f.check(err)
	t.Cleanup(f.cluster.Close)
	f.client = f.producer()
	f.admin = kadm.NewClient(f.client)
	byName := map[string]*string{}
	for pair := range slices.Chunk(configs, 2) {
		byName[pair[0]] = &pair[1]
	}
	_, err = f.admin.CreateTopic(t.Context(), partitions, 1, byName, topic)
	f.check(err)
	return f
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) producer(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(f.brokers), kgo.DefaultProduceTopic(f.topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(20*time.Millisecond))...)
	f.check(err)
	f.Cleanup(client.Close)
	return client
}

func (f *fixture) produce(records ...*kgo.Record) {
	f.Helper()
	f.check(f.client.ProduceSync(f.Context(), records...).FirstErr())
}

// await polls until a condition holds. The test's timeout limits it.
func (f *fixture) await(condition func() bool) {
	for !condition() {
		time.Sleep(20 * time.Millisecond)
	}
}

func (f *fixture) start(q Query) *Scan {
	f.Helper()
	q.Topic = f.topic
	scan, err := Start(f.Context(), f.cluster, &q)
	f.check(err)
	return scan
}

func (f *fixture) page(q Query) ([]records.Record, *Report) {
	f.Helper()
	scan := f.start(q)
	records, err := scan.Page(f.Context(), nil)
	f.check(err)
	return records, scan.Report()
}

// walk follows the cursors, through their text form, until a page reports the end. It returns the names of all records and the sum of the counts.
func (f *fixture) walk(q Query) (all []string, scanned Counts) {
	f.Helper()
	for {
		records, report := f.page(q)
		all, scanned = append(all, names(records)...), scanned.plus(report.Counts)
		if report.State == Finished {
			return all, scanned
		}
		q.Cursor = f.onward(q, report)
	}
}

func (f *fixture) onward(q Query, report *Report) Cursor {
	next := report.Older
	if q.Forward {
		next = report.Newer
	}
	parsed, err := ParseCursor(next.String())
	f.check(err)
	return parsed
}

func name(partition int32, offset int64) string { return fmt.Sprintf("%d@%d", partition, offset) }

func names(records []records.Record) (all []string) {
	for _, r := range records {
		all = append(all, name(r.Partition, r.Offset))
	}
	return all
}

func sameSet(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

func filterOf(t testing.TB, terms ...string) records.Filter {
	t.Helper()
	filter, err := records.ParseFilter(terms)
	if err != nil {
		t.Fatal(err)
	}
	return filter
}

// fill writes n JSON records round-robin. The record with the ID planted has the status "planted".
func (f *fixture) fill(n, partitions, planted int) {
	f.Helper()
	for i := range n {
		status := "paid"
		if i == planted {
			status = "planted"
		}
		value := fmt.Appendf(nil, `{"id":%d,"status":%q,"customer":{"id":%d,"country":"DE"},"total":%d.95}`, i, status, i%9973, i%500)
		f.client.Produce(f.Context(), &kgo.Record{Partition: int32(i % partitions), Key: fmt.Append(nil, i), Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				f.Error(err)
			}
		})
	}
	f.check(f.client.Flush(f.Context()))
}
