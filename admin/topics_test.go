package admin_test

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/topics"
	"kvorum/broker/kvorumtest"
)

func TestCreateTopics(t *testing.T) {
	t.Parallel()
	ctx, cluster := t.Context(), kvorumtest.StartCluster(t, 1)
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	t.Run("a dry run sends the same request", func(t *testing.T) {
		requests := make(chan kmsg.CreateTopicsRequest, 10)
		defer cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.CreateTopics}, Delay: 1, Match: func(r kmsg.Request) bool {
			requests <- *r.(*kmsg.CreateTopicsRequest)
			return false
		}}).Remove()
		wanted := []topics.NewTopic{
			{Name: "valid", Partitions: 1, ReplicationFactor: 1, Configs: map[string]string{"leader.replication.throttled.replicas": ""}},
			{Name: "invalid", Partitions: 1, ReplicationFactor: 2},
		}
		for count, dryRun := range []bool{true, false} {
			var failed failure.Failures
			if err := topics.Create(ctx, c, wanted, dryRun); !errors.As(err, &failed) || len(failed) != 1 || !errors.Is(err, kerr.InvalidReplicationFactor) {
				t.Fatalf("dry run %v: got %v", dryRun, err)
			}
			if listed, err := topics.List(ctx, c, false); err != nil || len(listed) != count {
				t.Errorf("dry run %v: got topics %v, %v", dryRun, listed, err)
			}
		}
		dry, executed := <-requests, <-requests
		if dry.ValidateOnly = false; !reflect.DeepEqual(dry, executed) {
			t.Errorf("the dry run sent %+v, and the real run %+v", dry, executed)
		}
	})
	for _, code := range []*kerr.Error{kerr.ThrottlingQuotaExceeded, kerr.NotController} {
		t.Run("retries after "+code.Message, func(t *testing.T) {
			fault := cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.CreateTopics}, Times: 1, Error: code})
			err := topics.Create(ctx, c, []topics.NewTopic{{Name: code.Message, Partitions: 1, ReplicationFactor: 1}}, false)
			if err != nil || fault.Count() != 1 {
				t.Errorf("got %v after %d faults", err, fault.Count())
			}
			if _, err := topics.Metadata(ctx, c, code.Message); err != nil {
				t.Error(err)
			}
		})
	}
	t.Run("waits until the topic is visible", func(t *testing.T) {
		fault := cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Metadata}, Times: 3, Error: kerr.UnknownTopicOrPartition})
		if err := topics.Create(ctx, c, []topics.NewTopic{{Name: "late", Partitions: 1, ReplicationFactor: 1}}, false); err != nil || fault.Count() != 3 {
			t.Errorf("got %v after %d responses without the topic", err, fault.Count())
		}
	})
}

func TestTopicConfigsHaveDefaultsAndBatch(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	brokers := kvorumtest.Start(t, kvorumtest.Property("log.segment.bytes", "2097152"))
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{brokers}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	own := map[string]string{"retention.ms": "1000", "cleanup.policy": "compact", "retention.bytes": "-1"}
	if err := topics.Create(ctx, c, []topics.NewTopic{{Name: "orders", Partitions: 1, ReplicationFactor: 1, Configs: own}}, false); err != nil {
		t.Fatal(err)
	}
	configs, err := topics.Configs(ctx, c, "orders")
	if err != nil {
		t.Fatal(err)
	}
	defaults := map[string]string{}
	for _, config := range configs {
		defaults[config.Key] = config.Default
	}
	// Default is empty if it equals the value.
	for key, want := range map[string]string{"retention.ms": "604800000", "cleanup.policy": "delete", "segment.bytes": "1073741824", "retention.bytes": ""} {
		if defaults[key] != want {
			t.Errorf("the default of %s is %q, want %q", key, defaults[key], want)
		}
	}
	values, err := topics.ConfigValues(ctx, c, []string{"orders", "missing"}, "retention.ms", "segment.bytes")
	want := map[string]map[string]string{"orders": {"retention.ms": "1000", "segment.bytes": "2097152"}}
	if err != nil || !reflect.DeepEqual(values, want) {
		t.Errorf("got %v, %v, want %v", values, err, want)
	}
}
