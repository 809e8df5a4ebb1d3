package admin_test

// This file is a program as a user of the first release would write it. internal/tools/apicheck type-checks it against every release, so it must not use
// newer API or the other test files.

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
	codes "kvorum/protocol/errors"
)

func TestProgramForTheReleasedAPIRuns(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, broker := t.Context(), kvorumtest.Start(t, kvorumtest.Property("num.partitions", "2"))
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{broker}, Timeout: 20 * time.Second})
	must(err)
	defer c.Close()
	topics := (*admin.Cluster).Topics(c)
	defer topics.Close()

	create, orders := topics.Create, []admin.NewTopic{{Name: "orders", Partitions: -1, ReplicationFactor: 1}}
	must(create(ctx, orders, false))
	if err := create(ctx, orders, false); !errors.Is(err, kerr.TopicAlreadyExists) || !errors.Is(err, kafka.TopicAlreadyExists) {
		t.Errorf("creating an existing topic: got %v", err)
	}
	found, err := topics.Describe(ctx, []string{"orders"})
	if must(err); len(found) != 1 || len(found[0].Partitions) != 2 {
		t.Errorf("got topics %+v", found)
	}

	sent := 0
	must(c.Produce(ctx, &admin.Produce{Topic: "orders", Partition: -1, Acks: "all", Compression: "none", MaxBytes: 1 << 20}, func() (*kgo.Record, error) {
		if sent++; sent > 2 {
			return nil, io.EOF
		}
		return kgo.StringRecord("tea"), nil
	}, func(*kgo.Record) error { return nil }))
	read := ""
	must(c.Consume(ctx, &admin.Consume{Topics: []string{"orders"}, Count: 2}, func(_ *kgo.FetchPartition, r *kgo.Record) error {
		read += string(r.Value)
		return nil
	}, func() error { return nil }))
	if read != "teatea" {
		t.Errorf("read %q", read)
	}

	brokers, err := c.Brokers(ctx)
	if must(err); len(brokers) != 1 || brokers[0].State != admin.BrokerUp || !brokers[0].Answers() {
		t.Errorf("got brokers %+v", brokers)
	}
	must(topics.Delete(ctx, []string{"orders"}))

	format := admin.Format{ClusterID: "MkU3OEVBNTcwNTJENDM2Qg", NodeID: 1, MetadataLogDir: t.TempDir()}
	format.LogDirs = []string{format.MetadataLogDir}
	formatted, err := format.Run()
	if must(err); len(formatted) != 1 || !formatted[0].Formatted {
		t.Errorf("formatted %+v", formatted)
	}
}

// codeInReleasedProgram inspects an error from admin as a user of the first release would.
func codeInReleasedProgram(err error) int16 {
	if !errors.As(err, new(*codes.Error)) {
		return int16(codes.None)
	}
	return int16(codes.CodeOf(err))
}
