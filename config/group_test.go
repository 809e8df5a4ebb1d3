package config

import (
	"slices"
	"testing"
)

// TestGroupKeysOfApache44 checks that a group with every Apache Kafka 4.4 config (GroupConfig.CONFIG_DEF) can be altered, and that all of its configs
// are described.
func TestGroupKeysOfApache44(t *testing.T) {
	all := map[string]string{
		"consumer.session.timeout.ms": "50000", "consumer.heartbeat.interval.ms": "6000", "consumer.assignment.interval.ms": "0",
		"consumer.assignor.offload.enable": "false", "share.session.timeout.ms": "50000", "share.heartbeat.interval.ms": "6000",
		"share.record.lock.duration.ms": "15000", "share.delivery.count.limit": "6", "share.partition.max.record.locks": "200",
		"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed", "share.renew.acknowledge.enable": "false",
		"share.assignment.interval.ms": "0", "share.assignor.offload.enable": "false", "streams.session.timeout.ms": "50000",
		"streams.heartbeat.interval.ms": "6000", "streams.num.standby.replicas": "1", "streams.initial.rebalance.delay.ms": "0",
		"streams.assignment.interval.ms": "0", "streams.assignor.offload.enable": "false", "streams.task.offset.interval.ms": "20000",
		"streams.num.warmup.replicas": "3", "streams.rack.aware.assignment.tags": "zone,cluster", "streams.acceptable.recovery.lag": "5",
		"streams.assignor.name": "com.example.OurAssignor", "errors.deadletterqueue.topic.name": "dlq.orders",
		"errors.deadletterqueue.copy.record.enable": "true",
	}
	if err := ValidateGroupChange(all, all, Layers{}); err != nil {
		t.Error(err)
	}
	described := Layers{}.DescribeGroup(all)
	for name, value := range all {
		if !slices.ContainsFunc(described, func(e Entry) bool {
			return e.Name == name && e.Value != nil && *e.Value == value && e.Source == FromGroup
		}) {
			t.Errorf("%s=%s is not described", name, value)
		}
	}
	for _, c := range []struct{ name, value, rejected string }{
		{"streams.assignor.name", "sticky", ""},
		{"streams.assignor.name", "sticki", "streams.assignor.name 'sticki' is not a registered task assignor. Registered assignors are: [sticky]."},
		{"streams.task.offset.interval.ms", "14999",
			"streams.task.offset.interval.ms must be greater than or equal to 15000"},
		{"streams.num.warmup.replicas", "21", "streams.num.warmup.replicas must be less than or equal to 20"},
		{"consumer.session.timeout.ms", "1", "consumer.session.timeout.ms must be in the range 45000 to 60000 inclusive."},
		{"streams.rack.aware.assignment.tags", "zone,zone", "streams.rack.aware.assignment.tags must not contain duplicate tag keys."},
		{"errors.deadletterqueue.topic.name", "__dlq", "errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'"},
	} {
		got := ""
		if err := ValidateGroupChange(nil, map[string]string{c.name: c.value}, Layers{}); err != nil {
			got = err.Error()
		}
		if got != c.rejected {
			t.Errorf("%s=%s: got %q, want %q", c.name, c.value, got, c.rejected)
		}
	}
}

// TestGroupRanges checks the default bounds that brokers enforce on group configs.
func TestGroupRanges(t *testing.T) {
	ranges := Layers{}.GroupRanges()
	for key, want := range map[string][2]int64{
		"consumer.heartbeat.interval.ms": {5000, 15_000}, "streams.num.standby.replicas": {0, 2}, "streams.num.warmup.replicas": {0, 20},
	} {
		if ranges[key] != want {
			t.Errorf("%s: got range %d to %d, want %d to %d", key, ranges[key][0], ranges[key][1], want[0], want[1])
		}
	}
}
