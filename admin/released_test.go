package admin_test

// This file is a program that follows the manual of 0.10.0. internal/tools/apicheck type-checks it against the release, so it must not use newer API or
// the other test files.

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/groups"
	"kvorum/admin/records"
	"kvorum/admin/storage"
	"kvorum/admin/topics"
	"kvorum/broker/kvorumtest"
	"kvorum/protocol/errcode"
)

func TestProgramForTheReleasedAPIRuns(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, running := t.Context(), kvorumtest.StartCluster(t, 1, kvorumtest.Property("num.partitions", "2"))
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{running.Bootstrap}, Timeout: 30 * time.Second})
	must(err)
	defer c.Close()

	orders := []topics.NewTopic{{Name: "orders", Partitions: -1, ReplicationFactor: -1}}
	must(topics.Create(ctx, c, orders, false))
	if err := c.Explain(ctx, topics.Create(ctx, c, orders, false)); !errors.Is(err, kerr.TopicAlreadyExists) || !errors.Is(err, kafka.TopicAlreadyExists) {
		t.Errorf("creating an existing topic: got %v", err)
	}
	found, err := topics.Describe(ctx, c, []string{"orders"})
	if must(err); len(found) != 1 || len(found[0].Partitions) != 2 {
		t.Errorf("got topics %+v", found)
	}

	sent, produce := 0, &records.Produce{Topic: "orders", Partition: -1, Acks: "all", Compression: "none", MaxBytes: 1 << 20}
	must(records.Write(ctx, c, produce, func() (*kgo.Record, error) {
		if sent++; sent > 2 {
			return nil, io.EOF
		}
		return kgo.StringRecord("tea"), nil
	}, func(*kgo.Record) error { return nil }))
	read := ""
	must(records.Read(ctx, c, &records.Consume{Topics: []string{"orders"}, Group: "billing", Count: 2}, func(_ *kgo.FetchPartition, r *kgo.Record) error {
		read += string(r.Value)
		return nil
	}, func() error { return nil }))
	if read != "teatea" {
		t.Errorf("read %q", read)
	}
	listed, err := c.ListGroups(ctx)
	if must(err); len(listed) != 1 || listed[0].Name != "billing" {
		t.Errorf("got groups %+v", listed)
	}
	_ = []admin.Group{groups.Group{}} // The two names are one type.

	brokers, err := cluster.Brokers(ctx, c)
	if must(err); len(brokers) != 1 || brokers[0].State != cluster.BrokerUp || !brokers[0].Answers() {
		t.Errorf("got brokers %+v", brokers)
	}
	must(topics.Delete(ctx, c, []string{"orders"}))
	running.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.DescribeCluster}, Error: kerr.ClusterAuthorizationFailed})
	if _, err := cluster.Brokers(ctx, c); !errors.As(err, new(*errcode.Error)) || errcode.CodeOf(err) != errcode.ClusterAuthorizationFailed {
		t.Errorf("without authorization: got %v", err)
	}

	format := storage.Format{ClusterID: "MkU3OEVBNTcwNTJENDM2Qg", NodeID: 1, MetadataLogDir: t.TempDir()}
	format.LogDirs = []string{format.MetadataLogDir}
	formatted, err := format.Run()
	if must(err); len(formatted) != 1 || !formatted[0].Formatted {
		t.Errorf("formatted %+v", formatted)
	}
}
