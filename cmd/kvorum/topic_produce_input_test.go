package main

import (
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/exit"
)

func TestProduceReportsTheBrokersMessage(t *testing.T) {
	t.Parallel()
	broker, topic := sharedBroker(t), uniqueName("orders")
	mustRun(t, broker, "topic create "+topic+" --topic-config max.decompressed.message.bytes=1000")
	r := kvorumReads(t, strings.Repeat("a", 5000), "topic", "produce", topic, "-z", "gzip", "-b", broker)
	if r.code != exit.Failure || !strings.Contains(r.stderr, "1000") {
		t.Errorf("the error does not give the limit: %+v", r)
	}
}
