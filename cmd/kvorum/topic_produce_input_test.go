package main

import (
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

func TestProduceReportsTheBrokersMessage(t *testing.T) {
	broker := kvorumtest.Start(t)
	mustRun(t, broker, "topic create orders --topic-config max.decompressed.message.bytes=1000")
	r := kvorumReads(t, strings.Repeat("a", 5000), "topic", "produce", "orders", "-z", "gzip", "-b", broker)
	if r.code != exit.Failure || !strings.Contains(r.stderr, "1000") {
		t.Errorf("the error does not give the limit: %+v", r)
	}
}
